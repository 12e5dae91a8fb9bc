// Package simulation runs whole clusters under faults, in one goroutine, and checks every response that a client
// receives.
//
// One seed is one run: one to eight nodes with in-memory disks, clients that send them protocol requests, and faults
// such as crashes, power cuts, disk errors and network splits. A model records what the nodes acknowledged and
// returned. A response that contradicts the model fails the run. After the last fault, all replicas must catch up
// and hold the same records.
//
// A seed always produces the same run, so failures are reproducible. For that to hold, callers must also seed
// crypto/rand.Reader, from which etcd's raft draws its election timeouts.
package simulation

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"sort"
	"time"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// Options override what Run would otherwise choose at random.
type Options struct {
	// Nodes is the number of nodes. 0 means a random number.
	Nodes int
	// Faults limits the number of faults. A negative value sets no limit.
	Faults int
	// Writeback makes about a third of the faults failed writebacks. Otherwise, only every third seed has them.
	Writeback bool
	// Features are ignored if there is a Mutant, which has its own. See DrawFeatures.
	Features
	// Balance runs the scenario of automatic placement, which has no Features.
	Balance bool
	// Mutant is a deliberate bug to plant in the nodes, to test that the checks detect it. It is nil for none.
	Mutant *Mutant
	// Control runs the Mutant's scenario without its bug.
	Control bool
	// Log receives the run's log, line by line. It may be nil.
	Log func(line string)
}

// Result describes a finished run.
type Result struct {
	Seed      uint64
	Failure   string // the first violation, or "" if the run passed
	Events    uint64
	Trace     uint64 // a hash of all events: identical runs have identical traces
	Simulated time.Duration
	Faults    map[string]int // number of faults of each kind
	Counts    map[string]int // number of other events of each kind, such as acknowledged records
}

// simulation is the state of one run.
type simulation struct {
	seed    uint64
	options Options
	world   *sim.World
	rand    *rand.Rand // for clients and faults; sim.World has a separate one
	network *sim.Network
	clients *sim.Process // the process from which all clients connect
	ended   bool

	hosts         []*host
	processes     int // started so far, on all hosts
	snapshotBytes int64
	moreDirs      []string        // see node.Options
	maxJump       time.Duration   // the largest jump that a clock may make
	maxAhead      time.Duration   // the most that any clock has been ahead
	maxBehind     time.Duration   // likewise; neither counts the wrong clock of Options.Expiry
	latest        *metadata.Image // the newest committed metadata that any node has applied

	store     *objectStore // nil without a bucket
	archivist *archivist
	expiry    *expiry     // nil without Options.Expiry
	events    *eventStore // nil without Options.Keys
	bin       *bin        // nil without Options.Trash
	diskLoss  *diskLoss   // nil without Options.Defaults

	layout     *layout                     // nil without Options.Unequal
	distances  map[[2]string]time.Duration // the layout's latency from one host name to another
	busy       *busyWriter                 // nil without a layout
	coroutines []*processLoop              // the loops that have run as such

	prefix string        // of the hosts' names and of the log's lines
	source *simulation   // the cluster that a link copies, or nil
	nodes  []*node.Node  // all that have run
	copies []*simulation // see olderCopy

	allClients []*client
	workloads  []workload
	model      *model
	counts     map[string]int // see Result.Counts

	injector       *injector
	faults         map[string]int              // by kind
	delayed        map[[2]string]time.Duration // extra latency from one host name to another
	healing        bool                        // the last fault has ended: no new faults, and no new work for the clients
	replacing      *host                       // host being replaced, or nil; it stays down until the injector starts it
	corrupted      *host                       // host to corrupt, or nil; no other faults until its disk is replaced
	removingVoters int                         // requests that may still shrink the quorum
	failNextTrim   bool                        // see failWritebackBeforeTrim
	noManualMoves  bool                        // only the controller reassigns partitions
}

// violation is the panic value of a failed check.
type violation string

func newSimulation(seed uint64, o Options) *simulation {
	s := &simulation{
		seed:    seed,
		options: o,
		world:   sim.New(seed),
		rand:    rand.New(rand.NewPCG(seed, 0x74726961)),
		maxJump: 2 * time.Minute,
		counts:  map[string]int{},
		faults:  map[string]int{},
		delayed: map[[2]string]time.Duration{},
	}
	s.model = newModel(s)
	s.network = sim.NewNetwork(s.world, func(format string, args ...any) { s.expect(false, format, args...) })
	s.network.Latency = s.latency
	s.clients = s.network.Start(peer.Address{Host: "clients", Port: 1})
	return s
}

// Run runs the simulation for a seed.
func Run(seed uint64, o Options) Result {
	if o.Mutant != nil {
		o.Features = o.Mutant.features()
		o.Balance = o.Mutant.Balance
	}
	s := newSimulation(seed, o)
	if o.Balance {
		return s.run(s.balanceScenario)
	}
	if o.Link {
		return s.run(s.linkScenario)
	}
	return s.run(s.randomScenario)
}

// run runs a scenario and returns its result. A panic in the code under test fails the run, just as a failed check
// does.
func (s *simulation) run(scenario func()) (r Result) {
	defer func() {
		if p := recover(); p != nil {
			if v, ok := p.(violation); ok {
				r.Failure = string(v)
			} else {
				r.Failure = fmt.Sprintf("panic: %v\n%s", p, debug.Stack())
			}
			s.logf("FAILED: %s", r.Failure)
		}
		r.Seed, r.Events, r.Trace, r.Simulated = s.seed, s.world.Steps(), s.world.Trace(), s.world.Now().Sub(sim.Epoch)
		s.countFlushes()
		r.Faults, r.Counts = s.faults, s.counts
	}()
	defer s.abandonNodes()
	scenario()
	return r
}

// randomScenario is the scenario that Run executes. The seed determines the cluster, its configuration, the clients and
// the faults.
func (s *simulation) randomScenario() {
	s.addHosts(s.drawNodes())
	s.configure(s.drawConfig())
	s.snapshotBytes = 200 + s.rand.Int64N(5000)
	s.addWorkloads()
	s.addFeatures(s.options.Features)
	s.startCluster()
	for _, w := range s.workloads {
		latest := 2 * time.Second
		if s.rand.IntN(4) == 0 {
			latest = 12 * time.Second
		}
		s.after(s.between(0, latest), w.start)
	}
	length := s.between(8*time.Second, 25*time.Second)
	s.injector = newInjector(s)
	s.injector.start()
	s.addHostLater()
	s.runFor(length)
	s.heal()
	if s.busy != nil {
		s.busy.checkRecovery()
	}
	s.waitUntil(s.converged, "the last fault", s.unfinished)
	if s.expiry != nil {
		s.expiry.finish()
	}
	if s.multiNode() {
		s.compareReplicas()
		s.checkLaterHosts()
	}
	s.checkWakeup()
	s.finalChecks()
}

func (s *simulation) drawNodes() int {
	if m := s.options.Mutant; m != nil {
		return m.Nodes
	}
	if s.options.Nodes > 0 {
		return s.options.Nodes
	}
	return []int{1, 3, 3, 3, 4, 5, 3, 7}[s.rand.IntN(8)]
}

// drawConfig returns a random configuration for the nodes. Segments and intervals are so small that retention,
// compaction and snapshots all happen within seconds.
func (s *simulation) drawConfig() config.Static {
	draw := func(least, n int) string { return fmt.Sprint(least + s.rand.IntN(n)) }
	c := config.Static{
		"log.segment.bytes":                       draw(800, 6000),
		"log.roll.ms":                             draw(1500, 20000),
		"log.index.interval.bytes":                draw(0, 1000),
		"log.segment.delete.delay.ms":             draw(0, 3000),
		"offsets.topic.num.partitions":            draw(1, 3),
		"offsets.topic.segment.bytes":             draw(1000, 10000),
		"offsets.topic.replication.factor":        "1",
		"group.initial.rebalance.delay.ms":        draw(0, 500),
		"log.retention.check.interval.ms":         draw(500, 5000),
		"log.dir.hang.timeout.ms":                 fmt.Sprint(hangTimeout.Milliseconds()),
		"log.cleaner.backoff.ms":                  draw(500, 5000),
		"log.flush.offset.checkpoint.interval.ms": draw(500, 10000),
		"group.min.session.timeout.ms":            "500",
		"log.cleaner.min.cleanable.ratio":         "0.1",
		"auto.create.topics.enable":               "false",

		"group.consumer.heartbeat.interval.ms":     "500",
		"group.consumer.min.heartbeat.interval.ms": "500",
		"group.consumer.session.timeout.ms":        "3000",
		"group.consumer.min.session.timeout.ms":    "3000",

		"transaction.state.log.num.partitions":                        draw(1, 3),
		"transaction.state.log.segment.bytes":                         draw(1000, 10000),
		"transaction.state.log.replication.factor":                    "1",
		"transaction.state.log.min.isr":                               "1",
		"transaction.abort.timed.out.transaction.cleanup.interval.ms": draw(200, 2000),
	}
	if s.multiNode() {
		c["offsets.topic.replication.factor"] = fmt.Sprint(s.replicationFactor())
		c["transaction.state.log.replication.factor"] = fmt.Sprint(s.replicationFactor())
		c["min.insync.replicas"] = draw(1, 2)
		if s.seed%5 == 0 {
			c["num.replica.fetchers"] = "2"
		}
		c["replica.lag.time.max.ms"] = "3000"
		c["broker.heartbeat.interval.ms"] = "300"
		c["broker.session.timeout.ms"] = "2500"
		c["auto.replica.rebalance.delay.ms"] = "1000"
	}
	return c
}

// addHosts adds n hosts, which are not running yet.
func (s *simulation) addHosts(n int) {
	for i := range n {
		s.hosts = append(s.hosts, newHost(s, i))
	}
}

// configure gives all hosts the same configuration, each with its own node id.
func (s *simulation) configure(c config.Static) {
	for _, h := range s.hosts {
		h.config = maps.Clone(c)
		h.config[trashRetention] = "0"
		if m := s.bug(); m != nil {
			maps.Copy(h.config, m.Config)
		}
		h.config["node.id"] = fmt.Sprint(h.number)
	}
}

// startCluster starts the first node, then the others, which join it. It returns when all of them serve clients. If
// there is only one node, it does not wait.
func (s *simulation) startCluster() {
	s.hosts[0].start()
	for _, h := range s.hosts[1:] {
		s.after(s.between(0, time.Second), func() {
			if h.process == nil {
				h.start()
			}
		})
	}
	if s.multiNode() {
		s.waitUntil(s.serving, "the start", s.unfinished)
	}
}

// multiNode reports whether the cluster has more than one node.
func (s *simulation) multiNode() bool { return len(s.hosts) > 1 }

// replicationFactor returns the number of replicas of each partition.
func (s *simulation) replicationFactor() int { return min(len(s.hosts), 3) }

// after runs f after d, unless the run has ended by then.
func (s *simulation) after(d time.Duration, f func()) (stop func()) {
	return s.world.Schedule(d, func() {
		if !s.ended {
			f()
		}
	})
}

// runFor runs events for d of virtual time.
func (s *simulation) runFor(d time.Duration) { s.world.Run(d) }

// runUntil runs events until done returns true, but for at most d of virtual time. It reports whether done returned
// true.
func (s *simulation) runUntil(d time.Duration, done func() bool) bool {
	return s.world.RunUntil(d, done)
}

// between returns a random duration in [from, to).
func (s *simulation) between(from, to time.Duration) time.Duration {
	return from + time.Duration(s.rand.Int64N(int64(to-from)))
}

// expect fails the run unless ok is true.
func (s *simulation) expect(ok bool, format string, args ...any) {
	if !ok {
		panic(violation(fmt.Sprintf(format, args...)))
	}
}

func (s *simulation) logf(format string, args ...any) {
	if s.options.Log != nil {
		at := s.world.Now().Sub(sim.Epoch).Round(time.Microsecond)
		s.options.Log(fmt.Sprintf("%12s %s%s", at, s.prefix, fmt.Sprintf(format, args...)))
	}
}

// fault counts and logs a fault.
func (s *simulation) fault(kind, format string, args ...any) {
	s.faults[kind]++
	s.world.Note(kind)
	s.logf("FAULT %s %s", kind, fmt.Sprintf(format, args...))
}

// count adds n to the number of events of a kind. See Result.Counts.
func (s *simulation) count(what string, n int) { s.counts[what] += n }

// sortedKeys returns a map's keys in sorted order.
func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m { // any order
		keys = append(keys, k)
	}
	sort.Strings(keys)
	return keys
}
