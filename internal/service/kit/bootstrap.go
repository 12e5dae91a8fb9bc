package kit

// franz-go asks its seeds one at a time, in turn, and comes back to them between the brokers that it has discovered. A
// seed that drops packets therefore costs a dial timeout again and again. NewClient finds a seed that answers, gives the
// client only that one, and looks for another when it fails.

import (
	"context"
	"errors"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

const (
	// seedHeadStart is how long a seed has for its answer before the next one is asked too, and seedSearchTime how
	// long the last one has.
	seedHeadStart  = 200 * time.Millisecond
	seedSearchTime = 3 * time.Second
)

// NewClient is like kgo.NewClient, but a silent seed does not hold the client up. With several seeds, it blocks until
// one of them answers. If none does within seconds, the client gets them all, and its requests report the errors.
//
// The client's request timeouts limit silence, and not a whole transfer: see package transfer.
func NewClient(options ...kgo.Opt) (*kgo.Client, error) {
	return NewClientContext(context.Background(), options...)
}

// NewClientContext is like NewClient, but also stops waiting when ctx ends.
func NewClientContext(ctx context.Context, options ...kgo.Opt) (*kgo.Client, error) {
	k := &seedKeeper{connection: slices.DeleteFunc(slices.Clone(options), startsWork)}
	// The limits of requests and responses must hold a batch and a fetch, whose own limits have just been removed.
	k.connection = append(k.connection, kgo.ProducerBatchMaxBytes(smallestBatch), kgo.FetchMaxBytes(smallestBatch))
	idle, err := kgo.NewClient(k.connection...) // only a client can tell what the options say
	if err != nil {
		return kgo.NewClient(options...)
	}
	k.seeds, _ = idle.OptValue(kgo.SeedBrokers).([]string)
	dial := idle.OptValue(kgo.Dialer).(func(context.Context, string, string) (net.Conn, error)) // with the TLS config and the timeout
	hooks, _ := idle.OptValue(kgo.WithHooks).([]kgo.Hook)
	idle.Close()
	if !slices.ContainsFunc(hooks, mayNeedOwnConnection) {
		options = slices.Concat(options, transfer.Options(dial))
	}
	if len(k.seeds) < 2 {
		return kgo.NewClient(options...)
	}
	k.current = k.search(ctx)
	client, err := kgo.NewClient(append(slices.Clip(options), kgo.SeedBrokers(k.current...), kgo.WithHooks(k))...)
	k.client.Store(client)
	return client, err
}

// mayNeedOwnConnection reports whether a hook is an application's, and gets connections. It may assert their type, such as *tls.Conn,
// and would then panic on a wrapper.
func mayNeedOwnConnection(hook kgo.Hook) bool {
	switch hook.(type) {
	case kgo.HookBrokerConnect, kgo.HookBrokerDisconnect:
		kind := reflect.TypeOf(hook)
		if kind.Kind() == reflect.Pointer {
			kind = kind.Elem()
		}
		return !strings.HasPrefix(kind.PkgPath(), "github.com/gregorhq/gregor/")
	}
	return false
}

// startsWork reports whether an option is about producing or consuming, and not about connections.
func startsWork(o kgo.Opt) bool {
	switch o.(type) {
	case kgo.ProducerOpt, kgo.ConsumerOpt, kgo.GroupOpt:
		return true
	}
	return false
}

// seedKeeper replaces a client's seed when that fails.
type seedKeeper struct {
	connection []kgo.Opt
	seeds      []string
	client     atomic.Pointer[kgo.Client] // nil while it is created

	searching atomic.Bool // guards current
	current   []string    // the client's seeds
}

// search returns the first seed that serves a request, or all seeds if none does.
func (k *seedKeeper) search(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(len(k.seeds))*seedHeadStart+seedSearchTime)
	defer cancel()
	type answer struct {
		seed string
		err  error
	}
	answers := make(chan answer, len(k.seeds))
	for asked, failed := 0, 0; failed < len(k.seeds); {
		var headStart <-chan time.Time
		if asked < len(k.seeds) {
			seed := k.seeds[asked]
			go func() { answers <- answer{seed, k.ping(ctx, seed)} }()
			asked, headStart = asked+1, time.After(seedHeadStart)
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return []string{a.seed}
			}
			if errors.Is(a.err, kerr.SaslAuthenticationFailed) { // the other seeds would say the same
				return k.seeds
			}
			failed++
		case <-headStart:
		case <-ctx.Done():
			return k.seeds
		}
	}
	return k.seeds
}

func (k *seedKeeper) ping(ctx context.Context, seed string) error {
	client, err := kgo.NewClient(append(slices.Clip(k.connection), kgo.SeedBrokers(seed))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (k *seedKeeper) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	k.check(broker, err)
}

// OnBrokerRead implements kgo.HookBrokerRead. A process that hangs still accepts connections.
func (k *seedKeeper) OnBrokerRead(broker kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	k.check(broker, err)
}

func (k *seedKeeper) check(broker kgo.BrokerMetadata, err error) {
	isSeed := broker.NodeID < 0
	if err == nil || !isSeed {
		return
	}
	client := k.client.Load()
	if client == nil || client.Context().Err() != nil || k.searching.Swap(true) {
		return
	}
	go func() {
		defer k.searching.Store(false)
		if found := k.search(client.Context()); !slices.Equal(found, k.current) {
			k.current = found
			_ = client.UpdateSeedBrokers(found...) // the client has parsed them before
		}
	}()
}
