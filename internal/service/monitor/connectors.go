package monitor

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// ConnectorsPath is the resource of Kafka Connect's REST API that ParseConnectors reads.
const ConnectorsPath = "/connectors?expand=status&expand=info&expand=topics"

// ParseConnectors returns the connectors in a response, sorted by name. The slice is empty, not nil, if there are none.
func ParseConnectors(body []byte) (all []diagnose.Connector, err error) {
	var byName map[string]struct {
		Info struct {
			Type   string
			Config map[string]string
		}
		Topics []string
		Status struct {
			Connector  struct{ State, Trace string }
			Tasks      []diagnose.Task
			Waiting    []int `json:"waiting_tasks"`
			Mismatches []diagnose.Mismatch
			Repairs    []diagnose.Repair
			Warnings   []struct {
				Message string
				Refused bool
			}
		}
	}
	all, err = []diagnose.Connector{}, json.Unmarshal(body, &byName)
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		s := byName[name].Status
		c := diagnose.Connector{Name: name, State: s.Connector.State, Trace: s.Connector.Trace, Tasks: s.Tasks, Mismatches: s.Mismatches}
		c.Repairs = s.Repairs
		if info := byName[name].Info; info.Type == "sink" {
			c.TopicsRegex = info.Config["topics.regex"]
			c.Topics = strings.FieldsFunc(info.Config["topics"], func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
			c.DeadLetters = info.Config["errors.deadletterqueue.topic.name"]
		} else {
			c.Writes = byName[name].Topics
		}
		if config := byName[name].Info.Config; config[wire.QueryApplicationOption] != "" {
			serving := wire.ServingGeneration(config)
			c.Query, c.Writes, c.DeadLetters = queryOf(config), []string{serving[wire.QueryOutputOption]}, serving[wire.QueryLettersOption]
		}
		c.System = systemOf(byName[name].Info.Config)
		for _, id := range s.Waiting {
			c.Tasks = append(c.Tasks, diagnose.Task{ID: id, State: "UNASSIGNED"})
		}
		for _, w := range s.Warnings {
			if w.Refused {
				c.Ignored = append(c.Ignored, w.Message)
			}
		}
		all = append(all, c)
	}
	return all, err
}

func queryOf(config map[string]string) *diagnose.Query {
	serving := wire.ServingGeneration(config)
	q := &diagnose.Query{Application: serving[wire.QueryApplicationOption], Inputs: strings.Split(serving[wire.QueryInputsOption], ",")}
	for input := range strings.SplitSeq(config[wire.QueryInputsOption], ",") {
		if !slices.Contains(q.Inputs, input) {
			q.Inputs = append(q.Inputs, input)
		}
	}
	for _, application := range wire.QueryApplications(config) {
		if application != q.Application {
			q.Others = append(q.Others, application)
		}
	}
	if phase := config[wire.QueryPhaseOption]; phase == wire.QueryFailedPhase {
		q.RebuildFailure = cmp.Or(config[wire.QueryFailureOption], "the reason is unknown")
	} else {
		q.IsRebuilding = phase != ""
	}
	return q
}

// dateConnectors sets Connector.Changed, by comparing v with the previous snapshot.
func dateConnectors(v, previous *View) {
	if previous.Time.IsZero() {
		return
	}
	// If the request for the connectors failed, v shares this slice with the previous snapshot, which must not change.
	v.Connectors = slices.Clone(v.Connectors)
	for i := range v.Connectors {
		c := &v.Connectors[i]
		j, found := slices.BinarySearchFunc(previous.Connectors, c.Name, func(old diagnose.Connector, name string) int {
			return strings.Compare(old.Name, name)
		})
		c.Changed = v.Time
		if found && previous.Connectors[j].State == c.State && len(previous.Connectors[j].Tasks) == len(c.Tasks) &&
			len(previous.Connectors[j].Waiting()) == len(c.Waiting()) {
			c.Changed = previous.Connectors[j].Changed
		}
	}
}
