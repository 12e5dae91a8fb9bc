package erasure

// A link or a restore gives a topic the records of another one, at the same offsets. An erasure of the original must then be
// repeated in the copy, but not by erasing the key again: only its hash is known, which depends on the topic's id, and the key
// may have newer records that must stay. The copy has the original's tombstone, though. So its offset is all that travels: the
// leader reads the key there, and the erasure ends there.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const maxListed = 1000

// List answers a query with the erasures that this node knows of.
func (s *Service) List(q wire.ErasureQuery) (list wire.ErasureList) {
	image := s.Image()
	var found []*metadata.Erasure
	for e := range image.AllErasures {
		if t := image.TopicByID(e.Topic); t != nil && len(e.Tombstones) > 0 {
			if after, asked := q.After[t.Name]; asked && uint64(e.Number) > after {
				found = append(found, e)
			}
		}
	}
	slices.SortFunc(found, func(a, b *metadata.Erasure) int { return cmp.Compare(a.Number, b.Number) })
	list.More = len(found) > maxListed
	for _, e := range found[:min(len(found), maxListed)] {
		if c, ok := e.ForCopy(image.TopicByID(e.Topic).Name); ok {
			list.Erasures = append(list.Erasures, wire.ListedErasure{EraseBefore: c, TopicID: e.Topic.String()})
		}
	}
	return list
}

// CommandBefore is like Command, for a copy of a topic.
func (s *Service) CommandBefore(c wire.EraseBefore, done func(wire.Erased)) {
	s.relay(wire.RelayEraseBefore, c, done)
}

// tombstone is what a leader has found at the offset of a tombstone.
type tombstone struct {
	Epoch   int32
	Key     *kafka.KeyHash // nil if the record is no tombstone, or is gone
	Trimmed bool           // the log has neither it nor an earlier record
	Waiting string
}

func (s *Service) readTombstones(q question, answer func(map[int32]tombstone, error)) {
	s.scans.Do(func() {
		found := map[int32]tombstone{}
		for _, n := range slices.Sorted(maps.Keys(q.Tombstones)) {
			if p := s.Replicas.TopicNamed(q.Topic).Partition(n); p != nil && p.CheckLeader(-1) == kafka.None {
				found[n] = readTombstone(p, q.Tombstones[n])
			}
		}
		answer(found, nil)
	})
}

func readTombstone(p *replica.Partition, offset int64) tombstone {
	found := tombstone{Epoch: p.State().LeaderEpoch, Trimmed: offset < p.LogStart()}
	if found.Trimmed {
		return found
	}
	if offset >= p.HighWatermark() {
		found.Waiting = "the tombstone has not arrived yet"
		return found
	}
	batches, _, err := p.ReadBatches(offset, 1, offset+1, false)
	if err == nil && len(batches) > 0 && !batches[0].Control() {
		err = batches[0].Records(record.Stored, func(r record.Record) error {
			if r.Offset == offset && r.Key != nil && r.Value == nil {
				found.Key = new(kafka.HashKey(p.TopicID, r.Key))
			}
			return nil
		})
	}
	if err != nil {
		found.Waiting = err.Error()
	}
	return found
}

// stateOfCopy finds an erasure by its ticket alone, because its key can no longer be read once the tombstone is gone.
func stateOfCopy(image *metadata.Image, topic kafka.TopicID, ticket uint64) wire.Erased {
	for e := range image.AllErasures {
		if e.Topic == topic && e.Ticket == ticket {
			return wire.Erased{Recorded: true, Done: e.Second || !image.IsPending(*e), Found: e.Found, TombstonesUntil: e.Due}
		}
	}
	return wire.Erased{}
}

func (s *Service) executeBefore(t *loop.Task, c wire.EraseBefore) (state wire.Erased, err error) {
	topic := s.Image().Topic(c.Topic)
	if err := checkTopic(topic, c.Topic); err != nil {
		return state, err
	}
	found := askNodes[map[int32]tombstone](s, t, s.Image(), wire.ReadTombstones,
		question{Erase: wire.Erase{Topic: c.Topic}, Tombstones: c.Tombstones})
	var unrelated []string
	if e, next := erasureBefore(topic, c, found); next.First && isNewCopy(s.Image(), topic.ID, c.Ticket) {
		if state, unrelated = s.findUnrelated(t, c.Ticket, topic, e.Key); state.Waiting != nil {
			return state, nil
		}
	}
	err = s.edit(t, func(editor *controller.Editor) error {
		topic := editor.Image().TopicByID(topic.ID)
		if err := checkTopic(topic, c.Topic); err != nil {
			return err
		}
		if state = stateOfCopy(editor.Image(), topic.ID, c.Ticket); state.Recorded {
			return nil
		}
		if err := admit(editor); err != nil {
			return err
		}
		var e metadata.Erasure
		if e, state = erasureBefore(topic, c, found); !state.First {
			return nil
		}
		var trashed []metadata.Erasure
		if !isOwnErasure(editor.Image(), c.Ticket) {
			trashed = s.discardTrash(editor, wire.Erase{Topic: c.Topic, Ticket: c.Ticket}, topic.ID, unrelated)
		}
		s.begin(editor, append(trashed, e)...)
		return nil
	})
	return state, err
}

// isNewCopy reports whether a command starts an erasure that has yet to discard entries of the trash.
func isNewCopy(image *metadata.Image, topic kafka.TopicID, ticket uint64) bool {
	return !stateOfCopy(image, topic, ticket).Recorded && !isOwnErasure(image, ticket)
}

// erasureBefore returns the erasure to record if the state has First.
func erasureBefore(topic *metadata.Topic, c wire.EraseBefore, found map[kafka.NodeID]map[int32]tombstone) (metadata.Erasure, wire.Erased) {
	count := len(topic.Partitions)
	e := metadata.Erasure{Ticket: c.Ticket, Topic: topic.ID, Due: max(c.Until, 0), Ends: make([]int64, count), Epochs: make([]int32, count)}
	for _, n := range slices.Sorted(maps.Keys(c.Tombstones)) {
		p := topic.Partition(n)
		if p == nil || c.Tombstones[n] < 0 {
			return e, wire.Erased{Refused: fmt.Sprintf("the topic has no offset %d in partition %d", c.Tombstones[n], n)}
		}
		own, answered := found[p.Leader][n]
		switch {
		case !answered || own.Epoch != p.LeaderEpoch || own.Waiting != "":
			return e, wire.Erased{Waiting: []string{fmt.Sprintf("%s-%d: %s", c.Topic, n, cmp.Or(own.Waiting, "it has no working leader"))}}
		case own.Trimmed:
			continue
		case own.Key == nil:
			return e, wire.Erased{Refused: wire.NoTombstone}
		case len(e.Found) > 0 && *own.Key != e.Key:
			return e, wire.Erased{Refused: "the tombstones have different keys"}
		}
		e.Key, e.Ends[n], e.Epochs[n] = *own.Key, c.Tombstones[n], own.Epoch
		e.Found = append(e.Found, n)
	}
	if e.Tombstones = e.Found; len(e.Found) == 0 {
		return e, wire.Erased{Recorded: true, Done: true}
	}
	return e, wire.Erased{Recorded: true, First: true, Found: e.Found, TombstonesUntil: e.Due}
}
