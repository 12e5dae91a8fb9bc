package simulation

import (
	"log/slog"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// process runs a node. It serves as the node's loop.Runtime and as its peer.Network.
//
// A node does not notice that its simulated process has ended. The node's functions may still be on the stack at that
// moment, and they keep running, so the disk and the loops of a dead process must ignore all calls.
type process struct {
	*sim.Process
	sim          *simulation
	host         *host
	number       int // unique in a run; numbering starts at 1
	node         *node.Node
	fs           vfs.FS
	serving      bool
	stopping     bool
	clockSkew    time.Duration
	loops        []*processLoop
	current      *processLoop // the loop that is running a function
	failure      error        // the node's fatal error
	syncFailedAt time.Time    // when a log sync failed; zero for never
	backoffs     backoffBug   // see Mutant.Backoff
}

// join asks the cluster to accept the node, which has no data yet.
func (p *process) join() {
	p.sim.logf("process %d asks to join", p.number)
	p.prepareJoin()
	o := node.JoinOptions{Runtime: p, FS: p.fs, Dir: dataDir, Peers: p, Seeds: p.host.seeds(), Config: p.host.config, Logger: p.logger()}
	node.Join(o, func(a node.Admission, err error) {
		if p.Dead() {
			return
		}
		if err != nil {
			p.startFailed(err)
			return
		}
		p.open(&a)
	})
}

// open opens the node. It formats the data directory if the directory is new.
func (p *process) open(admission *node.Admission) {
	s, h := p.sim, p.host
	address := h.address()
	o := node.Options{
		Runtime:          p,
		FS:               p.fs,
		Dir:              dataDir,
		MoreDirs:         s.moreDirs,
		Config:           h.config,
		Logger:           p.logger(),
		Failed:           p.nodeFailed,
		SnapshotBytes:    s.snapshotBytes,
		Cores:            h.cores(),
		SlowWrites:       s.overlapsWrites(),
		ForceCompression: s.compressionSchedule(),
		Advertised:       func(server.Peer) (string, int32) { return address.Host, int32(address.Port) },
		Admission:        admission,
		ClusterName:      s.clusterName(),
		Bucket:           s.store.attach(p),
		DialSource:       p.dialSource(),
	}
	if len(s.hosts) > 1 {
		o.Peers, o.Seeds = p, h.seeds()
		o.Endpoints = []metadata.Endpoint{{Listener: "PLAINTEXT", Host: address.Host, Port: address.Port}}
	}
	n, err := node.Open(o)
	if err != nil || p.Dead() {
		p.startFailed(err)
		return
	}
	p.node, s.nodes = n, append(s.nodes, n)
	p.Listen(n.API)
	s.logf("process %d starts on host %d", p.number, h.number)
	n.Start(func() {
		if !p.Dead() {
			p.serving, h.joined = true, true
			s.logf("process %d serves clients", p.number)
		}
	})
}

// overlapsWrites reports whether the run's nodes keep several writes to a journal in flight. Half of all runs do. The
// journal's planted bugs are in its own package.
func (s *simulation) overlapsWrites() bool { return s.seed%2 == 0 && s.options.Mutant == nil }

// countFlushes counts the bytes that became durable in each way.
func (s *simulation) countFlushes() {
	for _, n := range s.nodes {
		for _, d := range n.Directories().All() {
			frames, _ := d.JournalCompressed()
			s.count("compressed frames", int(frames))
			if frames > 0 && !d.Meta().Compressed {
				s.count("switches to compression", 1)
			}
			for _, path := range storage.FlushPaths {
				s.count("bytes flushed: "+path.String(), int(d.Flushed(path)))
			}
		}
	}
}

// startFailed ends a process that could not open its node, and retries later. Any cause other than a disk fault fails
// the run.
func (p *process) startFailed(err error) {
	if p.Dead() {
		return // the power was cut during startup
	}
	p.sim.expect(p.host.faults.occurred, "process %d: open the data directory: %v", p.number, err)
	p.sim.logf("process %d failed to start: %v", p.number, err)
	p.exit()
	p.host.startAfter(p.sim.between(100*time.Millisecond, time.Second))
}

// nodeFailed ends the process after the node has given up. Any cause other than a disk fault fails the run.
func (p *process) nodeFailed(err error) {
	if p.Dead() {
		return
	}
	s, h := p.sim, p.host
	p.failure = err
	s.expect(h.faults.occurred, "process %d: the node gave up without a disk fault: %v", p.number, err)
	s.fault("node gave up", "%v", err)
	if s.rand.IntN(2) == 0 {
		h.losePower()
	}
	p.exit()
	h.startAfter(s.between(10*time.Millisecond, time.Second))
}

// exit ends the process. Its connections break.
func (p *process) exit() {
	if p.Dead() {
		return
	}
	p.Kill()
	p.serving = false
	if p.node != nil {
		p.sim.observe(p.node.Image())
	}
	if p.host.process == p {
		p.host.process = nil
	}
}

// pause stops the process for d, like SIGSTOP. Its connections stay open.
func (p *process) pause(d time.Duration) {
	p.Pause()
	p.sim.after(d, func() {
		if !p.Dead() {
			p.resume()
		}
	})
}

func (p *process) resume() {
	p.Resume()
	for _, l := range p.loops {
		l.schedule()
	}
}

// Call sends a request to another node. It delays some changes to lists of objects, so that elections and sweeps overtake them.
func (p *process) Call(to peer.Address, class peer.Class, request kmsg.Request, answered func(kmsg.Response, error)) {
	r, ok := request.(*wire.ServiceRequest)
	if ok && r.Call == wire.ChangeTier && !p.sim.healing && p.sim.rand.IntN(8) == 0 {
		p.sim.fault("late commit", "")
		if m := p.sim.options.Mutant; m != nil && m.Overtaken {
			p.overtake(r)
		}
		p.loops[0].After(p.sim.between(0, 5*time.Second), func() { p.send(to, class, request, answered) })
		return
	}
	p.send(to, class, request, answered)
}

// send is Call without that delay. If the run has a deliberately planted bug (Options.Mutant), that bug may change the
// request.
func (p *process) send(to peer.Address, class peer.Class, request kmsg.Request, answered func(kmsg.Response, error)) {
	p.sim.diskLoss.hideDefault(p.host, request)
	if m := p.sim.bug(); m != nil && m.NodeRequest != nil {
		m.NodeRequest(request)
	}
	if m := p.sim.bug(); m != nil && m.Backoff {
		p.holdOutFollowers(request)
	}
	if m := p.sim.bug(); m != nil && m.Upload != nil {
		p.editUpload(request, m.Upload)
	}
	if m := p.sim.bug(); m != nil && m.Opinion != nil {
		answered = p.forgeOpinion(m.Opinion, to, request, answered)
	}
	if m := p.sim.bug(); m != nil && m.Trash != nil {
		answered = m.Trash.forgeAnswer(p.sim, request, answered)
	}
	if m := p.sim.bug(); m != nil && m.NoPause {
		answered = skipPause(request, answered)
	}
	if r, ok := request.(*wire.ServiceRequest); ok && r.Call == wire.PauseWatermarks && !p.sim.healing && p.sim.rand.IntN(3) == 0 {
		p.sim.fault("late pause", "") // cuts are brief, so other faults rarely hit one
		longest := 60 * ms
		if m := p.sim.options.Mutant; m != nil && m.NoPause {
			longest = 700 * ms // time for whole transactions
		}
		p.loops[0].After(p.sim.between(0, longest), func() { p.Process.Call(to, class, request, answered) })
		return
	}
	p.Process.Call(to, class, request, answered)
}

// Now returns the process's wall clock time. Its offset from simulated time stays constant while the
// process runs.
func (p *process) Now() time.Time { return p.sim.world.Now().Add(p.clockSkew) }

func (p *process) Rand() *rand.Rand { return p.sim.world.Rand() }

func (p *process) Loop(name string) loop.Loop {
	l := &processLoop{process: p, name: name, syncs: strings.HasPrefix(name, "flush ") || name == "raft disk"}
	p.loops = append(p.loops, l)
	return l
}

// processLoop is one of a process's event loops. It leaves a short random delay between functions, to simulate the time
// that they take to run.
type processLoop struct {
	process   *process
	name      string
	syncs     bool // the loop waits for disk syncs
	queue     []func()
	scheduled bool
	running   bool
	suspend   func() // set while the loop runs as a coroutine; see runSuspendable
	resume    func() // continues it
}

func (l *processLoop) Do(f func()) {
	l.queue = append(l.queue, f)
	l.schedule()
}

func (l *processLoop) After(d time.Duration, f func()) (stop func()) {
	stopped := false
	cancel := l.process.sim.world.Schedule(d, func() {
		if stopped || l.process.Dead() {
			return
		}
		l.Do(func() {
			if !stopped {
				f()
			}
		})
	})
	return func() { stopped = true; cancel() }
}

func (l *processLoop) schedule() {
	if l.scheduled || l.running || len(l.queue) == 0 || l.process.Dead() || l.process.Paused() {
		return
	}
	l.scheduled = true
	s := l.process.sim
	s.world.Schedule(time.Duration(s.rand.Int64N(int64(50*time.Microsecond))), l.runNext)
}

func (l *processLoop) runNext() {
	l.scheduled = false
	if l.process.Dead() {
		l.queue = nil
		return
	}
	if l.process.Paused() {
		return // resume schedules the loop again
	}
	f := l.queue[0]
	l.queue = l.queue[1:]
	if l.hangs() || l.syncs && l.process.sim.layout != nil {
		l.runSuspendable(f)
		return
	}
	previous := l.process.current
	l.running, l.process.current = true, l
	f()
	l.running, l.process.current = false, previous
	l.schedule()
}

// waitForDisk delays the current loop by the time that a disk sync takes. All other loops and hosts continue. Only
// dedicated sync loops wait; the other loops rarely sync.
func (p *process) waitForDisk() {
	s := p.sim
	if l := p.current; l != nil && l.suspend != nil && !p.Dead() && l.hangs() {
		p.host.hung.resumes = append(p.host.hung.resumes, l.resume)
		l.suspend()
		return
	}
	if p.Dead() || p.current == nil || !p.current.syncs {
		return
	}
	if l := p.current; s.layout != nil {
		s.world.Schedule(p.host.syncTime(), l.resume)
		l.suspend()
		return
	}
	done := false
	s.world.Schedule(p.host.syncTime(), func() { done = true })
	waiting := p.current
	for !done && !p.Dead() && !s.ended {
		p.current = nil
		s.world.Step()
	}
	p.current = waiting
}

// logger returns a logger that copies the node's log into the run's log.
func (p *process) logger() *slog.Logger {
	if p.sim.options.Log == nil {
		return slog.New(slog.DiscardHandler)
	}
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	return slog.New(slog.NewTextHandler(logWriter{p}, &slog.HandlerOptions{Level: slog.LevelInfo, ReplaceAttr: withoutTime}))
}

type logWriter struct{ process *process }

func (w logWriter) Write(line []byte) (int, error) {
	if p := w.process; !p.Dead() {
		p.sim.logf("host %d process %d: %s", p.host.number, p.number, strings.TrimRight(string(line), "\n"))
	}
	return len(line), nil
}

// abandonNodes frees the tasks that are waiting when a run ends.
func (s *simulation) abandonNodes() {
	s.endCoroutines()
	for _, n := range s.nodes {
		n.Abandon()
	}
	for _, c := range s.copies {
		c.abandonNodes()
	}
}
