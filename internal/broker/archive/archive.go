// Package archive moves the older records of tiered topics to the bucket, and keeps the cluster's backup there.
//
// A local segment is deleted only after its upload is committed, and an object only when nothing can need it any more. A
// slow or failed bucket delays nothing but this package and the readers of tiered records. See DESIGN.md.
package archive

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Bucket is a node's bucket.
type Bucket struct {
	URL string // without secrets
	Run bucket.Runner
	Key *bucket.Key // nil for no encryption
	// Budget lets bulk jobs overlap their requests. It is nil in a simulation.
	Budget *bucket.Budget
	// Secrets returns what an encrypted backup keeps of the node's keys. It may be nil.
	Secrets func() []byte
}

// Options configures a Service. Its functions may be called from any goroutine.
type Options struct {
	Runtime loop.Runtime
	Clock   *clock.Majority // nil for the node's own clock
	Logger  *slog.Logger
	Cluster string
	Bucket  *Bucket // nil if the node has none
	// Configs returns the node's configs, and Image the metadata that it has applied.
	Configs func() config.Layers
	Image   func() *metadata.Image
	// AfterOffset runs f when Image has reached an offset, and AfterApplied when it has all that is known to be committed.
	AfterOffset  func(offset int64, f func())
	AfterApplied func(f func())
	// Controller reaches the active controller, and Active reports whether that is on this node.
	Controller *controller.Client
	Active     func() bool
	Nodes      route.Nodes
}

// Stats counts a node's use of the bucket.
type Stats struct {
	Copies, Fetches, Deletes, Backups tier.Traffic
	Cuts, PausedMicros, Mended        atomic.Int64
}

// Service is a node's part in tiered storage and the backup. Its exported methods may be called from any goroutine.
type Service struct {
	Stats Stats
	// Remote is nil if the node has no bucket.
	Remote *replica.Remote

	env     *env
	tiering *tiering
	leader  *leader
	steps   *steps
	adopter *adopter
	lists   *listAdopter
	resumer worker

	catalogs catalogs
}

// env is what the parts of a service share.
type env struct {
	Options
	replicas *replica.Manager
	stats    *Stats
	health   health
	stopped  atomic.Bool
	stepping atomic.Bool // a step of the backup is in progress
	// otherStepsAt is the last time at which another process may have been in a step, or nil.
	otherStepsAt atomic.Pointer[time.Time]
	// published is the last bucket epoch whose marker this process has written unopposed, or nil.
	published atomic.Pointer[metadata.BucketEpochID]
}

// worker is a part of the service with a loop of its own.
type worker struct {
	*env
	loop loop.Loop
}

// New returns a service that is idle until Start.
func New(o Options) *Service {
	s := new(Service)
	s.env = &env{Options: o, stats: &s.Stats, health: health{rt: o.Runtime, logger: o.Logger}}
	s.resumer = s.env.worker("resume")
	if o.Bucket == nil {
		s.env.health.failures[checking].err = errWithoutBucket
		return s
	}
	s.tiering = &tiering{worker: s.env.worker("tiering"), partitions: map[*replica.Partition]*tiered{}}
	s.tiering.checks.pending = map[uint64]bool{}
	s.leader = &leader{worker: s.env.worker("pause"), packing: s.env.worker("packs")}
	s.steps = &steps{worker: s.env.worker("backup"), pause: minPause, cancel: func() {}}
	s.adopter = &adopter{worker: s.env.worker("adoption")}
	s.lists = &listAdopter{worker: s.adopter.worker}
	s.Remote = &replica.Remote{
		PausedMicros: &s.Stats.PausedMicros,
		Change:       func(c metadata.TierChange, done func(error)) { s.env.change(wire.ChangeTier, c, done) },
		Cache: tier.NewCache(tier.CacheOptions{Runtime: o.Runtime, Run: o.Bucket.Run, Home: s.env.home, Surely: s.env.surely,
			Bytes: o.Configs().Int("bucket.cache.bytes"),
			Confirm: func(id metadata.PartitionID, object metadata.Object, done func(bool)) {
				s.env.Controller.Barrier(func(upToDate bool) { done(upToDate && isListed(s.env.Image(), id, object)) })
			},
			Downloaded: func(name string, position, bytes int64, err error) {
				s.Stats.Fetches.Count(bytes, err)
				s.env.health.downloaded(name, span{position, bytes}, err)
			}}),
	}
	return s
}

// Attach gives the service the replicas that use s.Remote. It must be called before any other method.
func (s *Service) Attach(replicas *replica.Manager) { s.env.replicas = replicas }

// Start must be called once the node has current metadata.
func (s *Service) Start() {
	if s.Remote == nil {
		return
	}
	claims, sweeps := &claimer{unlisted: &s.Remote.Unlisted, worker: s.env.worker("claim")}, &sweeper{worker: s.env.worker("sweep")}
	s.steps.noteOtherSteps() // the node's previous process
	claims.do(claims.check)
	sweeps.do(sweeps.start)
	s.tiering.do(s.tiering.pass)
	s.steps.do(s.steps.begin)
}

// Budget returns the memory for bulk jobs on the bucket, which may be nil.
func (s *Service) Budget() *bucket.Budget {
	if s.Remote == nil {
		return nil
	}
	return s.env.Bucket.Budget
}

// Stop ends all work, without waiting for the bucket.
func (s *Service) Stop() { s.env.stopped.Store(true) }

var errNoBucket = kafka.Errorf(kafka.InvalidConfig, "it has no bucket: start every node with --bucket URL")

var errWithoutBucket = errors.New("the node has no bucket: start it with its --bucket URL; " + forgetAdvice)

// Register adds the calls that the service answers.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.RelayCommand, s.execute)
	route.Handle(calls, wire.ReportSettings, s.reportSettings)
	route.Handle(calls, wire.FindTail, s.env.replicas.FindTail)
	route.Handle(calls, wire.CheckBucket, withBucket(s, s.leader.check))
	route.Handle(calls, wire.PauseWatermarks, withBucket(s, s.leader.pause))
	route.Handle(calls, wire.ReleaseWatermarks, withBucket(s, s.leader.release))
	route.Handle(calls, wire.CopyBatches, withBucket(s, s.leader.copy))
	route.Handle(calls, wire.CheckObjects, withBucket(s, s.tiering.serveCheck))
	route.Handle(calls, wire.AdoptObjects, withBucket(s, s.lists.serve))
}

// withBucket returns the handler, or one that refuses if the node has no bucket.
func withBucket[Q, A any](s *Service, handler func(Q, func(A, error))) func(Q, func(A, error)) {
	if s.Remote != nil {
		return handler
	}
	return func(_ Q, answer func(A, error)) { answer(*new(A), errNoBucket) }
}

func (e *env) worker(name string) worker { return worker{e, e.Runtime.Loop(name)} }

func (e *env) home(s bucket.Store) bucket.Home {
	return bucket.Home{Store: s, Cluster: e.Cluster, Key: e.Bucket.Key, Budget: e.Bucket.Budget}
}

func (e *env) now() int64 { return e.Runtime.Now().UnixMilli() }

// stamp returns the time for what expires later, and confirmedTime the one that decides what has expired. See package clock.
func (e *env) stamp() int64         { return e.Clock.Stamp(e.Runtime.Now()) }
func (e *env) confirmedTime() int64 { return e.Clock.Confirmed(e.Runtime.Now()) }

// interval paces uploads, checks and sweeps.
func (e *env) interval() time.Duration {
	return milliseconds(min(e.Configs().Int("remote.log.manager.task.interval.ms"), time.Hour.Milliseconds()))
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// change asks the controller for a change, and calls done from any goroutine once this node has applied it.
func (e *env) change(call wire.ServiceCall, body any, done func(error)) {
	e.Controller.Call(wire.NewServiceRequest(call, body), wire.ServiceAnswer(func(offset int64, err error) {
		if err != nil {
			done(err)
			return
		}
		e.AfterOffset(offset, func() { done(nil) })
	}))
}

// changeArchive commits a changed copy of a state, unless that state is outdated.
func (e *env) changeArchive(a metadata.Archive, done func(error)) {
	a.Revision++
	e.change(wire.ChangeArchive, a, done)
}

func (w worker) unlessStopped(f func()) func() {
	return func() {
		if !w.stopped.Load() {
			f()
		}
	}
}

func (w worker) do(f func()) { w.loop.Do(w.unlessStopped(f)) }

func (w worker) after(d time.Duration, f func()) (stop func()) {
	return w.loop.After(d, w.unlessStopped(f))
}

// then returns a callback that continues on the worker's loop.
func (w worker) then(f func(error)) func(error) {
	return func(err error) { w.do(func() { f(err) }) }
}

// use runs blocking work on the bucket, and continues on the worker's loop.
func (w worker) use(work func(bucket.Home) error, done func(error)) {
	var err error
	w.Bucket.Run(func(s bucket.Store) { err = work(w.home(s)) }, func() { w.then(done)(err) })
}

// confirm continues with the newest metadata, or with nil unless this node's controller is the active one.
func (w worker) confirm(f func(*metadata.Image)) {
	w.Controller.ConfirmLocal(func(active bool) {
		if !active {
			w.do(func() { f(nil) })
			return
		}
		w.AfterApplied(func() { w.do(func() { f(w.Image()) }) })
	})
}
