package sources

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/readahead"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

// route identifies a line. Fetches have their own, because they wait for records.
type route struct {
	address string
	fetches bool
}

// line is a connection to one broker. It limits the time between two bytes rather than that of a call, so that a large
// request or response can cross a slow network. The first failure ends the line and all its calls.
type line struct {
	*settings
	address string
	broker  *kgo.Broker
	ctx     context.Context
	fail    context.CancelCauseFunc
	// greeted is set once the broker has answered ApiVersions, which needs no login, and served once it has answered a call.
	greeted, served atomic.Bool
	proven          bool         // whether the link's settings have worked before
	logins          atomic.Int32 // those that wait for a third party

	meter transfer.Meter

	mu    sync.Mutex
	heard time.Time // in the future while the broker throttles the link
}

func newLine(ctx context.Context, address string, s *settings) (*line, error) {
	l := &line{settings: s, address: address}
	var login []kgo.Opt
	if s.login != nil {
		login = append(login, kgo.SASL(excusedLogin{s.login, l}))
	}
	client, err := kgo.NewClient(slices.Concat(login, []kgo.Opt{kgo.SeedBrokers(address), kgo.ClientID("gregor-link"), kgo.Dialer(l.dial),
		kgo.WithHooks(l), kgo.DisableClientMetrics(), kgo.RequestTimeoutOverhead(15 * time.Minute), kgo.MetadataMaxAge(time.Hour)})...)
	if err != nil {
		return nil, err
	}
	l.broker = client.SeedBrokers()[0]
	l.ctx, l.fail = context.WithCancelCause(ctx)
	context.AfterFunc(l.ctx, client.Close)
	return l, nil
}

func (l *line) send(request kmsg.Request) (kmsg.Response, error) {
	done := make(chan struct{})
	defer close(done)
	defer time.AfterFunc(maxSilence, func() { l.watch(done) }).Stop()
	response, err := l.broker.Request(l.ctx, request)
	if err != nil && strings.Contains(err.Error(), "broker is too old") { // kgo does not export this error
		return nil, kafka.Errorf(kafka.UnsupportedVersion, "%v", l.explain(err))
	}
	if err != nil {
		l.fail(l.explain(err))
		return nil, context.Cause(l.ctx)
	}
	l.served.Store(true)
	return response, nil
}

// watch ends the line if the broker is silent for too long before a call is done.
func (l *line) watch(done <-chan struct{}) {
	for {
		if l.logins.Load() > 0 {
			l.hear(time.Now())
		}
		l.hear(l.meter.Heard())
		l.mu.Lock()
		left := maxSilence - time.Since(l.heard)
		l.mu.Unlock()
		if left <= 0 {
			l.fail(fmt.Errorf("%w from the source at %s for %v: check the address, the firewall and security.protocol", errSilent, l.address, maxSilence))
			return
		}
		select {
		case <-done:
			return
		case <-time.After(left):
		}
	}
}

func (l *line) hear(at time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if at.After(l.heard) {
		l.heard = at
	}
}

// OnBrokerThrottle excuses the silence that a quota imposes (KIP-219).
func (l *line) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, _ bool) {
	l.hear(time.Now().Add(pause))
}

// OnBrokerRead notes that the peer speaks Kafka's protocol.
func (l *line) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		l.greeted.Store(true)
	}
}

func (l *line) dial(ctx context.Context, network, address string) (net.Conn, error) {
	socket, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if socket = l.meter.Watch(socket); l.tls == nil {
		return socket, nil
	}
	config := l.tls.Clone()
	config.ServerName, _, _ = net.SplitHostPort(address) // it has just been dialled
	secure := readahead.Client(socket, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		socket.Close()
		return nil, err
	}
	return secure, nil
}
