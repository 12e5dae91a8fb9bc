package admin

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/must"
)

// Dial connects to a broker.
type Dial func(ctx context.Context, network, host string) (net.Conn, error)

// Connect returns a new client for a cluster.
type Connect func(...kgo.Opt) (*kgo.Client, error)

// Clients returns a function that creates clients for the cluster that has a broker at address. The clients discover
// new topics within 50 ms. If dial is nil, they use plain TCP connections.
//
// By default, franz-go takes a connection that closes before its first response for wrong TLS or SASL settings, and fails
// the request and the buffered records. These clients have no such settings, so the broker has stopped, and they retry.
func Clients(address string, dial Dial) Connect {
	own := []kgo.Opt{kgo.SeedBrokers(address), kgo.MetadataMinAge(50 * time.Millisecond), kgo.AlwaysRetryEOF()}
	if dial != nil {
		own = append(own, kgo.Dialer(dial))
	}
	return func(options ...kgo.Opt) (*kgo.Client, error) { return kgo.NewClient(slices.Concat(own, options)...) }
}

// As returns a function that creates clients with the given client id.
func (connect Connect) As(id string) Connect {
	return func(options ...kgo.Opt) (*kgo.Client, error) {
		return connect(append([]kgo.Opt{kgo.ClientID(id)}, options...)...)
	}
}

// SetClusterConfig connects, sets a config for all brokers, and disconnects.
func (connect Connect) SetClusterConfig(ctx context.Context, key, value string) error {
	client, err := connect()
	if err != nil {
		return err
	}
	defer client.Close()
	return New(client, appendTimeout).AlterConfigs(ctx, AllBrokers, []ConfigChange{{key, &value}}, false)
}

// Appender writes records to a topic in the background.
type Appender struct{ client *kgo.Client }

const (
	// maxAppending limits the total size of buffered records, in bytes.
	maxAppending = 8 << 20
	// appendTimeout is the delivery timeout for a record.
	appendTimeout = 30 * time.Second
	// closeTimeout limits how long Close waits for buffered records to be written.
	closeTimeout = time.Second
)

// NewAppender returns an appender for a topic, which is created when the first record is written. The appender uses
// dial to connect to brokers.
func NewAppender(address, topic string, dial Dial) *Appender {
	client, err := Clients(address, dial)(kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.ClientID("gregor-appender"),
		kgo.MaxBufferedBytes(maxAppending), kgo.RecordDeliveryTimeout(appendTimeout))
	must.NoError(err, "create a client")
	return &Appender{client}
}

// Append writes a record without blocking. It calls failed if the write fails.
func (a *Appender) Append(value []byte, failed func(error)) {
	a.client.TryProduce(context.Background(), StampForTimeout(&kgo.Record{Value: value}), func(_ *kgo.Record, err error) {
		if err != nil {
			failed(err)
		}
	})
}

// Close stops the appender. It does nothing if a is nil.
func (a *Appender) Close() {
	if a == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	_ = a.client.Flush(ctx)
	a.client.Close()
}
