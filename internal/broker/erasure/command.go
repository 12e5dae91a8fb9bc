package erasure

import (
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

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

// Command starts an erasure on the active controller's node, or asks how far it is.
func (s *Service) Command(e wire.Erase, done func(wire.Erased)) {
	if len(e.Key) > maxKeyBytes {
		done(wire.Erased{Refused: fmt.Sprintf("the key exceeds %d bytes", maxKeyBytes)})
		return
	}
	s.Cluster.Send(s.Leader(), wire.NewServiceRequest(wire.RelayErase, e), wire.ServiceAnswer(func(state wire.Erased, err error) {
		if errors.Is(err, kafka.InvalidRequest) {
			state.Refused = err.Error()
		} else if err != nil {
			state.Waiting = []string{"the controller: " + err.Error()}
		}
		done(state)
	}))
}

// find returns the erasure of a command, and its kind of resource, or 0. full is set if there is no room for another.
func find(image *metadata.Image, topic kafka.TopicID, c wire.Erase) (e metadata.Erasure, found metadata.ResourceType, full bool) {
	suffix, key := fmt.Sprintf("-%x", c.Ticket), kafka.HashKey(topic, c.Key)
	for i, kind := range []metadata.ResourceType{metadata.ErasureResource, metadata.ErasedResource} {
		room := []int{maxPending, maxFinished}[i]
		image.ConfiguredResources(kind, func(name string, _ *metadata.Configs) bool {
			if room--; strings.HasSuffix(name, suffix) && image.Erasure(kind, name).Key == key {
				e, found = image.Erasure(kind, name), kind
			}
			return found == 0
		})
		full = full || room <= 0
	}
	return e, found, full
}

func (s *Service) execute(c wire.Erase, answer func(wire.Erased, error)) {
	var topic *metadata.Topic
	s.edit(func(e *controller.Editor) error {
		if topic = e.Image().Topic(c.Topic); topic == nil || kafka.IsInternal(c.Topic) || kafka.IsServiceTopic(c.Topic) {
			return kafka.Errorf(kafka.InvalidRequest, "the topic %q does not exist, or is internal", c.Topic)
		}
		_, kind, full := find(e.Image(), topic.ID, c)
		if kind == 0 && e.Image().BucketEpoch().Behind != "" {
			return kafka.Errorf(kafka.InvalidRequest, "the cluster is behind its bucket, whose newer objects may have the key: "+
				"erase it after \"gregor backup adopt\"")
		}
		if full && kind == 0 {
			return kafka.Errorf(kafka.InvalidRequest, "the cluster has %d pending erasures, or %d whose tombstones are left", maxPending, maxFinished)
		}
		return e.Need(metadata.KeysFeature)
	}, func(err error) {
		if err != nil {
			answer(wire.Erased{}, err)
		} else if state := s.state(topic.ID, c); state.Recorded {
			answer(state, nil)
		} else if n := slices.IndexFunc(topic.Partitions, func(p *metadata.Partition) bool { return p.Leader == kafka.NoNode }); n >= 0 {
			answer(wire.Erased{Waiting: []string{fmt.Sprintf("%s-%d: it has no leader", c.Topic, n)}}, nil) // before any tombstone is written
		} else {
			askAll(s, s.Image(), wire.MarkKey, c, func(marks map[kafka.NodeID]map[int32]mark, _ []string) { s.record(topic.ID, c, marks, answer) })
		}
	})
}

func (s *Service) state(topic kafka.TopicID, c wire.Erase) wire.Erased {
	image := s.Image()
	e, kind, _ := find(image, topic, c)
	state := wire.Erased{Done: true, Unreached: e.Unreached}
	if kind != metadata.ErasedResource {
		state = *cmp.Or(s.progress.Load(), &wire.Erased{Working: true})
		state.Unreached = s.unreached(e, nil, nil)
	}
	mac := hmac.New(sha256.New, image.Ledger().Secret)
	mac.Write(c.Key)
	if state.Recorded, state.Found, state.KeyHash = kind != 0, e.Found, fmt.Sprintf("%.16x", mac.Sum(nil)); len(e.Tombstones) > 0 {
		state.TombstonesUntil = e.Due
	}
	return state
}

// record records an erasure if the leaders of all partitions have marked the key.
func (s *Service) record(id kafka.TopicID, c wire.Erase, marks map[kafka.NodeID]map[int32]mark, answer func(wire.Erased, error)) {
	var state wire.Erased
	s.edit(func(editor *controller.Editor) error {
		e, topic := metadata.Erasure{Ticket: c.Ticket, Topic: id, Key: kafka.HashKey(id, c.Key)}, editor.Image().TopicByID(id)
		if _, kind, _ := find(editor.Image(), id, c); topic == nil || kind != 0 {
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
				e.Tombstones, e.Due = append(e.Tombstones, p.Number), s.now()+min(s.Configs(c.Topic).TopicInt("delete.retention.ms"), 1<<50)
			}
		}
		if state.First = state.Waiting == nil; state.First {
			s.begin(editor, e)
		}
		return nil
	}, func(err error) {
		if state.First && err == nil {
			state = s.state(id, c)
			state.First = true
		}
		answer(state, err)
	})
}
