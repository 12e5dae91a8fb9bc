package erasure

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	maxPending, maxFinished = 1000, 100_000
	maxKeyBytes             = 64 << 10
	// lingerMs is how long a finished erasure without tombstones stays for its client.
	lingerMs = 60_000
)

// Limits returns how far the erasures are from their limits.
func Limits(image *metadata.Image) []wire.Limit {
	const effect = "At the limit, the cluster rejects further erasures."
	pending, finished := image.ErasureCounts()
	return []wire.Limit{
		{Name: "pending_erasures", What: "pending erasures", Used: int64(pending), Max: maxPending, Cluster: true, Effect: effect,
			Remedy: "Wait until the erasures have finished, and start the nodes that they wait for."},
		{Name: "erasure_tombstones", What: "erasures whose tombstones are left", Used: int64(finished), Max: maxFinished, Cluster: true,
			Effect: effect, Remedy: "Wait until the tombstones expire, or lower delete.retention.ms of their topics."},
	}
}

// Command starts an erasure on the active controller's node, or asks how far it is.
func (s *Service) Command(e wire.Erase, done func(wire.Erased)) {
	if len(e.Key) > maxKeyBytes {
		done(wire.Erased{Refused: fmt.Sprintf("the key exceeds %d bytes", maxKeyBytes)})
		return
	}
	s.relay(wire.RelayErase, e, done)
}

func (s *Service) relay(call wire.ServiceCall, command any, done func(wire.Erased)) {
	route.Relay(s.Cluster, call, command, func(state wire.Erased, err error) {
		if errors.Is(err, kafka.InvalidRequest) {
			state.Refused = err.Error()
		} else if err != nil {
			state.Waiting = []string{"the controller: " + err.Error()}
		}
		done(state)
	})
}

func isRecorded(image *metadata.Image, topic kafka.TopicID, c wire.Erase) bool {
	_, state := image.FindErasure(kafka.HashKey(topic, c.Key), c.Ticket)
	return state != metadata.ErasureAbsent
}

func checkTopic(topic *metadata.Topic, name string) error {
	if topic == nil || kafka.IsInternal(name) || kafka.IsServiceTopic(name) {
		return kafka.Errorf(kafka.InvalidRequest, "the topic %q does not exist, or is internal", name)
	}
	return nil
}

// admit returns an error unless the cluster can take another erasure.
func admit(e *controller.Editor) error {
	if e.Image().BucketEpoch().Behind != "" {
		return kafka.Errorf(kafka.InvalidRequest, "the cluster is behind its bucket, whose newer objects may have the key: "+
			"erase it after \"gregor backup adopt\"")
	}
	if pending, finished := e.Image().ErasureCounts(); pending >= maxPending || finished >= maxFinished {
		return kafka.Errorf(kafka.InvalidRequest, "the cluster has %d pending erasures, or %d whose tombstones are left",
			maxPending, maxFinished)
	}
	return nil
}

func (s *Service) execute(t *loop.Task, c wire.Erase) (wire.Erased, error) {
	var topic *metadata.Topic
	first := false
	err := s.edit(t, func(e *controller.Editor) error {
		topic = e.Image().WithoutTrashRestores().Topic(c.Topic)
		if topic == nil && s.eraseInTrash(e, c, &first) {
			return admit(e)
		}
		if err := checkTopic(topic, c.Topic); err != nil {
			return err
		}
		if isRecorded(e.Image(), topic.ID, c) {
			return nil
		}
		return admit(e)
	})
	if err != nil {
		return wire.Erased{}, err
	}
	if topic == nil {
		state := s.state(inTrash, c)
		state.First = first
		return state, nil
	}
	if state := s.state(topic.ID, c); state.Recorded {
		return state, nil
	}
	for _, p := range topic.Partitions { // before any tombstone is written
		if p.Leader == kafka.NoNode {
			return wire.Erased{Waiting: []string{fmt.Sprintf("%s-%d: it has no leader", c.Topic, p.Number)}}, nil
		}
	}
	search, unrelated := s.findUnrelated(t, c.Ticket, topic, kafka.HashKey(topic.ID, c.Key))
	if search.Waiting != nil {
		return search, nil
	}
	marks := askNodes[map[int32]mark](s, t, s.Image(), wire.MarkKey, question{Erase: c})
	return s.record(t, topic.ID, c, marks, unrelated)
}

func (s *Service) state(topic kafka.TopicID, c wire.Erase) wire.Erased {
	image := s.Image()
	e, stage := image.FindErasure(kafka.HashKey(topic, c.Key), c.Ticket)
	state := wire.Erased{Done: true, Unreached: e.Unreached}
	if stage != metadata.ErasureFinished {
		state = *cmp.Or(s.progress.Load(), &wire.Erased{Working: true})
		state.Unreached = s.unreached(e, nil, nil)
	}
	if _, trashed := image.FindErasure(kafka.HashKey(inTrash, c.Key), c.Ticket); trashed == metadata.ErasurePending && state.Done {
		state = wire.Erased{Working: true, Unreached: state.Unreached}
	}
	mac := hmac.New(sha256.New, image.Ledger().Secret)
	mac.Write(c.Key)
	state.Recorded = stage != metadata.ErasureAbsent
	state.Found = e.Found
	state.KeyHash = fmt.Sprintf("%.16x", mac.Sum(nil))
	if len(e.Tombstones) > 0 {
		state.TombstonesUntil = e.Due
	}
	return state
}

// record records an erasure if the leaders of all partitions have marked the key.
func (s *Service) record(
	t *loop.Task, id kafka.TopicID, c wire.Erase, marks map[kafka.NodeID]map[int32]mark, unrelated []string,
) (wire.Erased, error) {
	var state wire.Erased
	err := s.edit(t, func(editor *controller.Editor) error {
		e, topic := metadata.Erasure{Ticket: c.Ticket, Topic: id, Key: kafka.HashKey(id, c.Key)}, editor.Image().TopicByID(id)
		if topic == nil || isRecorded(editor.Image(), id, c) {
			return nil
		}
		e.Spans = map[int32][][2]int64{}
		for _, p := range topic.Partitions {
			m := marks[p.Leader][p.Number]
			if (!m.Done || m.Epoch != p.LeaderEpoch) && len(state.Waiting) < maxPhrases {
				state.Waiting = append(state.Waiting, fmt.Sprintf("%s-%d: %s", c.Topic, p.Number, cmp.Or(m.Waiting, "it has no working leader")))
			}
			if e.Ends, state.Working = append(e.Ends, m.End), state.Working || m.Working; m.Found {
				e.Found = append(e.Found, p.Number)
			}
			if e.Epochs = append(e.Epochs, m.Epoch); m.Spans != nil {
				e.Spans[p.Number] = m.Spans
			}
			if m.Tombstone {
				e.Tombstones = append(e.Tombstones, p.Number)
				e.Due = s.Replicas.Stamp() + min(s.TombstoneMs(c.Topic), 1<<50)
			}
		}
		if state.First = state.Waiting == nil; state.First {
			s.begin(editor, append(s.discardTrash(editor, c, id, unrelated), e)...)
		}
		return nil
	})
	if state.First && err == nil {
		state = s.state(id, c)
		state.First = true
	}
	return state, err
}
