package mirror

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Translating offsets
//
// A record rarely has the same offset on both clusters: the source may have removed older records, and transaction
// markers take up offsets too. So the task that copies records periodically writes an offset sync, which maps a
// record's offset on the source to its offset on the target. The task for consumer groups reads these syncs.
//
// A group's committed offset often has no sync of its own. The group's next record is then somewhere after the closest
// earlier sync. A consumer that starts on the target right after that sync rereads some records, but skips none.

// syncWriter writes offset syncs.
type syncWriter struct {
	client     *kgo.Client
	topic      string
	every      int64 // the maximum number of records between a partition's syncs
	partitions map[admin.TopicPartition]*synced

	mu     sync.Mutex
	failed error // the first error since the last call to err
}

// synced holds a partition's most recently written offset sync, and the sync for its latest record.
type synced struct{ written, latest offsetSync }

func newSyncWriter(client *kgo.Client, topic string, every int64) *syncWriter {
	return &syncWriter{client: client, topic: topic, every: every, partitions: map[admin.TopicPartition]*synced{}}
}

// add tells the writer where a source record ended up on the target.
func (w *syncWriter) add(p admin.TopicPartition, s offsetSync) {
	known := w.partitions[p]
	if known == nil {
		known = &synced{written: offsetSync{-1, math.MinInt64}}
		w.partitions[p] = known
	}
	if last := known.written; s.source < last.source || s.target < last.target || s.target >= last.target+w.every {
		w.write(p, s, known)
	}
	known.latest = s
}

// flush writes a sync for the last record of each partition, so that a group that has read all records does not reread
// any of them. It reports whether all of the syncs could be written.
func (w *syncWriter) flush() bool {
	complete := true
	for p, known := range w.partitions {
		complete = (known.latest == known.written || w.write(p, known.latest, known)) && complete
	}
	return complete
}

// maxUnwritten is how many syncs can be buffered or in flight. The Kafka client rejects records once 50,000 are
// buffered.
const maxUnwritten = 10_000

// write writes a sync, and reports whether it has done so. It writes nothing while too many syncs are waiting. A later
// call then writes a newer sync instead.
func (w *syncWriter) write(p admin.TopicPartition, s offsetSync, known *synced) bool {
	if w.client.BufferedProduceRecords() >= maxUnwritten {
		return false
	}
	known.written = s
	key, value := encodeSync(p, s)
	w.client.TryProduce(context.Background(), &kgo.Record{Topic: w.topic, Key: key, Value: value}, func(_ *kgo.Record, err error) {
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.failed == nil {
			w.failed = err
		}
	})
	return true
}

// err returns the first error since the last call.
func (w *syncWriter) err() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.failed
	w.failed = nil
	if err != nil {
		return fmt.Errorf("write to topic %s: %w", w.topic, admin.Explain(err, ""))
	}
	return nil
}

// close writes the latest syncs, and closes the client. It gives up after closeTimeout.
func (w *syncWriter) close() {
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	for complete := false; !complete && ctx.Err() == nil; {
		complete = w.flush()
		_ = w.client.Flush(ctx)
	}
	w.client.Close()
}

// maxSyncs is the maximum number of offset syncs that a syncReader keeps for a partition.
const maxSyncs = 256

// syncReader reads offset syncs.
type syncReader struct {
	*admin.Reader
	logger     *slog.Logger
	mu         sync.Mutex
	partitions map[admin.TopicPartition][]offsetSync // sorted by their offsets
}

func newSyncReader(connect kit.Connect, topic string, logger *slog.Logger) (*syncReader, error) {
	r := &syncReader{logger: logger, partitions: map[admin.TopicPartition][]offsetSync{}}
	var err error
	if r.Reader, err = admin.NewReader(connect, r.apply); err != nil {
		return nil, err
	}
	r.Follow(topic)
	return r, nil
}

func (r *syncReader) run(ctx context.Context) {
	r.Run(ctx, func(err error) { r.logger.Warn("cannot read offset syncs", "error", err) })
}

func (r *syncReader) apply(records []*kgo.Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, one := range records {
		p, s, err := decodeSync(one.Key, one.Value)
		if err != nil {
			r.logger.Warn("ignoring an invalid offset sync", "topic", one.Topic, "offset", one.Offset, "error", err)
			continue
		}
		r.partitions[p] = addSync(r.partitions[p], s)
	}
}

// addSync adds the latest sync of a partition to a list. If the list is full, it drops the sync that matters least: the
// one whose neighbors are closest together relative to its distance from the latest sync. Older syncs are therefore
// further apart, and a group that lags further behind rereads more records. Even so, the number of records that it
// rereads is only a few percent of its lag.
func addSync(list []offsetSync, s offsetSync) []offsetSync {
	// If an offset has gone backward, one of the topics was recreated, or some records were written twice.
	for len(list) > 0 && (list[len(list)-1].source >= s.source || list[len(list)-1].target >= s.target) {
		list = list[:len(list)-1]
	}
	if list = append(list, s); len(list) <= maxSyncs {
		return list
	}
	drop, least := 0, math.Inf(1)
	for i := 1; i < len(list)-1; i++ {
		if gap := float64(list[i+1].source-list[i-1].source) / float64(s.source-list[i].source); gap < least {
			drop, least = i, gap
		}
	}
	return slices.Delete(list, drop, drop+1)
}

// translate converts a consumer's offset on the source to an offset on the target. A consumer that continues from the
// returned offset skips no records. It returns false if there is no sync at or before the offset.
func (r *syncReader) translate(p admin.TopicPartition, offset int64) (int64, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := r.partitions[p]
	i, exact := slices.BinarySearchFunc(list, offset, func(s offsetSync, offset int64) int { return cmp.Compare(s.source, offset) })
	switch {
	case exact:
		return list[i].target, true
	case i == 0:
		return 0, false
	}
	return list[i-1].target + 1, true
}

// closeTimeout limits how long a stopping task waits for brokers.
const closeTimeout = 5 * time.Second
