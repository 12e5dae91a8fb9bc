package diagnose

import "slices"

// HiddenError stands for a connector's error if the user lacks Alter on the cluster. Databases, web services and converters quote the
// values that they reject, each in its own way, so no part of such an error is safe to show. A query's errors quote no values.
const HiddenError = "the error can quote a record, so you need the Alter permission on the cluster to see it"

// HideError returns HiddenError, unless there is no error.
func HideError(text string) string {
	if text == "" {
		return ""
	}
	return HiddenError
}

// HideErrors returns a copy of the connectors in which HiddenError replaces the errors, except those of queries.
func HideErrors(connectors []Connector) []Connector {
	connectors = slices.Clone(connectors)
	for i := range connectors {
		c := &connectors[i]
		if c.Query != nil {
			continue
		}
		c.Trace = HideError(c.Trace)
		c.Tasks = slices.Clone(c.Tasks)
		for j := range c.Tasks {
			t := &c.Tasks[j]
			t.Trace = HideError(t.Trace)
			t.Outage = HideError(t.Outage)
			if t.StoppedTables > 0 {
				t.Critical = []string{HiddenError}
			}
		}
	}
	return connectors
}
