package direct

// The simple way to read a partition is to look up its end, and to consume until the record before that offset arrives.
// That record may never come: compaction may have removed it, and the offset may belong to a transaction's marker or to
// an aborted record. So a Reader advances by batches, and takes an answer without batches for the end.
//
// A leader that still waits for the bucket sends the same empty answer. Below the high watermark, the Reader therefore
// asks where the local log starts (KIP-405).

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/service/kit/transfer"
)

const (
	// bucketWaitMs is how long a leader holds a fetch that waits for the bucket.
	bucketWaitMs = 500
	retryPause   = 100 * time.Millisecond

	// These timestamps make ListOffsets return the start of the whole log, and of its local part.
	earliest, earliestLocal = -2, -4
)

// Isolation says how a Reader treats transactions.
type Isolation int

const (
	// Uncommitted reads all records, up to the high watermark.
	Uncommitted Isolation = iota
	// Committed knows which records are aborted, and ends at the first open transaction.
	Committed
	// PastOpen is like Committed, but goes on like Uncommitted behind the start of a transaction while that is open.
	PastOpen
)

// ErrInBucket means that the leader has not got the records from the bucket in time.
var ErrInBucket = errors.New("in the bucket, which is slow or down")

// Reader reads one partition forwards, and holds one response at a time. It is not safe for concurrent use.
type Reader struct {
	Client    *kgo.Client
	Partition Partition
	Isolation Isolation
	MaxBytes  int32 // of a response; its first batch may be larger
	// Timeout limits each fetch, with its retries and its wait for the bucket, but without its transfer. If it is 0,
	// only the context limits a fetch, and the reader does not wait for the bucket.
	Timeout time.Duration
	// Relocate finds the partition again after a temporary failure. Its error ends the fetch. If it is nil, the reader
	// does not retry.
	Relocate func(context.Context) (Partition, error)
	// Explain adds details to the error of a fetch. It may be nil.
	Explain func(context.Context, error) error

	// behindOpen is set while PastOpen reads behind the transaction that starts at the offset openAt.
	behindOpen bool
	openAt     int64
}

// ReadToEnd calls visit for each record from an offset on, or from the start of the log if that is later. It returns the
// offset at which to read on, even with an error.
func (r *Reader) ReadToEnd(ctx context.Context, offset int64, visit func(*kgo.Record)) (int64, error) {
	for {
		fetched, err := r.fetchRetained(ctx, offset)
		if err != nil {
			return offset, err
		}
		offset = fetched.want.Offset
		records, next, err := fetched.Records()
		if err != nil || next <= offset {
			return offset, err
		}
		for _, record := range records {
			visit(record)
		}
		offset = next
		if offset >= fetched.HighWatermark {
			return offset, nil
		}
	}
}

// SkipEmpty returns the offset of the first record in the range [from, to). If it finds none, it returns the offset up to
// which there is none, even with an error. That may lie beyond the range.
func (r *Reader) SkipEmpty(ctx context.Context, from, to int64) (int64, error) {
	for from < to {
		fetched, err := r.fetchRetained(ctx, from)
		from = fetched.want.Offset
		if err != nil {
			return from, err
		}
		if len(fetched.RecordBatches) == 0 {
			return max(from, fetched.end()), nil
		}
		records, next, err := fetched.Records()
		if err != nil || next <= from {
			return from, err
		}
		if len(records) > 0 {
			return records[0].Offset, nil
		}
		from = next
	}
	return from, nil
}

// fetchRetained is like Fetch, but never sets Again, and skips the offsets before the start of the log. The result has
// the offset that it has reached, even with an error.
func (r *Reader) fetchRetained(ctx context.Context, offset int64) (Fetched, error) {
	for {
		fetched, err := r.Fetch(ctx, offset)
		if fetched.Again {
			continue
		}
		fetched.want.Offset = offset
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			return fetched, err
		}
		start, listErr := r.listOffset(ctx, earliest)
		if listErr != nil {
			return fetched, listErr
		}
		if start <= offset { // the offset is beyond the end
			return fetched, err
		}
		offset = start
	}
}

// Fetch returns some batches from an offset on. An answer with neither batches nor Again means that there is nothing
// more to read. The error matches kerr.OffsetOutOfRange if the offset is outside the log.
func (r *Reader) Fetch(ctx context.Context, offset int64) (Fetched, error) {
	if r.Isolation != PastOpen {
		return r.fetchWithRetries(ctx, offset, r.Isolation == Committed)
	}
	// Only a read_committed fetch lists aborted transactions, but such a fetch stops at the first open transaction.
	fetched, err := r.fetchWithRetries(ctx, offset, !r.behindOpen)
	if err != nil {
		return fetched, err
	}
	stable := fetched.LastStableOffset
	stopsAtOpen := !r.behindOpen && len(fetched.RecordBatches) == 0 && stable < fetched.HighWatermark
	openHasEnded := r.behindOpen && stable > max(r.openAt, offset) // perhaps with an abort
	if stopsAtOpen || openHasEnded {
		r.behindOpen, r.openAt = stopsAtOpen, stable
		fetched.Again = true
	}
	return fetched, nil
}

func (r *Reader) fetchWithRetries(ctx context.Context, offset int64, committed bool) (Fetched, error) {
	if r.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = transfer.WithTimeout(ctx, r.Client, r.Timeout)
		defer cancel()
	}
	for {
		fetched, err := r.fetchFromAnyTier(ctx, offset, committed)
		if err == nil {
			return fetched, nil
		}
		if r.Explain != nil {
			err = r.Explain(ctx, err)
		}
		code, refused := errors.AsType[*kerr.Error](err)
		if r.Relocate == nil || refused && !code.Retriable {
			return Fetched{}, err
		}
		select {
		case <-ctx.Done():
			return Fetched{}, err
		case <-time.After(retryPause):
		}
		found, err := r.Relocate(ctx)
		if err != nil {
			return Fetched{}, err
		}
		r.Partition = found
	}
}

// fetchFromAnyTier repeats a fetch while the leader waits for the bucket.
func (r *Reader) fetchFromAnyTier(ctx context.Context, offset int64, committed bool) (Fetched, error) {
	f := fetch{wants: []Want{{Partition: r.Partition, Offset: offset, MaxBytes: r.MaxBytes}}, maxBytes: r.MaxBytes, committed: committed}
	fetched, err := r.fetchOnce(ctx, f)
	f.waitMs = bucketWaitMs
	for r.Timeout > 0 && errors.Is(err, ErrInBucket) {
		inBucket := err
		fetched, err = r.fetchOnce(ctx, f)
		if errors.Is(err, context.DeadlineExceeded) {
			return Fetched{}, inBucket
		}
	}
	return fetched, err
}

func (r *Reader) fetchOnce(ctx context.Context, f fetch) (Fetched, error) {
	answers, err := f.send(ctx, r.Client)
	if err != nil {
		return Fetched{}, err
	}
	fetched, offset := answers[0], f.wants[0].Offset
	if err := kerr.ErrorForCode(fetched.ErrorCode); err != nil {
		return Fetched{}, err
	}
	if len(fetched.RecordBatches) > 0 || offset >= fetched.HighWatermark {
		return fetched, nil
	}
	localStart, err := r.listOffset(ctx, earliestLocal)
	if err == nil && offset < localStart {
		err = fmt.Errorf("offset %d is %w", offset, ErrInBucket)
	}
	return fetched, err
}

// listOffset asks the leader for an offset. A broker without tiered storage has earliestLocal at 0.
func (r *Reader) listOffset(ctx context.Context, timestamp int64) (int64, error) {
	const tieredVersion = 8
	want := kmsg.NewListOffsetsRequestTopicPartition()
	want.Partition, want.Timestamp = r.Partition.Number, timestamp
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.Partition.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{want}}}
	raw, err := r.Partition.ask(ctx, r.Client, request)
	if err != nil {
		return 0, err
	}
	response := raw.(*kmsg.ListOffsetsResponse)
	if timestamp == earliestLocal && response.Version < tieredVersion {
		return 0, nil
	}
	if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
		return 0, ErrNoPartition
	}
	answer := response.Topics[0].Partitions[0]
	return answer.Offset, kerr.ErrorForCode(answer.ErrorCode)
}
