package manage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// queryType is the type of a continuous query. The REST API calls it a source, because its clients know only two types.
const queryType = "query"

// queryCounts is what the tasks of a continuous query have done since they started.
type queryCounts struct {
	Read        int64 `json:"read"`
	Written     int64 `json:"written"`
	Late        int64 `json:"late"`
	Skipped     int64 `json:"skipped"`
	DeadLetters int64 `json:"dead_letters"`
	Missed      int64 `json:"missed"`
	Lookups     int64 `json:"lookups"`
	Misses      int64 `json:"lookup_misses"`
	Waiting     int64 `json:"lookups_waiting"`
	Expired     int64 `json:"expired"`
	StateBytes  int64 `json:"state_bytes"`

	InternalBytes int64            `json:"internal_bytes"`
	Steps         []host.QueryStep `json:"steps,omitempty"`
}

func (r reportedState) queryCounts() *queryCounts {
	c := &queryCounts{}
	for _, t := range r.Tasks {
		c.add(t.Query)
	}
	return c
}

func (c *queryCounts) add(s host.QueryStatus) {
	c.Read, c.Written, c.StateBytes = c.Read+s.Read, c.Written+s.Written, c.StateBytes+s.StateBytes
	c.Late, c.Skipped, c.DeadLetters, c.Missed = c.Late+s.Late, c.Skipped+s.Skipped, c.DeadLetters+s.DeadLetters, c.Missed+s.Missed
	c.Lookups, c.Misses, c.Expired = c.Lookups+s.Lookups, c.Misses+s.Misses, c.Expired+s.Expired
	c.Waiting += s.Waiting
	c.InternalBytes, c.Steps = c.InternalBytes+s.InternalBytes, host.AddSteps(c.Steps, s.Steps)
}

func (c *queryCounts) String() string {
	text := fmt.Sprintf("records: %d read, %d written, %d late, %d skipped", c.Read, c.Written, c.Late, c.Skipped)
	if c.DeadLetters > 0 {
		text += fmt.Sprintf(", %d in the dead letter queue", c.DeadLetters)
	}
	if c.Missed > 0 {
		text += fmt.Sprintf(", %d deleted unread", c.Missed)
	}
	if c.Lookups > 0 {
		text += fmt.Sprintf("\nlookups: %d, of which %d found no row", c.Lookups, c.Misses)
	}
	if c.Waiting > 0 {
		text += fmt.Sprintf("\nlookups that wait for a row: %d", c.Waiting)
	}
	if c.Expired > 0 {
		text += fmt.Sprintf("\nexpired keys: %d", c.Expired)
	}
	for _, step := range c.Steps {
		if step.Rows != nil {
			text += fmt.Sprintf("\nrows of %s: %s", step.Step, step.Rows)
		}
	}
	text += "\nstate on disk: " + bytesize.Format(c.StateBytes)
	for _, step := range c.Steps {
		if !step.IsStateless {
			text += fmt.Sprintf("\nstate of %s: %s", step.Step, bytesize.Format(step.StateBytes))
		}
	}
	if host.HasState(c.Steps) {
		text += "\nwritten to internal topics: " + bytesize.Format(c.InternalBytes)
	}
	return text
}

// queriesOfTopic returns a phrase for each continuous query that may have copies of a topic's records. The nodes report their own
// queries. Those of standalone workers are known only by their groups.
func queriesOfTopic(s *command.Session, topic string) (phrases []string) {
	ctx, cancel := context.WithTimeout(s.Ctx, s.Flags.Timeout)
	defer cancel()
	connectors, _ := s.Admin.Groups.Connectors(ctx) // without them, the groups remain
	known := map[string]bool{}
	for _, c := range connectors {
		if c.Query != nil && slices.Contains(c.Query.Inputs, topic) {
			for _, application := range c.Query.Applications() {
				known[application] = true
			}
			phrases = append(phrases, fmt.Sprintf("the state of the query %s, and its results in %s", c.Name, strings.Join(c.Writes, ", ")))
		}
	}
	groups, _ := s.Admin.Groups.List(ctx) // the command says that it has not checked consumers
	for _, g := range groups {
		if application, _ := wire.QueryApplicationOf(g.Group); application != g.Group || known[application] {
			continue
		}
		commits, _ := s.Admin.Groups.Commits(ctx, g.Group)
		for partition := range commits {
			if partition.Topic == topic {
				phrases = append(phrases, "the state and the results of the query with the group "+g.Group)
				break
			}
		}
	}
	return phrases
}
