// Package link copies the topics of another cluster at the same offsets, and opens them to producers on request.
//
// A copy is always a prefix of its source, or else its topic stops with the reason. See DESIGN.md.
package link

import (
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Source is a connection to the other cluster.
type Source interface {
	// Call sends a request to a broker that a Metadata response has named, or to any if that is kafka.NoNode. It uses the
	// request's version, or the highest lower one that the broker has. It calls answered once, from any goroutine, with an
	// error that names the cause if the broker is silent for a few seconds. It need not retry. The error is
	// kafka.UnsupportedVersion if the broker lacks the API.
	Call(to kafka.NodeID, request kmsg.Request, answered func(kmsg.Response, error))
	// User returns the name with which it logs in, if it knows it.
	User() string
	Close()
}

// Dial returns a source. It does not block. Its calls report invalid settings.
type Dial func(wire.LinkSpec) Source

// Options configures a Service. Its functions may be called from any goroutine.
type Options struct {
	Runtime    loop.Runtime
	Logger     *slog.Logger
	Dial       Dial // nil if the node cannot run links
	Replicas   *replica.Manager
	Controller *controller.Controller
	Cluster    route.Nodes
	// Configs returns the node's configs, and Image the metadata that it has applied. AfterOffset runs f when that has
	// reached an offset.
	Configs     func() config.Layers
	Image       func() *metadata.Image
	AfterOffset func(offset int64, f func())
	// GroupPartition returns the partition of a group's coordinator.
	GroupPartition func(group string) int32
}

// env is what the parts of a service share.
type env struct {
	Options
	interval time.Duration
}

func (e *env) now() int64 { return e.Runtime.Now().UnixMilli() }

// Service is a node's part in the cluster's links. Its methods may be called from any goroutine.
type Service struct {
	commands *worker

	mu      sync.Mutex
	serving bool
	links   map[string]*running
}

// running is the work on one link.
type running struct {
	ticket uint64
	copier *copier
	pilot  *pilot
}

// New returns a service that is idle until Start.
func New(o Options) *Service {
	e := &env{o, time.Duration(o.Configs().Int("link.sync.interval.ms")) * time.Millisecond}
	return &Service{commands: e.newWorker("link commands"), links: map[string]*running{}}
}

// Start must be called once the node has current metadata.
func (s *Service) Start() { s.setServing(s.commands.Dial != nil) }

// Stop ends all work, without waiting for it.
func (s *Service) Stop() {
	s.setServing(false)
	s.commands.tasks.Stop()
}

// Abandon frees the tasks of a simulated process that has died.
func (s *Service) Abandon() {
	s.commands.tasks.Abandon()
	for _, r := range s.links { // any order
		r.copier.tasks.Abandon()
		r.pilot.tasks.Abandon()
	}
}

func (s *Service) setServing(serving bool) {
	s.mu.Lock()
	s.serving = serving
	s.mu.Unlock()
	s.Update()
}

// Update must be called whenever the node has applied metadata.
func (s *Service) Update() {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := s.commands.env
	links := e.Image().Links()
	for _, name := range slices.Sorted(maps.Keys(s.links)) {
		r := s.links[name]
		if !s.serving || !slices.ContainsFunc(links, func(l metadata.Link) bool { return l.Name == name && l.Ticket == r.ticket }) {
			r.copier.tasks.Stop()
			r.pilot.tasks.Stop()
			delete(s.links, name)
		}
	}
	for _, l := range links {
		if s.serving && s.links[l.Name] == nil {
			s.links[l.Name] = &running{l.Ticket, startCopier(e, l), startPilot(e, l)}
		}
	}
}

func (s *Service) running(name string) *running {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[name]
}

// Status returns the state of all links, or nil unless this node's controller is the active one.
func (s *Service) Status() (all []wire.LinkStatus) {
	for _, l := range s.commands.Image().Links() {
		if r := s.running(l.Name); r != nil && s.commands.Controller.Active() {
			all = append(all, shorten(r.pilot.status(), maxShown))
		}
	}
	return all
}

// question is a request from the steering node to a leader, which first applies the metadata up to an offset.
type question struct {
	Link   string
	Offset int64
	Ticket uint64   // of a verification
	Topics []string // to verify
	// Version 0.9 ignores TrimLimits without LimitsTrims. If TrimLimits is nil, the last ones still apply.
	LimitsTrims bool       `json:",omitempty"`
	TrimLimits  trimLimits `json:",omitempty"`
}

// Register adds the calls that the service answers.
func (s *Service) Register(calls route.Calls) {
	route.Handle(calls, wire.RelayLinkCommand, func(c wire.LinkCommand, answer func(wire.Outcome, error)) {
		s.commands.start(func(t *task) { answer(s.execute(t, c)) })
	})
	route.Handle(calls, wire.ReportLink, onCopier(s, (*copier).report))
	route.Handle(calls, wire.VerifyPartitions, onCopier(s, (*copier).verify))
}

func onCopier[A any](s *Service, handle func(*copier, question) A) func(question, func(A, error)) {
	return func(q question, answer func(A, error)) {
		s.commands.AfterOffset(q.Offset, func() {
			r := s.running(q.Link)
			if r == nil {
				answer(*new(A), errOutdated)
				return
			}
			r.copier.loop.Do(func() { answer(handle(r.copier, q), nil) })
		})
	}
}

// answerTime is how long the steering node waits for a leader.
const answerTime = 3 * time.Second

// askLeaders returns what the nodes say about their partitions. The caller must check which partitions are missing.
func askLeaders[A any](t *task, call wire.ServiceCall, body question) (all []A) {
	image := t.Image()
	body.Offset = image.Offset()
	q := route.Question{To: route.Running(image), Call: call, Body: body, Timeout: answerTime}
	for _, a := range route.AwaitAll[[]A](t.Task, t.Cluster, q) {
		if a.Err == nil {
			all = append(all, a.Value...)
		}
	}
	return all
}
