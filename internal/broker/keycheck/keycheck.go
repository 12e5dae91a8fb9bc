// Package keycheck finds out whether each key of a topic is in the partition in which the key index looks for it.
//
// A leader refuses a misplaced record from a producer. But records may be older than the index, or come from a link, a restore
// or a stray log. The key's own partition cannot know of those, and would answer that the key is new. To ask all other
// partitions for each key would make each read as slow and as fragile as the whole topic.
//
// So the controller gives such a topic a metadata.KeyCheck, in the same batch that gives it the index, and its leaders answer
// for no key while it has one. Each index marks the misplaced records that it meets. The active controller's node asks the
// leaders for these marks in rounds, and removes the check when all have indexed their logs without finding one. A check that
// has failed stays and is repeated, so a trim past the records ends it.
package keycheck

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	roundInterval = 300 * time.Millisecond
	answerTime    = 3 * time.Second
	maxPerRound   = 1000 // changes in one batch of metadata
)

// Options configures a Service. Its functions are like those of package link.
type Options struct {
	Runtime     loop.Runtime
	Replicas    *replica.Manager
	Controller  *controller.Controller
	Cluster     route.Nodes
	Image       func() *metadata.Image
	AfterOffset func(offset int64, f func())
}

// Service is a node's part in the checks. Its exported methods may be called from any goroutine.
type Service struct {
	Options
	loop    loop.Loop
	tasks   *loop.Group
	running atomic.Bool
}

// New returns a service that is idle while no topic has a check.
func New(o Options) *Service {
	l := o.Runtime.Loop("key checks")
	return &Service{Options: o, loop: l, tasks: loop.NewGroup(l)}
}

// Update must be called whenever the node has applied metadata.
func (s *Service) Update() {
	for range s.Image().KeyChecks {
		if !s.running.Swap(true) {
			s.tasks.Start(s.steer)
		}
		return
	}
}

// Stop ends all work.
func (s *Service) Stop() { s.tasks.Stop() }

// Abandon frees the tasks of a simulated process that has died.
func (s *Service) Abandon() { s.tasks.Abandon() }

// Register adds the call that the service answers. Its body is the offset of the metadata that the node must have applied.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.CheckKeys, func(offset int64, answer func([]finding, error)) {
		s.AfterOffset(offset, func() { s.loop.Do(func() { answer(s.findings(), nil) }) })
	})
}

// finding is what a leader knows about its partition. It has none while its index is behind and has no mark.
type finding struct {
	ID        metadata.PartitionID
	Epoch     int32
	Misplaced bool
	Closed    bool // a link or a restore may add records
}

func (s *Service) findings() (all []finding) {
	image := s.Image()
	for id := range image.KeyChecks {
		topic := image.TopicByID(id)
		for n := 0; topic != nil && n < len(topic.Partitions); n++ {
			p := s.Replicas.TopicByID(id).Partition(int32(n))
			if p == nil || p.CheckLeader(-1) != kafka.None {
				continue
			}
			epoch, closed := p.State().LeaderEpoch, p.Settings().Closed != nil // first, so that the index has all that they let in
			if last, err := p.LastMisplaced(); err == nil {
				all = append(all, finding{p.ID(), epoch, last >= 0, closed})
			}
		}
	}
	return all
}

func (s *Service) steer(t *loop.Task) {
	if s.Controller.Active() {
		s.round(t)
	}
	t.Sleep(roundInterval)
	s.running.Store(false)
	s.Update()
}

// round stores what the leaders have found. The next round repeats what fails.
func (s *Service) round(t *loop.Task) {
	asked := s.Image()
	found := map[metadata.PartitionID][]finding{}
	q := route.Question{To: route.Running(asked), Call: wire.CheckKeys, Body: asked.Offset(), Timeout: answerTime}
	for _, a := range route.AwaitAll[[]finding](t, s.Cluster, q) {
		for _, f := range a.Value {
			found[f.ID] = append(found[f.ID], f)
		}
	}
	if len(changes(asked, asked, found)) == 0 {
		return
	}
	_, _ = loop.Await(t, func(done func(int64, error)) {
		s.Controller.Edit(func(e *controller.Editor) error {
			e.Add(changes(asked, e.Image(), found)...)
			return nil
		}, done)
	})
}

// changes returns the records for the checks that the findings decide, and that have not changed since the question.
func changes(asked, now *metadata.Image, found map[metadata.PartitionID][]finding) (records []metadata.Record) {
	for id, old := range asked.KeyChecks {
		if current, has := now.KeyCheck(id); !has || current != old || len(records) == maxPerRound {
			continue
		}
		var next *metadata.KeyCheck
		if topic := now.TopicByID(id); topic != nil && config.IsKeyed(now.Configs(metadata.TopicResource, topic.Name).Get) {
			next = judge(old, topic, found)
		}
		if next == nil || *next != old {
			records = append(records, metadata.KeyCheckRecord(id, next))
		}
	}
	return records
}

// judge returns the next state of a check, or nil if the topic has passed it for good.
func judge(old metadata.KeyCheck, topic *metadata.Topic, found map[metadata.PartitionID][]finding) *metadata.KeyCheck {
	clean, closed := 0, false
	for _, p := range topic.Partitions {
		for _, f := range found[metadata.PartitionID{Topic: topic.ID, Partition: p.Number}] {
			if f.Epoch != p.LeaderEpoch {
				continue
			}
			if f.Misplaced {
				return &metadata.KeyCheck{Since: old.Since, Misplaced: true}
			}
			clean++
			closed = closed || f.Closed
		}
	}
	switch {
	case clean < len(topic.Partitions):
		return &old
	case closed:
		return &metadata.KeyCheck{Since: old.Since, CleanSoFar: true}
	}
	return nil
}
