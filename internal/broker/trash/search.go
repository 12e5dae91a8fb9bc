package trash

// An earlier topic with the name of an erasure's topic may be unrelated, and the trash has the only copy of its records. Or producers
// have created the topic again after a mistaken deletion, and the key's records are all in the trash. Only the records can tell, so the
// controller's node reads them. It reads every copy, because compaction leaves different records in each.

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// keySearchTime is how long the result of a search outlasts the last question about it.
const keySearchTime = 30 * time.Second

var errHasKey = errors.New("the records have the key")

// erasedKey is the key of one erasure. The hash is that for the erasure's topic.
type erasedKey struct {
	ticket uint64
	topic  kafka.TopicID
	hash   kafka.KeyHash
}

// keySearch looks for an erased key. It belongs to the service's loop.
type keySearch struct {
	erasedKey
	hasKey  map[string]bool // by entry; those that it has read
	running bool
	problem string // why the last attempt has failed
	askedAt time.Time
}

// FindUnrelated implements erasure.Trash.
func (s *Service) FindUnrelated(ticket uint64, topic *metadata.Topic, key kafka.KeyHash, done func(wire.Erased, []string)) {
	s.loop.Do(func() {
		entries := s.Image().TrashedNamesakes(topic.Name)
		if len(entries) == 0 {
			done(wire.Erased{}, nil)
			return
		}
		f := s.keySearchFor(erasedKey{ticket, topic.ID, key})
		unread := slices.DeleteFunc(slices.Clone(entries), func(e *metadata.TrashEntry) bool {
			_, isRead := f.hasKey[e.ID]
			return isRead
		})
		if len(unread) == 0 {
			done(wire.Erased{}, f.unrelated(entries))
			return
		}
		if !f.running {
			f.running = true
			s.tasks.Start(func(t *loop.Task) { s.searchEntries(t, f, unread) })
		}
		done(wire.Erased{Waiting: []string{cmp.Or(f.problem, "the search of the trash")}, Working: f.problem == ""}, nil)
	})
}

func (s *Service) keySearchFor(key erasedKey) *keySearch {
	f := s.keySearches[key]
	if f == nil {
		f = &keySearch{erasedKey: key, hasKey: map[string]bool{}}
		s.keySearches[key] = f
		s.forgetLater(f)
	}
	f.askedAt = s.Runtime.Now()
	return f
}

func (s *Service) forgetLater(f *keySearch) {
	s.loop.After(keySearchTime, func() {
		if s.Runtime.Now().Sub(f.askedAt) < keySearchTime {
			s.forgetLater(f)
			return
		}
		delete(s.keySearches, f.erasedKey)
	})
}

// unrelated returns the entries of the topics that have the key in none. The entries of one topic can share segments.
func (f *keySearch) unrelated(entries []*metadata.TrashEntry) (ids []string) {
	for _, e := range entries {
		hasKey := func(other *metadata.TrashEntry) bool { return other.TopicID == e.TopicID && f.hasKey[other.ID] }
		if !slices.ContainsFunc(entries, hasKey) {
			ids = append(ids, e.ID)
		}
	}
	return ids
}

func (s *Service) searchEntries(t *loop.Task, f *keySearch, entries []*metadata.TrashEntry) {
	defer func() { f.running = false }()
	for _, e := range entries {
		err := s.searchEntry(t, f, e)
		if err != nil && err != errHasKey {
			f.problem = fmt.Sprintf("an earlier topic %s in the trash cannot be searched for the key: %v; "+
				"to discard it instead, run: gregor trash empty %s", e.Topic, err, e.ID)
			return
		}
		f.hasKey[e.ID] = err == errHasKey
		f.problem = ""
	}
}

// searchEntry returns errHasKey if it finds the key.
func (s *Service) searchEntry(t *loop.Task, f *keySearch, e *metadata.TrashEntry) error {
	reports := s.ask(t, s.Image(), question{Entries: []string{e.ID}})
	if found := reports.stockOf(e); found.mayCome {
		return errors.New(found.why)
	}
	for n, part := range e.Partitions {
		c := &partitionCopy{Options: &s.Options, copied: copied{Partition: int32(n)}, entry: e}
		for _, node := range reports.nodes {
			own, _ := reports.copyOn(node, e.ID, c.Partition)
			read := func(from int64) ([]record.Batch, int64, error) { return c.readNode(t, node, e.ID, from) }
			for _, span := range own.Spans {
				if err := f.scan(span.From, span.To, read); err != nil {
					return err
				}
			}
		}
		for _, o := range part.Objects {
			stored := []tier.Stored{{Partition: c.original(), Object: o}}
			read := func(from int64) ([]record.Batch, int64, error) { return c.readObjects(t, stored, from, readBytes) }
			if err := f.scan(o.Base, o.End, read); err != nil {
				return err
			}
		}
	}
	return nil
}

// scan returns errHasKey if a range of offsets has the key, or a batch that cannot be decoded.
func (f *keySearch) scan(from, to int64, read func(from int64) ([]record.Batch, int64, error)) error {
	visit := func(r record.Record) error {
		if r.Key != nil && kafka.HashKey(f.topic, r.Key) == f.hash {
			return errHasKey
		}
		return nil
	}
	for from < to {
		batches, next, err := read(from)
		if err != nil {
			return err
		} else if next <= from {
			return fmt.Errorf("offset %d cannot be read", from)
		}
		for _, b := range batches {
			if !b.Control() && b.Records(record.Stored, visit) != nil {
				return errHasKey
			}
		}
		from = next
	}
	return nil
}
