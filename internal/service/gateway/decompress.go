package gateway

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// decompressor limits how much memory a stream uses for decompressed batches. Without this limit, the Kafka client
// would decompress all batches of a fetch at once, and a batch of a few bytes can expand to megabytes.
type decompressor struct{ used atomic.Int64 }

// errLater makes the Kafka client fetch a batch again later. It wraps context.DeadlineExceeded, so that
// browse.FetchError treats it as a timeout and ignores it.
var errLater = fmt.Errorf("the stream has to send other records first: %w", context.DeadlineExceeded)

// Decompress implements kgo.Decompressor. It accepts batches until they total maxBatch bytes.
func (d *decompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec == kgo.CodecNone {
		return src, nil
	}
	if d.used.Load() >= maxBatch {
		return nil, errLater
	}
	out, err := record.Decompress(record.Codec(codec), src, maxBatch)
	if errors.Is(err, record.ErrTooLarge) {
		return nil, kgo.ErrMaxDecompress
	}
	d.used.Add(int64(len(out)))
	return out, err
}

// sent resets the count of decompressed bytes. The stream calls it once it no longer needs the earlier batches.
func (d *decompressor) sent() { d.used.Store(0) }
