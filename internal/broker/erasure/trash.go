package erasure

// An erasure does not rewrite the trash. It discards the entries of its topic, and of those that were restored to become it.
// For each deleted topic among them, it records a further erasure without offsets, which is finished like any other: when the nodes
// have removed their deleted files, and the bucket its objects. An earlier topic that only had the same name is another topic, and
// may be the only copy of its records, so the erasure merely names it.

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// inTrash stands in for the topic in the key's hash of those erasures, so that their command finds them all.
var inTrash kafka.TopicID

// discardTrash discards the entries of a name, and returns the erasures for their topics, except the one that has the name now.
func (s *Service) discardTrash(e *controller.Editor, name string, own kafka.TopicID, ticket uint64, key []byte) (all []metadata.Erasure) {
	for _, id := range s.Trash.DiscardForErasure(e, name) {
		if id != own {
			all = append(all, metadata.Erasure{Ticket: ticket, Topic: id, Key: kafka.HashKey(inTrash, key)})
		}
	}
	return all
}

// eraseInTrash records the erasure for a name without a topic, unless it has been. It returns false if the trash has nothing of it.
func (s *Service) eraseInTrash(e *controller.Editor, c wire.Erase, first *bool) bool {
	if isRecorded(e.Image(), inTrash, c) {
		return true
	}
	all := s.discardTrash(e, c.Topic, inTrash, c.Ticket, c.Key)
	if *first = len(all) > 0; *first {
		s.begin(e, all...)
	}
	return *first
}

// isOwnErasure reports whether a command repeats an erasure of this cluster, which has discarded what it had to.
func isOwnErasure(image *metadata.Image, ticket uint64) bool {
	for e := range image.AllErasures {
		if uint64(e.Number) == ticket {
			return true
		}
	}
	return false
}

// namesakes names the entries of the earlier topics with a name.
func namesakes(image *metadata.Image, name string) (phrases []string) {
	for _, e := range image.TrashedNamesakes(name) {
		until := time.UnixMilli(e.Until).UTC().Format(time.RFC3339)
		phrases = append(phrases, fmt.Sprintf("an earlier topic %s, which is in the trash until %s; if it has the key, run: "+
			"gregor trash empty %s", name, until, e.ID))
	}
	return phrases
}

// restoredCopies names the topics that were restored from the trash's entries of a topic, under other names. Such a copy may
// be in the trash itself by now.
func restoredCopies(image *metadata.Image, topic kafka.TopicID) (phrases []string) {
	entries := image.TrashEntries()
	var names []string
	for _, e := range entries {
		if e.TopicID == topic {
			names = append(names, slices.DeleteFunc(slices.Clone(e.RestoredAs), func(name string) bool { return name == e.Topic })...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		isKept := func(e *metadata.TrashEntry) bool { return e.Topic == name && e.Gone == "" }
		if image.Topic(name) != nil {
			phrases = append(phrases, "the topic "+name+", which was restored from the trash: erase the key there too")
		} else if slices.ContainsFunc(entries, isKept) {
			phrases = append(phrases, "the deleted topic "+name+", which was restored from the trash and is in it again: erase the key there too")
		}
	}
	return phrases
}
