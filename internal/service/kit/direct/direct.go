// Package direct reads from a partition and appends to it with single requests to its leader. It is for clients that
// kgo's consumer and producer do not suit: the consumer does not tell where a partition ends, and the producer chooses
// batches and sequence numbers itself.
//
// It is separate from package kit so that users of eventstore do not compile kit's libraries for logins.
package direct

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Partition names a partition and its leader.
type Partition struct {
	Topic   string
	TopicID [16]byte // zero for a broker without topic ids
	Number  int32
	Leader  int32 // negative for none
}

// ErrNoPartition means that a broker has responded, but has left out the partition.
var ErrNoPartition = errors.New("the broker's response does not contain the partition")

// ask sends a request to the partition's leader, once.
func (p Partition) ask(ctx context.Context, client *kgo.Client, request kmsg.Request) (kmsg.Response, error) {
	if p.Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	return client.Broker(int(p.Leader)).Request(ctx, request)
}
