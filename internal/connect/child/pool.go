package child

// All jobs normally share one process. If it crashes, the goroutine that the Go runtime blames tells which job is at
// fault. That job fails, and from then on its connector gets a process of its own. The other jobs restart.
//
// If nothing points to a job, as when memory runs out, the connectors of the crashed process are suspects. They are
// spread over several processes, again and again, until a process with a single connector crashes. The other suspects
// then return to the shared process. They also return if nothing has crashed for a long time.

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
)

const (
	// minPause and maxPause bound the exponential backoff between restarts of a job. It starts over after a job has
	// run for steadyTime.
	minPause, maxPause, steadyTime = 100 * time.Millisecond, 10 * time.Second, time.Minute
	// maxSpread is the number of processes over which the suspects of one crash are spread.
	maxSpread = 8
	// calmTime is how long suspects stay apart if nothing crashes.
	calmTime = time.Hour
	// A process without jobs ends after idleTime, or after idleApartTime if it is not the shared one.
	idleTime, idleApartTime = 30 * time.Second, time.Second
)

// Options configure a pool.
type Options struct {
	// Args are the arguments that make the running program call Parent and Serve.
	Args   []string
	Logger *slog.Logger
	// Accept serves a connection that a child has opened. The context is canceled when the child has gone.
	Accept func(ctx context.Context, kind byte, conn *net.UnixConn)
	// Sessions names the clients of a pool that is only for RunSession. It is empty for a pool of connectors.
	Sessions string
}

// Pool runs jobs in child processes. It has no process while it has no job.
type Pool struct {
	options   Options
	probeTime time.Duration
	reaped    sync.WaitGroup

	mu        sync.Mutex
	processes map[group]*member
	suspects  map[string]group // by connector
	culprits  map[string]group
	calm      *time.Timer // releases the suspects
	counter   uint64      // the last number given to a job or a group
	crashes   int64
	closed    bool
}

// group identifies the connectors that share a process.
type group uint64

const shared group = 0

// member is one of a pool's processes. Pool.mu guards the fields that change.
type member struct {
	*Process
	group group
	link  *Link
	jobs  map[uint64]*attempt
	idle  *time.Timer
	asked bool          // the pool has ended the process
	gone  chan struct{} // closed when the process has exited and its jobs have their verdicts
}

// attempt is a job in one process.
type attempt struct {
	connector string
	move      context.CancelFunc // stops the job, so that it restarts in another process
	verdict   *Crash
}

// NewPool returns a pool. The caller must close it.
func NewPool(options Options) *Pool {
	return &Pool{options: options, probeTime: probeTime,
		processes: map[group]*member{}, suspects: map[string]group{}, culprits: map[string]group{}}
}

// Job is work for a child.
type Job struct {
	Connector string
	// Talk directs the job through a connection to the function that the child has passed to Serve. When the context is
	// canceled, it makes the job stop, and waits for that. It reports whether the job has come to an end in the child. If
	// the connection breaks, it returns false.
	Talk func(ctx context.Context, conn net.Conn) (ended bool)
	// Interrupted is called before the job restarts. It can be nil.
	Interrupted func()
}

var errClosed = errors.New("the worker is stopping")

// Run runs a job until it ends or the context is canceled. If the process dies, Run starts the job again, unless the job
// is at fault. In that case, the error is a *Crash.
func (p *Pool) Run(ctx context.Context, job Job) error {
	pauses := backoff.New(minPause, maxPause)
	for {
		began := time.Now()
		ended, err := p.try(ctx, job)
		var crash *Crash
		if ended || errors.As(err, &crash) || errors.Is(err, errClosed) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			p.options.Logger.Warn("cannot start a process for connectors; retrying", "error", err)
		}
		if job.Interrupted != nil {
			job.Interrupted()
		}
		if time.Since(began) > steadyTime {
			pauses.Reset()
		}
		if err := pauses.Wait(ctx); err != nil {
			return err
		}
	}
}

// RunSession runs a job that cannot start over, in the one process of a pool of Sessions. If that dies, all its jobs end.
func (p *Pool) RunSession(ctx context.Context, talk func(*net.UnixConn)) error {
	_, err := p.try(ctx, Job{Talk: func(_ context.Context, conn net.Conn) bool {
		talk(conn.(*net.UnixConn))
		return true
	}})
	return err
}

// try runs a job once.
func (p *Pool) try(outer context.Context, job Job) (ended bool, err error) {
	ctx, move := context.WithCancel(outer)
	defer move()
	a := &attempt{connector: job.Connector, move: move}
	m, number, err := p.admit(a)
	if err != nil {
		return false, err
	}
	defer p.dismiss(m, number)
	conn, err := m.link.Open(ctx, jobKind)
	if err == nil {
		if _, err = conn.Write(binary.BigEndian.AppendUint64(nil, number)); err == nil {
			ended = job.Talk(ctx, conn)
		}
		conn.Close()
	}
	if ended {
		return ctx.Err() == nil || outer.Err() != nil, nil // a job that was moved has to go on
	}
	// A broken connection almost always means that the process is dying.
	select {
	case <-m.gone:
		if a.verdict != nil {
			return false, a.verdict
		}
		return false, nil
	case <-outer.Done():
	case <-time.After(maxPause):
	}
	return false, err
}

// admit adds a job to the process of its connector, which it starts if necessary.
func (p *Pool) admit(a *attempt) (m *member, number uint64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, 0, errClosed
	}
	g := p.groupOf(a.connector)
	if m = p.processes[g]; m == nil {
		if m, err = p.start(g); err != nil {
			return nil, 0, err
		}
	}
	if m.idle != nil {
		m.idle.Stop()
	}
	p.counter++
	m.jobs[p.counter] = a
	return m, p.counter, nil
}

func (p *Pool) groupOf(connector string) group {
	if g, ok := p.culprits[connector]; ok {
		return g
	}
	return p.suspects[connector]
}

// dismiss removes a job from its process.
func (p *Pool) dismiss(m *member, number uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(m.jobs, number); len(m.jobs) > 0 || p.processes[m.group] != m {
		return
	}
	wait := idleTime
	if m.group != shared {
		wait = idleApartTime
	}
	m.idle = time.AfterFunc(wait, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(m.jobs) == 0 {
			p.end(m)
		}
	})
}

// end ends a process. The caller holds mu.
func (p *Pool) end(m *member) {
	if p.processes[m.group] == m {
		delete(p.processes, m.group)
	}
	m.asked = true
	m.Kill()
}

// start starts the process of a group. The caller holds mu.
func (p *Pool) start(g group) (*member, error) {
	path, err := executable()
	if err != nil {
		return nil, err
	}
	own, other, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer other.Close()
	c := exec.Command(path, p.options.Args...)
	c.Args[0], c.ExtraFiles = os.Args[0], []*os.File{other}
	c.Env = append(os.Environ(), "GOTRACEBACK=single", "GODEBUG="+strings.TrimPrefix(os.Getenv("GODEBUG")+",tracebacklabels=1", ","))
	words := &lastWords{}
	output := &Output{Each: func(line string) string {
		if !words.add(line) {
			p.options.Logger.Debug("connector output", "line", line)
		}
		return line
	}}
	process, err := Start(c, output)
	if err != nil {
		own.Close()
		return nil, fmt.Errorf("start %s: %w", path, err)
	}
	m := &member{Process: process, group: g, link: newLink(own), jobs: map[uint64]*attempt{}, gone: make(chan struct{})}
	p.processes[g] = m
	p.options.Logger.Info("started a process for "+cmp.Or(p.options.Sessions, "connectors"), "pid", c.Process.Pid)
	p.reaped.Go(func() { p.watch(m) })
	p.reaped.Go(func() {
		defer close(m.gone)
		m.link.serve(func(kind byte, conn *net.UnixConn) { p.options.Accept(m.link.closed, kind, conn) })
		state := m.End()
		last := output.Last()
		p.judge(m, explain(state, words, last))
	})
	return m, nil
}

// judge decides what happens to the jobs of a process that has exited.
func (p *Pool) judge(m *member, d death) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if m.asked {
		return
	}
	delete(p.processes, m.group)
	p.crashes++
	set := map[string]bool{}
	for _, a := range m.jobs {
		set[a.connector] = true
	}
	connectors := slices.Sorted(maps.Keys(set))
	logger := p.options.Logger.With("pid", m.command.Process.Pid, "reason", d.reason)
	switch a := m.jobs[d.job]; {
	case p.options.Sessions != "":
		logger.Error("the process for "+p.options.Sessions+" has died; they must connect again", "trace", d.trace)
	case a != nil:
		a.verdict = d.crash()
		p.convict(a.connector, logger)
	case len(connectors) == 1 && !d.external && d.job == 0:
		for _, a := range m.jobs {
			a.verdict = d.crash()
		}
		p.convict(connectors[0], logger)
	case len(connectors) <= 1 || d.job != 0: // in the second case, a job that has ended had left a goroutine behind
		logger.Error("a connector process has died; restarting its tasks", "trace", d.trace)
	default:
		logger.Error("a connector process has died; restarting its connectors in separate processes to find the cause",
			"connectors", strings.Join(connectors, ","), "trace", d.trace)
		for i, name := range connectors {
			p.suspects[name] = group(p.counter + 1 + uint64(i%maxSpread))
		}
		p.counter += maxSpread
		if p.calm != nil {
			p.calm.Stop()
		}
		p.calm = time.AfterFunc(calmTime, func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.release()
		})
	}
}

// convict keeps a connector apart from all others. The caller holds mu.
func (p *Pool) convict(connector string, logger *slog.Logger) {
	logger.Error("a connector has crashed its process", "connector", connector)
	if _, known := p.culprits[connector]; !known {
		p.counter++
		p.culprits[connector] = group(p.counter)
	}
	if _, suspected := p.suspects[connector]; suspected {
		p.release()
	}
}

// release moves the suspects back to the shared process. The caller holds mu.
func (p *Pool) release() {
	clear(p.suspects)
	for _, m := range p.processes {
		for _, a := range m.jobs {
			if p.groupOf(a.connector) != m.group {
				a.move()
			}
		}
	}
}

// Forget clears the record of a connector that has been deleted.
func (p *Pool) Forget(connector string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.culprits, connector)
}

// Counts returns the number of running processes, and how many have died.
func (p *Pool) Counts() (processes int, crashes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.processes), p.crashes
}

// Memory returns the bytes that the processes use, as far as the system tells that.
func (p *Pool) Memory() (bytes int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.processes {
		bytes += ownMemory(m.command.Process.Pid)
	}
	return bytes
}

// Close kills all processes, and waits for them.
func (p *Pool) Close() {
	p.mu.Lock()
	p.closed = true
	if p.calm != nil {
		p.calm.Stop()
	}
	for _, m := range p.processes {
		p.end(m)
	}
	p.mu.Unlock()
	p.reaped.Wait()
}
