// Package trash keeps the records that people delete, and brings them back.
//
// An entry in the metadata says what is kept. Each replica links its segments when it applies the entry, and the bucket's sweep
// spares the entry's objects. So the trash costs no copy, and the logs delete as they would without it. There are four causes:
//
//   - A topic is deleted. The entry is in the same batch of metadata. It names the replicas that were in sync, because only they
//     have all acknowledged records.
//   - A leader is asked to trim. It first has the entry committed, and the other replicas apply it.
//   - A retention is shortened. The metadata remembers the earlier one, which the replicas go on respecting. The leader trims
//     what only the new one finds expired, so this cause is a case of the second.
//   - Records expire on arrival. The replicas hold them, and the leader trims them likewise.
//
// To hand the files back to a topic would be quickest. But the replicas differ, some are down, and a trimmed log has moved on. So
// a restore copies, like that from a backup: it creates a closed topic, whose leaders import the batches of one whole copy at
// their offsets. Unlike that one, it runs on the nodes. The active controller's node steers it in rounds that need nothing from
// earlier ones, and each leader goes on where its log ends, so a restore survives any crash.
//
// The trash is no backup. Each node gives up copies when it needs the space, and nothing replaces them. See DESIGN.md.
package trash

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// DefaultPeriod is how long a new cluster keeps deleted records.
const DefaultPeriod = 24 * time.Hour

// Options configures a Service. Its functions are like those of package link.
type Options struct {
	Runtime     loop.Runtime
	Logger      *slog.Logger
	Clock       *clock.Majority
	Replicas    *replica.Manager
	Archive     *archive.Service
	Controller  *controller.Controller
	Cluster     route.Nodes
	Image       func() *metadata.Image
	AfterOffset func(offset int64, f func())
	// Configs returns a topic's configs, with the defaults that keep the most where the nodes differ.
	Configs func(image *metadata.Image, topic string) config.Layers
	// RepeatErasure is erasure.Service.CommandBefore.
	RepeatErasure func(wire.EraseBefore, func(wire.Erased))
	// ExpiryLoss is usage.Losses.OfExpired.
	ExpiryLoss func(topic string, records int64) *wire.Loss
}

// Service is a node's part in the trash. Its exported methods may be called from any goroutine.
type Service struct {
	Options
	loop     loop.Loop
	tasks    *loop.Group // on loop
	steering atomic.Bool
	stalled  atomic.Pointer[[]wire.StalledRestore] // as of the last round
	holder   *holder
	copier   *copier

	// These belong to loop.
	restores    map[string]*progress // by entry; those that this node steers
	surveyedAt  time.Time
	keySearches map[erasedKey]*keySearch
}

// New returns a service that is idle while the trash is empty.
func New(o Options) *Service {
	l := o.Runtime.Loop("trash")
	s := &Service{Options: o, loop: l, tasks: loop.NewGroup(l), restores: map[string]*progress{}, keySearches: map[erasedKey]*keySearch{}}
	s.holder = newHolder(&s.Options)
	s.copier = newCopier(&s.Options)
	return s
}

// Update must be called whenever the node has applied metadata that is current, and now and then.
func (s *Service) Update() {
	s.holder.update()
	if s.hasWork(s.Image()) && !s.steering.Swap(true) {
		s.tasks.Start(s.steer)
	}
}

// Stop ends all work.
func (s *Service) Stop() {
	s.holder.stopped.Store(true)
	s.tasks.Stop()
	s.copier.tasks.Stop()
}

// Abandon frees the tasks of a simulated process that has died.
func (s *Service) Abandon() {
	s.tasks.Abandon()
	s.copier.tasks.Abandon()
}

// Register adds the calls that the service answers.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.RelayTrashCommand, inTask(s, s.execute))
	route.Handle(calls, wire.RelayTrashQuery, inTask(s, s.list))
	route.Handle(calls, wire.KeepRecords, inTask(s, s.recordTrims))
	route.Handle(calls, wire.ReportTrash, s.report)
	calls[wire.ReadTrash] = s.holder.serveRead
}

func inTask[Q, A any](s *Service, handle func(*loop.Task, Q) (A, error)) func(Q, func(A, error)) {
	return func(q Q, answer func(A, error)) {
		s.tasks.Start(func(t *loop.Task) { answer(handle(t, q)) })
	}
}

// command is an operator's command on its way to the active controller's node.
type command struct {
	wire.TrashCommand
	User string
}

// Command restores or discards an entry, or asks how far its restore is.
func (s *Service) Command(c wire.TrashCommand, user string, done func(wire.TrashOutcome)) {
	route.Relay(s.Cluster, wire.RelayTrashCommand, command{c, user}, func(o wire.TrashOutcome, err error) {
		if err != nil {
			o.Error, o.Again = "the controller: "+err.Error(), true
		}
		done(o)
	})
}

// List describes the entries.
func (s *Service) List(q wire.TrashQuery, done func(wire.TrashList)) {
	route.Relay(s.Cluster, wire.RelayTrashQuery, q, func(list wire.TrashList, err error) {
		if err != nil {
			list.Error, list.Again = "the controller: "+err.Error(), true
		}
		done(list)
	})
}

// refusal is why a command cannot be carried out, however often it is repeated.
type refusal struct {
	text string
	code wire.Refusal
}

func (r *refusal) Error() string { return r.text }

func (s *Service) execute(t *loop.Task, c command) (o wire.TrashOutcome, err error) {
	switch c.Action {
	case wire.RestoreTrash:
		o, err = s.restore(t, c)
	case wire.EmptyTrash:
		o, err = s.empty(t, c)
	default:
		err = refuse("unknown action %.100q", c.Action)
	}
	if r := new(refusal); errors.As(err, &r) {
		return wire.TrashOutcome{Error: r.text, Refusal: r.code}, nil
	}
	return o, err
}

// edit changes the metadata, and returns it once this node has applied the change. It fails unless this node's controller is active.
func (s *Service) edit(t *loop.Task, decide func(*controller.Editor, *decision) error) (*metadata.Image, error) {
	offset, err := loop.Await(t, func(done func(int64, error)) {
		s.Controller.Edit(func(e *controller.Editor) error {
			d := s.newDecision(e.Image())
			err := decide(e, d)
			e.Add(d.finish()...)
			return err
		}, done)
	})
	if err != nil {
		return nil, err
	}
	t.Wait(func(done func()) { s.AfterOffset(offset, done) })
	return s.Image(), nil
}

// current returns the newest metadata.
func (s *Service) current(t *loop.Task) (*metadata.Image, error) {
	return s.edit(t, func(*controller.Editor, *decision) error { return nil })
}

func (o *Options) stamp() int64 { return o.Clock.Stamp(o.Runtime.Now()) }
