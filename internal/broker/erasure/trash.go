package erasure

// An erasure does not rewrite the trash. It discards the entries of its topic, and of those that were restored to become it.
// For each deleted topic among them, it records a further erasure without offsets, which is finished like any other: when the nodes
// have removed their deleted files, and the bucket its objects. An earlier topic that only had the same name goes only if it has
// the key.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// inTrash stands in for the topic in the key's hash of those erasures, so that their command finds them all.
var inTrash kafka.TopicID

// findUnrelated returns the entries that an erasure keeps. If the state has Waiting, they are not known yet.
func (s *Service) findUnrelated(t *loop.Task, ticket uint64, topic *metadata.Topic, key kafka.KeyHash) (state wire.Erased, ids []string) {
	t.Wait(func(done func()) {
		s.Trash.FindUnrelated(ticket, topic, key, func(found wire.Erased, unrelated []string) {
			state, ids = found, unrelated
			done()
		})
	})
	return state, ids
}

// discardTrash discards the entries of a name, and returns the erasures for their topics, except the one that has the name now.
func (s *Service) discardTrash(e *controller.Editor, c wire.Erase, own kafka.TopicID, unrelated []string) (all []metadata.Erasure) {
	for _, id := range s.Trash.DiscardForErasure(e, c.Topic, unrelated) {
		if id != own {
			all = append(all, metadata.Erasure{Ticket: c.Ticket, Topic: id, Key: kafka.HashKey(inTrash, c.Key)})
		}
	}
	return all
}

// eraseInTrash records the erasure for a name without a topic, unless it has been. It returns false if the trash has nothing of it.
func (s *Service) eraseInTrash(e *controller.Editor, c wire.Erase, first *bool) bool {
	if isRecorded(e.Image(), inTrash, c) {
		return true
	}
	all := s.discardTrash(e, c, inTrash, nil)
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
