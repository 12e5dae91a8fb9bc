package records

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

const (
	smallestFetch, firstFetch, largestFetch = 64 << 10, 1 << 20, 50 << 20
	largestPartitionFetch                   = 4 << 20
	// A fetch should take long enough to outweigh its round trip, and not so long that the output seems stuck.
	quickFetch, slowFetch = 1500 * time.Millisecond, 6 * time.Second
)

// fetchSize adapts the size of fetches to the line, because nothing of a response is printed before all has arrived.
// Brokers send at least one batch, whatever the size.
type fetchSize struct {
	bytes int32
	last  transfer.Stopwatch // since the last fetch
}

// newFetchSize starts small for a command that stops after count records. 0 stands for no such limit.
func newFetchSize(count int64) *fetchSize {
	if count > 0 {
		return &fetchSize{bytes: smallestFetch}
	}
	return &fetchSize{bytes: firstFetch}
}

func (f *fetchSize) options() []kgo.Opt {
	return []kgo.Opt{kgo.FetchMaxBytes(f.bytes), kgo.FetchMaxPartitionBytes(f.bytes)}
}

// adapt follows each poll that has returned records.
func (f *fetchSize) adapt(client *kgo.Client) {
	switch took := f.last.Moved(); {
	case took < quickFetch:
		f.bytes = min(f.bytes*2, largestFetch)
	case took > slowFetch:
		f.bytes = max(f.bytes/2, smallestFetch)
	}
	f.last = transfer.Start(client)
	client.UpdateFetchMaxBytes(f.bytes, min(f.bytes, largestPartitionFetch))
}
