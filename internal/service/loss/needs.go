package loss

import (
	"context"
	"slices"
)

// maxNeeds is how many of a topic's dependents a loss names.
const maxNeeds = 5

// needs is the result of Surveyor.Needs.
type needs struct {
	byTopic map[string][]string
	err     error
}

// needs asks only for administrators. The questions of other users would be denied, and each denial is audited.
func (s Surveyor) needs(ctx context.Context) (n needs) {
	if s.Needs != nil && s.Admin.Administers(ctx) {
		n.byTopic, n.err = s.Needs(ctx)
	}
	return n
}

// addTo names what depends on the deleted topics, including the empty ones that the report lacks.
func (n needs) addTo(r Report, cuts []*cut) Report {
	for _, c := range cuts {
		clauses := n.byTopic[c.topic.Name]
		exists := len(c.topic.Partitions) > 0
		if !exists || len(clauses) == 0 && n.err == nil {
			continue
		}
		i := slices.IndexFunc(r, func(l Loss) bool { return l.topic == c.topic.Name })
		if i < 0 {
			i = len(r)
			r = append(r, c.loss("no records"))
		}
		l := &r[i]
		l.Details = append(l.Details, clauses[:min(len(clauses), maxNeeds)]...)
		if more := len(clauses) - maxNeeds; more > 0 {
			l.detail(`"gregor flow %s" shows %d more`, c.topic.Name, more)
		}
		if n.err != nil {
			l.skip("what else depends on it", n.err.Error())
		}
	}
	return r
}
