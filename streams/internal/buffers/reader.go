package buffers

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/kit"
)

// A client limits a fetch by its bytes on the wire, and then decodes all of it. Compression and the overhead of small records can
// make that a hundred times as large. So a reader measures how much each topic expands, and asks for as many bytes as will fit.
// While it does not know, it asks for one byte, to which a broker answers with one batch.
//
// A topic can suddenly expand far more than before. The reader then refuses to decompress the rest of the fetch, and the client
// asks for it again. That costs a download and a pause, so it is only the last resort.

// Purpose says which part of the limit a reader uses.
type Purpose int

const (
	Input  Purpose = iota // the records of running tasks
	Stores                // changelogs and global tables
)

const (
	// expansionTime is how long a topic's expansion counts after its last batch.
	expansionTime = 10 * time.Second
	// assumedExpansion sizes the partitions of a first fetch. Brokers keep that size until they have answered for a partition.
	assumedExpansion = 16
	// fetchesPerPoll is how many fetches of a broker can be decoded between two polls: one during the first, and one in advance.
	fetchesPerPoll = 2
	// batchHeaderBytes is what kgo.FetchBatchMetrics leaves out.
	batchHeaderBytes = 61
)

// errLater looks like a poll that has timed out, which every caller repeats.
var errLater = fmt.Errorf("the buffers have no room for the rest of the fetch: %w", context.DeadlineExceeded)

// reader keeps the fetches of one client within a share.
type reader struct {
	share        *Share
	purpose      Purpose
	decompressor kgo.Decompressor

	// These are set before the reader is in Share.readers.
	client                      *kgo.Client
	maxBytes, maxPartitionBytes int32 // by the client's options

	mu      sync.Mutex
	brokers map[int32]bool // each has a fetch of its own
	topics  map[string]*expansion
	size    int64 // the limit for one fetch from each broker, after decoding
	decoded int64 // since the last poll began
	batches int   // likewise
}

// expansion compares the sizes of a topic's latest batches.
type expansion struct {
	wire, decoded int64
	seenAt        time.Time
	isComplete    bool // the next batch belongs to another poll
}

// NewReader returns a client whose fetches fit the share, which may be nil. It decompresses as the other client does.
func (s *Share) NewReader(purpose Purpose, like *kgo.Client, options ...kgo.Opt) (*kgo.Client, error) {
	if s == nil {
		return kit.NewClient(options...)
	}
	r := &reader{share: s, purpose: purpose, brokers: map[int32]bool{}, topics: map[string]*expansion{},
		decompressor: like.OptValue(kgo.WithDecompressor).(kgo.Decompressor)}
	client, err := kit.NewClient(append(slices.Clip(options), kgo.WithDecompressor(r), kgo.WithHooks(r))...)
	if err != nil {
		return nil, err
	}
	r.client = client
	r.maxBytes, r.maxPartitionBytes = client.OptValue(kgo.FetchMaxBytes).(int32), client.OptValue(kgo.FetchMaxPartitionBytes).(int32)
	s.mu.Lock()
	s.readers[r] = true
	s.mu.Unlock()
	r.resize(time.Now())
	return client, nil
}

// OnClientClosed implements kgo.HookClientClosed. It is also called for the clients with which kit.NewClient looks for a broker.
func (r *reader) OnClientClosed(client *kgo.Client) {
	r.share.mu.Lock()
	defer r.share.mu.Unlock()
	if r.share.readers[r] && r.client == client {
		delete(r.share.readers, r)
	}
}

// OnPollStart implements kgo.HookPollStart.
func (r *reader) OnPollStart(context.Context) {
	r.share.mu.Lock()
	isOpen := r.share.readers[r] // those other clients poll when they close
	r.share.mu.Unlock()
	if isOpen {
		r.resize(time.Now())
	}
}

// resize sets the size of the next fetches.
func (r *reader) resize(now time.Time) {
	size, partitionSize := r.share.fetchSizes(r.purpose, now)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.decoded > r.size/2 {
		r.share.NoteBacklog()
	}
	r.size, r.decoded, r.batches = size, 0, 0
	factor := r.highestExpansion(now)
	if factor == 0 {
		r.client.UpdateFetchMaxBytes(1, onWire(partitionSize, assumedExpansion, r.maxPartitionBytes))
		return
	}
	perBroker := size / int64(len(r.brokers))
	r.client.UpdateFetchMaxBytes(onWire(perBroker, factor, r.maxBytes), onWire(partitionSize, factor, r.maxPartitionBytes))
}

func onWire(size int64, expansion float64, most int32) int32 {
	return int32(max(min(float64(size)/expansion, float64(most)), 1))
}

// highestExpansion ends the measurements of a poll. It returns 0 if no topic has had a batch lately.
func (r *reader) highestExpansion(now time.Time) (highest float64) {
	for topic, e := range r.topics {
		if e.isComplete && now.Sub(e.seenAt) > expansionTime {
			delete(r.topics, topic)
			continue
		}
		if !e.isComplete {
			e.isComplete, e.seenAt = true, now
		}
		highest = max(highest, float64(e.decoded)/float64(e.wire))
	}
	return highest
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (r *reader) OnFetchBatchRead(broker kgo.BrokerMetadata, topic string, _ int32, batch kgo.FetchBatchMetrics) {
	if batch.NumRecords == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.topics[topic]
	if e == nil || e.isComplete {
		e = &expansion{}
		r.topics[topic] = e
	}
	decoded := int64(batch.UncompressedBytes + batch.NumRecords*RecordOverhead)
	e.wire += int64(batch.CompressedBytes + batchHeaderBytes)
	e.decoded += decoded
	r.decoded += decoded
	r.batches++
	r.brokers[broker.NodeID] = true
}

// Decompress implements kgo.Decompressor.
func (r *reader) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if r.isFull() {
		return nil, errLater
	}
	return r.decompressor.Decompress(src, codec)
}

// isFull is false for fetches of the expected size, and for those of one batch.
func (r *reader) isFull() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.decoded > (fetchesPerPoll+1)*r.size && r.batches >= fetchesPerPoll*len(r.brokers)
}

// fetchSizes returns the limits for a reader's fetches, and for one partition in them.
func (s *Share) fetchSizes(purpose Purpose, now time.Time) (size, partitionSize int64) {
	s.fit(now) // global tables are read before the first update
	if purpose == Input {
		return s.Limit().Fetch(), s.QueueLimit()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var readers int64
	for r := range s.readers {
		if r.purpose == Stores {
			readers++
		}
	}
	size = s.Limit().Restores() / fetchesPerPoll / max(readers, 1)
	return size, size
}

// fetched returns what the readers have fetched in advance.
func (s *Share) fetched() (size int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for r := range s.readers {
		size += Fetched(r.client)
	}
	return size
}
