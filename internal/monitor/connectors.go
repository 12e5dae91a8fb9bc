package monitor

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/diagnose"
)

// ConnectorsPath is the resource of Kafka Connect's REST API that ParseConnectors reads.
const ConnectorsPath = "/connectors?expand=status"

// ParseConnectors returns the connectors in a response, sorted by name.
func ParseConnectors(body []byte) (all []diagnose.Connector, err error) {
	var byName map[string]struct {
		Status struct {
			Connector struct{ State, Trace string }
			Tasks     []diagnose.Task
		}
	}
	err = json.Unmarshal(body, &byName)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := byName[name].Status
		all = append(all, diagnose.Connector{Name: name, State: s.Connector.State, Trace: s.Connector.Trace, Tasks: s.Tasks})
	}
	return all, err
}
