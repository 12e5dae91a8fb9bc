// Package erasure steers the removal of a key's records from all copies of a topic. See DESIGN.md.
package erasure

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Options configures a Service. Its functions are like those of package link.
type Options struct {
	Runtime     loop.Runtime
	Replicas    *replica.Manager
	Archive     *archive.Service
	Controller  *controller.Controller
	Cluster     route.Cluster
	Configs     func(topic string) config.Layers
	Image       func() *metadata.Image
	AfterOffset func(offset int64, f func())
	Leader      func() kafka.NodeID
}

// Service is a node's part in erasures. Its exported methods may be called from any goroutine.
type Service struct {
	Options
	loop, scans      loop.Loop
	running, stopped atomic.Bool
	progress         atomic.Pointer[wire.Erased] // of the last round

	searches map[searchKey]*search
	noted    int64 // the last erasure that this node has stored beside the backup
	noting   bool
}

// New returns a service that is idle until the cluster has an erasure.
func New(o Options) *Service {
	return &Service{Options: o, loop: o.Runtime.Loop("erasures"), scans: o.Runtime.Loop("key searches"), searches: map[searchKey]*search{}}
}

// Update must be called whenever the node has applied metadata.
func (s *Service) Update() {
	if !s.running.Load() && s.Image().Ledger().Number > 0 && !s.running.Swap(true) {
		s.loop.Do(s.round)
	}
}

// Stop ends all work.
func (s *Service) Stop() { s.stopped.Store(true) }

func (s *Service) now() int64 { return s.Runtime.Now().UnixMilli() }

// Health returns the state of the node's key indexes and of the erasures, or nil if there is nothing to say.
func (s *Service) Health() *wire.KeyHealth {
	h := new(wire.KeyHealth)
	for _, e := range s.Image().Erasures() {
		h.Erasures, h.ErasingSince = h.Erasures+1, min(cmp.Or(h.ErasingSince, e.Number), e.Number)
	}
	if _, h.Indexing = s.Replicas.KeyIndexes(); h.Erasures == 0 && h.Indexing == nil {
		return nil
	}
	h.Waiting = cmp.Or(s.progress.Load(), new(wire.Erased)).Waiting
	return h
}

// question is a request from the controller's node to another, which first applies the metadata up to an offset.
type question struct {
	Offset int64
	wire.Erase
}

// Serve answers a request from a node, and reports whether it is about erasures.
func (s *Service) Serve(r *wire.ServiceRequest, reply func(kmsg.Response)) bool {
	switch r.Call {
	case wire.RelayErase:
		wire.Serve(r, reply, s.execute)
	case wire.MarkKey:
		wire.Serve(r, reply, whenCurrent(s, s.mark))
	case wire.ReportErasures:
		wire.Serve(r, reply, whenCurrent(s, s.report))
	default:
		return false
	}
	return true
}

func whenCurrent[A any](s *Service, handle func(wire.Erase, func(A, error))) func(question, func(A, error)) {
	return func(q question, answer func(A, error)) {
		s.AfterOffset(q.Offset, func() { s.loop.Do(func() { handle(q.Erase, answer) }) })
	}
}

// askAll continues on the loop with the answers of the nodes, and a phrase for each of the others.
func askAll[A any](s *Service, image *metadata.Image, call wire.ServiceCall, e wire.Erase, done func(answers map[kafka.NodeID]A, silent []string)) {
	answers, left := map[kafka.NodeID]A{}, 0
	finish := func() {
		var silent []string
		image.Brokers(func(b *metadata.Broker) bool {
			if _, ok := answers[b.ID]; !ok {
				silent = append(silent, fmt.Sprintf("node %d is down or does not answer", b.ID))
			}
			return true
		})
		left = 0
		done(answers, silent)
	}
	stop := s.loop.After(3*time.Second, finish)
	image.Brokers(func(b *metadata.Broker) bool {
		if b.Fenced {
			return true
		}
		left++
		s.Cluster.Send(b.ID, wire.NewServiceRequest(call, question{image.Offset(), e}), wire.ServiceAnswer(func(a A, err error) {
			s.loop.Do(func() {
				if left--; left >= 0 && err == nil {
					answers[b.ID] = a
				}
				if left == 0 {
					stop()
					finish()
				}
			})
		}))
		return true
	})
}

// edit changes the metadata, and continues on the loop once this node has applied that.
func (s *Service) edit(decide func(*controller.Editor) error, done func(error)) {
	s.Controller.Edit(decide, func(offset int64, err error) { s.AfterOffset(offset, func() { s.loop.Do(func() { done(err) }) }) })
}

// begin records erasures, and voids the uploads that are in progress for their topics.
func (s *Service) begin(e *controller.Editor, all ...metadata.Erasure) {
	ledger, fenced := e.Image().Ledger(), map[kafka.TopicID]bool{}
	for len(ledger.Secret) < 32 {
		ledger.Secret = binary.BigEndian.AppendUint64(ledger.Secret, s.Runtime.Rand().Uint64())
	}
	for _, one := range all {
		ledger.Number = max(ledger.Number+1, s.now())
		one.Number = ledger.Number
		if e.Add(metadata.Document(metadata.ErasureResource, one.Name(), one)); !fenced[one.Topic] {
			e.FenceUploads(e.Image().TopicByID(one.Topic))
		}
		fenced[one.Topic] = true
	}
	e.Add(metadata.Document(metadata.LedgerResource, "", ledger))
}
