package kit

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/must"
)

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
		kgo.ClientID(OwnClients+"appender"),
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
