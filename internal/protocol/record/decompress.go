package record

// A codec's format allows more than Kafka's consumers can read. Java refuses linked lz4 blocks, Go refuses padding after
// a gzip stream, and librdkafka reads only one of several streams. So it is not enough that this package can decompress
// a batch. Each decoder accepts whatever has only one meaning, and also reports whether the input was irregular, which
// is anything but the plain form that every client reads. Validate compresses an irregular batch again.
//
// A batch is usually decompressed whole, into a pooled buffer for which the gate has granted memory. If it is too large
// for that, callers that only look at its records can take it in parts.

import (
	"bytes"
	"errors"
	"io"
	"math/bits"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/gregorhq/gregor/internal/base/memory"
)

// ErrTooLarge means that a batch would exceed the limit when decompressed.
var ErrTooLarge = errors.New("record: batch exceeds the limit when decompressed")

// Decompression limits the memory used to decompress batches.
type Decompression struct {
	// MaxBytes is the limit for one batch.
	MaxBytes int
	// Gate limits the total for all batches that are being decompressed at once. nil means no limit.
	Gate *memory.Gate

	encoder int64 // memory for compressing the records again, which the gate grants along
}

// maxDecompressed is the maximum size of a batch after decompression, regardless of its topic's configs.
const maxDecompressed = 1 << 30

// DecompressionFor returns the limits for a topic that allows batches of maxBytes. The limits are large enough for real
// data, but stop decompression bombs.
func DecompressionFor(maxBytes int, gate *memory.Gate) Decompression {
	limit := min(max(int64(maxBytes)*16, 64<<20), maxDecompressed)
	if gate != nil {
		limit = min(limit, gate.Max())
	}
	return Decompression{MaxBytes: int(limit), Gate: gate}
}

const (
	// A batch's decompressed size is not known in advance. The first attempt allows expectedRatio times the compressed
	// size, and at least minExpected. Each further attempt multiplies the limit by expectedGrowth.
	expectedRatio  = 32
	minExpected    = 1 << 20
	expectedGrowth = 8
	// The first attempt settles for as little as usualRatio, if it then need not queue with the gate's large requests.
	usualRatio = 4
	// A batch reserves at least recordWeight bytes from the gate for each record. Batches of tiny records need little
	// memory but a lot of CPU time. Without this minimum, the gate would admit enough of them to occupy all cores.
	recordWeight = 256
)

// decoder holds the uncompressed records of a batch.
type decoder struct {
	out       []byte
	limit     int // for len(out)
	irregular bool
	// drain, if it is not nil, is called when out is full. It returns the end of the part, which it cannot use yet.
	drain func(part []byte) (rest []byte, err error)

	source     bytes.Reader  // for the libraries that take an io.Reader
	zstdStream *zstd.Decoder // not pooled, because it holds a window
	pool       *sync.Pool
	grant      memory.Grant
}

// decoders has a pool for each power of two of the limit. With a single pool, small batches would keep large buffers in use,
// which the gate does not know of.
var decoders [bits.UintSize]sync.Pool

// acquire waits until the gate grants held bytes, and returns an empty decoder. The caller must release it.
func (d Decompression) acquire(limit int, held int64) *decoder {
	grant := d.Gate.Acquire(held + d.encoder)
	pool := &decoders[bits.Len(uint(limit))]
	z, ok := pool.Get().(*decoder)
	if !ok {
		z = new(decoder)
	}
	z.limit, z.pool, z.grant = limit, pool, grant
	return z
}

// release gives up the decoder and its output. A nil decoder stands for an uncompressed batch.
func (z *decoder) release() {
	if z == nil {
		return
	}
	pool, grant := z.pool, z.grant
	*z = decoder{out: z.out[:0]}
	pool.Put(z)
	grant.Release()
}

// firstLimit returns the limit for the first attempt to decompress size bytes.
func (d Decompression) firstLimit(size int) int {
	limit := min(d.MaxBytes, max(expectedRatio*size, minExpected))
	if d.Gate != nil && int64(usualRatio*size) <= d.Gate.Small() {
		return min(limit, int(d.Gate.Small()))
	}
	return limit
}

// whole decompresses all records of a batch. The caller must release the result.
func (d Decompression) whole(b Batch) (*decoder, error) {
	weight := min(int64(b.Count())*recordWeight, int64(d.MaxBytes))
	limit := d.firstLimit(len(b))
	for {
		z := d.acquire(limit, max(int64(limit), weight))
		err := z.decode(b.Codec(), b[HeaderSize:])
		if err == nil {
			return z, nil
		}
		z.release()
		if err != ErrTooLarge || limit == d.MaxBytes {
			return nil, err
		}
		limit = min(d.MaxBytes, expectedGrowth*limit)
	}
}

// maxParts times Decompression.MaxBytes limits a batch that is read in parts, and so the CPU time that it takes.
const maxParts = 16

// readingParts is held while a batch is read in parts. That can take seconds, so all such batches share one core.
var readingParts sync.Mutex

// inParts passes the uncompressed records of a batch to visit, at most d.MaxBytes at a time. Each part ends with a
// record, unless the batch is malformed. inParts returns the first error from visit.
func (d Decompression) inParts(b Batch, visit func(part []byte) error) (irregular bool, err error) {
	readingParts.Lock()
	defer readingParts.Unlock()
	z := d.acquire(d.MaxBytes, int64(d.MaxBytes))
	defer z.release()
	allowed := maxParts * int64(d.MaxBytes)
	z.drain = func(part []byte) ([]byte, error) {
		if int64(len(part)) > allowed {
			return nil, ErrTooLarge
		}
		end := wholeRecords(part)
		allowed -= int64(end)
		return part[end:], visit(part[:end])
	}
	if err := z.decode(b.Codec(), b[HeaderSize:]); err != nil {
		return false, err
	}
	if int64(len(z.out)) > allowed {
		return false, ErrTooLarge
	}
	return z.irregular, visit(z.out)
}

// wholeRecords returns the size of the complete records at the start of p.
func wholeRecords(p []byte) (size int) {
	for {
		length, at := varint(p, size)
		if at < 0 || length < minBody || length > int64(len(p)-at) {
			return size
		}
		size = at + int(length)
	}
}

// Decompress returns the decompressed src, or ErrTooLarge if the result exceeds limit bytes.
func Decompress(codec Codec, src []byte, limit int) ([]byte, error) {
	return decompress(codec, nil, src, limit)
}

// decompress appends the decompressed src to dst.
func decompress(codec Codec, dst, src []byte, limit int) ([]byte, error) {
	z := decoder{out: dst, limit: limit}
	err := z.decode(codec, src)
	return z.out, err
}

func (z *decoder) decode(codec Codec, src []byte) error {
	switch codec {
	case Gzip:
		return z.decodeGzip(src)
	case Snappy:
		return z.decodeSnappy(src)
	case LZ4:
		return z.decodeLZ4(src)
	case Zstd:
		return z.decodeZstd(src)
	}
	return ErrCorrupt
}

// makeRoom returns nil once the limit allows n more bytes of output.
func (z *decoder) makeRoom(n int) error {
	if n > z.limit-len(z.out) && z.drain != nil {
		rest, err := z.drain(z.out)
		if err != nil {
			return err
		}
		z.out = append(z.out[:0], rest...)
	}
	if n > z.limit-len(z.out) {
		return ErrTooLarge
	}
	return nil
}

// extend adds n bytes to the output, and returns them for the caller to fill.
func (z *decoder) extend(n int) ([]byte, error) {
	if err := z.makeRoom(n); err != nil {
		return nil, err
	}
	start := len(z.out)
	z.reserve(n)
	z.out = z.out[:start+n]
	return z.out[start:], nil
}

// reserve is like grow for the output, but does not double the buffer beyond the limit.
func (z *decoder) reserve(n int) {
	if cap(z.out)-len(z.out) < n {
		size := max(len(z.out)+n, min(2*cap(z.out), z.limit+zstdSlack))
		z.out = append(make([]byte, 0, size), z.out...)
	}
}

// readSize is the least that readFrom asks for at a time.
const readSize = 4 << 10

// readFrom appends the content of r to the output. It also passes that content to seen, which may be nil.
func (z *decoder) readFrom(r io.Reader, seen func([]byte)) error {
	for {
		start := len(z.out)
		z.reserve(readSize)
		n, readErr := r.Read(z.out[start:min(cap(z.out), z.limit+readSize)])
		z.out = z.out[:start+n]
		if seen != nil {
			seen(z.out[start:])
		}
		if err := z.makeRoom(0); err != nil {
			return err
		}
		if readErr == io.EOF {
			return nil
		}
		if readErr != nil {
			return ErrCorrupt
		}
	}
}

// grow makes space to append n more bytes to dst.
func grow(dst []byte, n int) []byte {
	if cap(dst)-len(dst) >= n {
		return dst
	}
	grown := make([]byte, len(dst), max(len(dst)+n, 2*cap(dst)))
	copy(grown, dst)
	return grown
}
