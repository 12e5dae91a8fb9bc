package admin

import (
	"context"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Lineage says which deleted topics have come back from the trash as a topic.
type Lineage struct {
	// Origins are the ids of the topics whose records it has all got, at their offsets.
	Origins []string
	// Interrupted is set if another topic has had the name in between, and may have got records.
	Interrupted bool
}

// Continues reports whether a position in the topic with an earlier id is still valid.
func (l Lineage) Continues(id string) bool { return slices.Contains(l.Origins, id) }

// Lineage returns that of a topic, for as long as the trash lists its entry. If it cannot be found out, it is empty, so the topic
// counts as a new one.
func (c *TrashClient) Lineage(ctx context.Context, topic, id string) Lineage {
	list, _ := c.List(ctx, wire.TrashQuery{Topics: []string{topic}})
	return lineageIn(list.Entries, id)
}

// lineageIn follows a topic back through the entries of its name, of which the newest is first.
func lineageIn(entries []wire.TrashEntry, id string) (l Lineage) {
	hasSkipped := false
	for _, e := range entries {
		if e.Cause != wire.TopicDeleted {
			continue
		}
		if r := e.Restore; r == nil || r.TopicID != id || r.Stage != wire.RestoreDone || r.Incomplete {
			hasSkipped = true
			continue
		}
		id = e.TopicID
		l.Origins, l.Interrupted = append(l.Origins, id), hasSkipped
	}
	return l
}
