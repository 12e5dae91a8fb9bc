// Package monitor watches a cluster over time: it takes the snapshots that package diagnose checks for problems,
// derives rates and time-based consumer lag from them, keeps samples for charts, and sends notifications.
//
// A Monitor is a Kafka client, so it works with any cluster. It costs nothing until it is first used, and stops a day
// after its last use. Data that Kafka's protocol does not provide, such as CPU time, comes from the Recorder in each
// Gregor node.
package monitor

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const (
	// A monitor takes a snapshot every busyInterval while it is in use, and every idleInterval otherwise. In a large
	// cluster it waits longer, up to maxInterval, so that it is busy for only 1/dutyCycle of the time.
	busyInterval, idleInterval, maxInterval = 2 * time.Second, 10 * time.Second, 20 * time.Second
	dutyCycle                               = 300
	// linger is how long a monitor keeps its history after its last use.
	linger = 24 * time.Hour
	// staleWait is how long View waits for a new snapshot before it returns an old one.
	staleWait = 250 * time.Millisecond
	// stepTimeout limits each of the steps of a snapshot.
	stepTimeout = 5 * time.Second
	// usualTimeout is enough for all steps. If the caller of Examine allows more, the steps get longer.
	usualTimeout = 6 * stepTimeout
)

// ClientID is the client id of monitors.
const ClientID = "gregor-console"

// Options configures a monitor. Only Connect is required.
type Options struct {
	// Connect creates a client that may describe everything.
	Connect  kit.Connect
	LagLimit time.Duration // as in diagnose.Snapshot; 0 for the default
	// Stats asks a node for its statistics.
	Stats func(ctx context.Context, node int32) (*Stats, error)
	// Connectors returns the state of all connectors, sorted by name.
	Connectors func(context.Context) ([]diagnose.Connector, error)
	// Subjects returns the subjects in the schema registry, sorted.
	Subjects func(context.Context) ([]string, error)
}

// View is a snapshot, plus additional data that the rules in package diagnose do not use. It must not be changed.
type View struct {
	diagnose.Snapshot
	Brokers  []admin.Broker // as the cluster lists them
	Quorum   *admin.Quorum  // nil if unknown
	Usage    map[int32]*Usage
	Subjects []string
	// ConnectorsUnknown is set if the cluster has had connectors, but no broker has reported them.
	ConnectorsUnknown bool
	// Found is the result of Snapshot.Problems.
	Found []diagnose.Problem
}

// Usage is a node's statistics, with the rates since the previous snapshot.
type Usage struct {
	Stats
	CPU, BytesInRate, BytesOutRate float64 // diagnose.Unknown at first
}

// Monitor watches a cluster. It is safe for concurrent use.
type Monitor struct {
	options Options
	ctx     context.Context // canceled by Close
	stop    context.CancelFunc
	wake    chan struct{}
	running sync.WaitGroup

	mu       sync.Mutex // guards the fields below
	watching bool
	used     time.Time
	current  *View
	interval time.Duration // between snapshots while the monitor is in use
	next     chan struct{} // closed when the next snapshot to begin has finished
	history  history
	shared   *kgo.Client // see Client
}

// New returns a monitor. It does not connect yet.
func New(o Options) *Monitor {
	o.LagLimit = cmp.Or(o.LagLimit, diagnose.DefaultLagLimit)
	m := &Monitor{options: o, wake: make(chan struct{}, 1), next: make(chan struct{})}
	m.ctx, m.stop = context.WithCancel(context.Background())
	return m
}

// Examine takes one snapshot of a cluster. The snapshot has no rates, and its time-based lag is computed from the
// records' timestamps. Unless o.Connectors is set, it asks the brokers for the connectors.
func Examine(ctx context.Context, client *kgo.Client, o Options) *View {
	o.LagLimit = cmp.Or(o.LagLimit, diagnose.DefaultLagLimit)
	t := newTracker(client, o)
	t.showConnectors = true
	if deadline, ok := ctx.Deadline(); ok {
		t.stepTimeout += max(time.Until(deadline)-usualTimeout, 0) / 2 // a step that hangs leaves time for the next
	}
	return t.snapshot(ctx)
}

// Close stops the monitor.
func (m *Monitor) Close() {
	m.mu.Lock()
	m.stop()
	shared := m.shared
	m.mu.Unlock()
	m.running.Wait()
	if shared != nil {
		shared.Close()
	}
}

// Client returns a client that may describe everything, for facts that only some pages need. The monitor closes it.
func (m *Monitor) Client() (_ *kgo.Client, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() != nil {
		return nil, ErrClosed
	}
	if m.shared == nil {
		m.shared, err = m.options.Connect(kgo.ClientID(ClientID), kgo.RequestRetries(1))
	}
	return m.shared, err
}

// ErrClosed is returned after Close.
var ErrClosed = errors.New("the node is stopping")

// View returns a recent snapshot.
func (m *Monitor) View(ctx context.Context) (*View, error) {
	m.mu.Lock()
	v, interval := m.current, m.interval
	m.used = time.Now()
	m.mu.Unlock()
	if v == nil {
		return m.Refresh(ctx)
	}
	if time.Since(v.Time) > interval+time.Second {
		ctx, cancel := context.WithTimeout(ctx, staleWait)
		defer cancel()
		if fresh, err := m.Refresh(ctx); err == nil {
			return fresh, nil
		}
	}
	return v, nil
}

// Refresh returns a snapshot that began after the call.
func (m *Monitor) Refresh(ctx context.Context) (*View, error) {
	m.mu.Lock()
	next := m.next
	m.used = time.Now()
	if !m.watching && m.ctx.Err() == nil {
		client, err := m.options.Connect(kgo.ClientID(ClientID), kgo.RequestRetries(1)) // the next snapshot tries again
		if err != nil {
			m.mu.Unlock()
			return nil, err
		}
		m.watching = true
		m.running.Go(func() { m.watch(client) })
	}
	select {
	case m.wake <- struct{}{}:
	default:
	}
	m.mu.Unlock()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-m.ctx.Done():
		return nil, ErrClosed
	case <-next:
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current, nil
}

// watch takes snapshots until the monitor is closed or no longer used.
func (m *Monitor) watch(client *kgo.Client) {
	defer client.Close()
	t, cost := newTracker(client, m.options), busyInterval/dutyCycle
	for {
		began, finished := time.Now(), m.begin()
		if finished == nil {
			return
		}
		v := t.snapshot(m.ctx)
		cost = min(time.Since(began), 2*cost+time.Millisecond) // a single timeout must not lengthen the interval much
		interval := m.publish(v, min(max(cost*dutyCycle, busyInterval), maxInterval))
		close(finished)
		rest := min(2*cost, time.Second) // callers of Refresh must not keep the monitor busy
		if !m.sleep(rest, nil) || !m.sleep(interval-rest, m.wake) {
			return
		}
	}
}

// begin returns the channel to close after the next snapshot. If the monitor is no longer used, it returns nil.
func (m *Monitor) begin() (finished chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.used) > linger {
		m.watching, m.current, m.history = false, nil, history{}
		return nil
	}
	select {
	case <-m.wake:
	default:
	}
	finished, m.next = m.next, make(chan struct{})
	return finished
}

// publish makes v the current snapshot, and returns how long to wait for the next.
func (m *Monitor) publish(v *View, interval time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if v.Failure == "" {
		m.history.add(v)
	}
	m.current, m.interval = v, interval
	if time.Since(m.used) > idleInterval {
		return max(interval, idleInterval)
	}
	return interval
}

// sleep waits, and returns false if the monitor is closed.
func (m *Monitor) sleep(d time.Duration, wake <-chan struct{}) bool {
	select {
	case <-m.ctx.Done():
		return false
	case <-wake:
	case <-time.After(d):
	}
	return true
}

// Samples returns a series of a topic or a group for the period from now-span to now.
func (m *Monitor) Samples(of diagnose.Subject, name string, now time.Time, span time.Duration) Samples {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.history.samples(of, name, now, span)
}
