// Package erasure steers the removal of a key's records from all copies of a topic. See DESIGN.md.
package erasure

import (
	"cmp"
	"encoding/binary"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Options configures a Service. Its functions are like those of package link.
type Options struct {
	Runtime     loop.Runtime
	Replicas    *replica.Manager
	Archive     *archive.Service
	Controller  *controller.Controller
	Cluster     route.Nodes
	Trash       Trash
	TombstoneMs func(topic string) int64 // delete.retention.ms
	Image       func() *metadata.Image
	AfterOffset func(offset int64, f func())
}

// Trash is what erasures need of the trash, whose entries they discard whole.
type Trash interface {
	// DiscardForErasure adds that to a decision, and returns the topics whose records the entries of a name had.
	DiscardForErasure(e *controller.Editor, topic string, unrelated []string) []kafka.TopicID
	// FindUnrelated gives the entries of the earlier topics with a topic's name that lack a key. The state has Waiting until it has
	// read them; the caller then asks again.
	FindUnrelated(ticket uint64, topic *metadata.Topic, key kafka.KeyHash, done func(state wire.Erased, unrelated []string))
	// HoldsDiscarded reports whether this node has not given up their files yet.
	HoldsDiscarded() bool
}

// Service is a node's part in erasures. Its exported methods may be called from any goroutine.
type Service struct {
	Options
	loop, scans      loop.Loop
	tasks            *loop.Group // on loop
	running, stopped atomic.Bool
	progress         atomic.Pointer[wire.Erased] // of the last round

	searches map[searchKey]*search
	noted    int64 // the last erasure that this node has stored beside the backup
	noting   bool
}

// New returns a service that is idle until the cluster has an erasure.
func New(o Options) *Service {
	s := &Service{Options: o, searches: map[searchKey]*search{}}
	s.loop = o.Runtime.Loop("erasures")
	s.scans = o.Runtime.Loop("key searches")
	s.tasks = loop.NewGroup(s.loop)
	return s
}

// Update must be called whenever the node has applied metadata.
func (s *Service) Update() {
	if !s.running.Load() && s.Image().Ledger().Number > 0 && !s.running.Swap(true) {
		s.tasks.Start(s.steer)
	}
}

// Stop ends all work.
func (s *Service) Stop() {
	s.stopped.Store(true)
	s.tasks.Stop()
}

// Abandon frees the tasks of a simulated process that has died.
func (s *Service) Abandon() { s.tasks.Abandon() }

func (s *Service) now() int64 { return s.Runtime.Now().UnixMilli() }

// Health returns the state of the node's key indexes and of the erasures, or nil if there is nothing to say.
func (s *Service) Health() *wire.KeyHealth {
	h := new(wire.KeyHealth)
	for _, e := range s.Image().Erasures() {
		h.Erasures, h.ErasingSince = h.Erasures+1, min(cmp.Or(h.ErasingSince, e.Number), e.Number)
	}
	h.Misplaced = s.Replicas.MisplacedKeys()
	if _, h.Indexing = s.Replicas.KeyIndexes(); h.Erasures == 0 && h.Indexing == nil && h.Misplaced == nil {
		return nil
	}
	h.Waiting = cmp.Or(s.progress.Load(), new(wire.Erased)).Waiting
	return h
}

// question is a request from the controller's node to another, which first applies the metadata up to an offset.
type question struct {
	Offset int64
	wire.Erase
	Tombstones map[int32]int64 `json:",omitempty"` // see wire.EraseBefore
}

// Register adds the calls that the service answers.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.RelayErase, func(c wire.Erase, answer func(wire.Erased, error)) {
		s.tasks.Start(func(t *loop.Task) { answer(s.execute(t, c)) })
	})
	route.Handle(calls, wire.RelayEraseBefore, func(c wire.EraseBefore, answer func(wire.Erased, error)) {
		s.tasks.Start(func(t *loop.Task) { answer(s.executeBefore(t, c)) })
	})
	route.Handle(calls, wire.ReadTombstones, whenCurrent(s, s.readTombstones))
	route.Handle(calls, wire.MarkKey, whenCurrent(s, s.mark))
	route.Handle(calls, wire.ReportErasures, whenCurrent(s, s.report))
}

func whenCurrent[A any](s *Service, handle func(question, func(A, error))) func(question, func(A, error)) {
	return func(q question, answer func(A, error)) {
		s.AfterOffset(q.Offset, func() { s.loop.Do(func() { handle(q, answer) }) })
	}
}

// answerTime is how long the controller's node waits for another.
const answerTime = 3 * time.Second

// askNodes returns the answers of the nodes that give one. The caller must check which nodes are missing.
func askNodes[A any](s *Service, t *loop.Task, image *metadata.Image, call wire.ServiceCall, body question) map[kafka.NodeID]A {
	body.Offset = image.Offset()
	q := route.Question{To: route.Running(image), Call: call, Body: body, Timeout: answerTime}
	values := map[kafka.NodeID]A{}
	for _, a := range route.AwaitAll[A](t, s.Cluster, q) {
		if a.Err == nil {
			values[a.Node] = a.Value
		}
	}
	return values
}

// edit changes the metadata, and waits until this node has applied that.
func (s *Service) edit(t *loop.Task, decide func(*controller.Editor) error) error {
	offset, err := loop.Await(t, func(done func(int64, error)) { s.Controller.Edit(decide, done) })
	if err != nil {
		return err
	}
	t.Wait(func(done func()) { s.AfterOffset(offset, done) })
	return nil
}

// begin records erasures, and voids the uploads that are in progress for their topics.
func (s *Service) begin(e *controller.Editor, all ...metadata.Erasure) {
	ledger, fenced := e.Image().Ledger(), map[kafka.TopicID]bool{}
	ledger.BeforeTrash = new(ledger.LastWithoutTrash())
	for len(ledger.Secret) < 32 {
		ledger.Secret = binary.BigEndian.AppendUint64(ledger.Secret, s.Runtime.Rand().Uint64())
	}
	for _, one := range all {
		ledger.Number = max(ledger.Number+1, s.now())
		one.Number = ledger.Number
		if e.Add(metadata.Document(metadata.ErasureResource, one.Name(), one)); !fenced[one.Topic] && len(one.Ends) > 0 {
			e.FenceUploads(e.Image().TopicByID(one.Topic))
		}
		fenced[one.Topic] = true
	}
	e.Add(metadata.Document(metadata.LedgerResource, "", ledger))
}
