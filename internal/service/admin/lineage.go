package admin

// A program that stores an offset also stores the topic's id, because another topic can take the name. But a comparison of
// ids is not enough: a topic that comes back from the trash has its old records and offsets under a new id. Only the trash
// can tell the two cases apart, and only while it lists the entry. If it does not answer, either guess can repeat or skip
// records, so the caller has to ask again.

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Identity says whether a topic is the one that had its name earlier.
type Identity int

// Offsets in the earlier topic are valid with TopicSame and TopicRestored.
const (
	TopicUnknown  Identity = iota // the trash has not answered
	TopicSame                     // the id has not changed
	TopicRestored                 // the earlier topic has come back from the trash, with all records
	TopicReplaced                 // another topic has the name
)

// Lineage relates a topic to the one that had its name earlier.
type Lineage struct {
	Identity Identity
	// Interrupted is set with TopicRestored if another topic has had the name in between, and may have got records.
	Interrupted bool
	// FromTrash is set if a restore has created the topic. With TopicReplaced, it has restored another one than the earlier.
	FromTrash bool
}

// Unbroken reports whether the topic has all records that were written to its name since the earlier topic got it.
func (l Lineage) Unbroken() bool {
	return l.Identity == TopicSame || l.Identity == TopicRestored && !l.Interrupted
}

var noTopicID = kafka.TopicID{}.String()

// IDsDiffer reports whether two topic ids are known and different. An unknown id is empty, or zero as with old brokers.
func IDsDiffer(a, b string) bool {
	isKnown := func(id string) bool { return id != "" && id != noTopicID }
	return a != b && isKnown(a) && isKnown(b)
}

// Lineage compares the id that a topic has now with an earlier one, and asks the trash if they differ. That needs only the
// permission to describe the topic. It returns an error exactly with TopicUnknown; callers report it and try again.
func (c *TrashClient) Lineage(ctx context.Context, topic, before, now string) (Lineage, error) {
	if !IDsDiffer(before, now) {
		return Lineage{Identity: TopicSame}, nil
	}
	list, err := c.List(ctx, wire.TrashQuery{Topics: []string{topic}})
	// One broker without a trash is enough, even if others are down: a cluster keeps nothing while it has such a node.
	hasNoTrash := errors.Is(err, ErrNoTrash) || tagged.Ignored(err)
	if err != nil && !hasNoTrash {
		return Lineage{Identity: TopicUnknown}, fmt.Errorf("topic %s has a new id; ask the trash whether it was restored: %w", topic, err)
	}
	return lineageIn(list.Entries, before, now), nil
}

// lineageIn follows a topic back through the entries of its name, of which the newest is first.
func lineageIn(entries []wire.TrashEntry, before, id string) Lineage {
	var hasSkipped, fromTrash bool
	for _, e := range entries {
		if e.Cause != wire.TopicDeleted {
			continue
		}
		if r := e.Restore; r == nil || r.TopicID != id || r.Stage != wire.RestoreDone || r.Incomplete {
			hasSkipped = true
			continue
		}
		if e.TopicID == before {
			return Lineage{Identity: TopicRestored, Interrupted: hasSkipped, FromTrash: true}
		}
		id, fromTrash = e.TopicID, true
	}
	return Lineage{Identity: TopicReplaced, FromTrash: fromTrash}
}
