package transfer

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Meter follows the transfers of one client. The zero value is ready, and is safe for concurrent use.
type Meter struct {
	busy      atomic.Int64 // nanoseconds in which any message was moving
	arrivals  atomic.Int32 // responses that have arrived in part
	leastWait atomic.Int32 // see fetch_wait.go

	mu         sync.Mutex
	busyUntil  time.Time
	heard      time.Time
	suppliedAt time.Time // when the client was created or a fetch brought much; zero if the last one brought little
}

// Options returns the options for one client whose transfers go on while they move. They replace the dialer and the TLS
// config of earlier options, so dial must include TLS.
func Options(dial func(ctx context.Context, network, address string) (net.Conn, error)) []kgo.Opt {
	m := &Meter{suppliedAt: time.Now()}
	watched := func(ctx context.Context, network, address string) (net.Conn, error) {
		below, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return m.Watch(below), nil
	}
	return []kgo.Opt{kgo.DialTLSConfig(nil), kgo.Dialer(watched), kgo.WithHooks(m)}
}

// meterOf returns an idle meter for a client without Options.
func meterOf(client *kgo.Client) *Meter {
	hooks, _ := client.OptValue(kgo.WithHooks).([]kgo.Hook)
	for _, hook := range slices.Backward(hooks) { // earlier ones come with options that were copied from another client
		if m, ok := hook.(*Meter); ok {
			return m
		}
	}
	return new(Meter)
}

// Heard returns when a peer last sent bytes, or took more of a request that was waiting to be sent.
func (m *Meter) Heard() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.heard
}

func (m *Meter) hear() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard = time.Now()
}

// add counts a period in which a message has moved. It returns the part that no other message has covered.
func (m *Meter) add(from, to time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	added := min(to.Sub(from), to.Sub(m.busyUntil))
	if added <= 0 {
		return 0
	}
	m.busyUntil = to
	m.busy.Add(int64(added))
	return added
}

const (
	// smallFetch is the size of a response up to which the broker has probably sent all that it had.
	smallFetch = 16 << 10
	// supplyTime is enough for a distant consumer to connect, and to get the first bytes of its next fetch.
	supplyTime = 5 * time.Second
)

// OnBrokerRead implements kgo.HookBrokerRead.
func (m *Meter) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, err error) {
	if key != kmsg.Fetch.Int16() || err != nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.suppliedAt = time.Time{}
	if bytes > smallFetch {
		m.suppliedAt = time.Now()
	}
}

// IsReceiving reports whether a response has arrived in part.
func IsReceiving(client *kgo.Client) bool { return meterOf(client).arrivals.Load() > 0 }

// ExpectsRecords reports whether records are probably on their way to a consumer. An empty poll is then no reason to
// ask the brokers whether any are left, which would download them a second time.
func ExpectsRecords(client *kgo.Client) bool {
	m := meterOf(client)
	if m.arrivals.Load() > 0 || client.BufferedFetchRecords() > 0 {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.suppliedAt) < supplyTime
}
