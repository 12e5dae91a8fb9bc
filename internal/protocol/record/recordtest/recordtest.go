// Package recordtest writes batches as careless producers do. It does not use package record, which it serves to test.
package recordtest

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Codecs names the codecs, in the order of their numbers.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

var compressors = []func([]byte) []byte{bytes.Clone, gzipped, xerial, plainLZ4, plainZstd}

// Draft is a batch that can still be changed.
type Draft struct {
	Header  kmsg.RecordBatch
	Records []kmsg.Record
	// Compress encodes the records.
	Compress func(payload []byte) []byte

	first   func(body []byte) []byte // replaces the first record, without its length; may be nil
	padding []byte                   // follows the batch
}

// New returns a correct batch with a record for each timestamp.
func New(codec int, timestamps ...int64) *Draft {
	count := int32(len(timestamps))
	d := &Draft{Compress: compressors[codec], Header: kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(codec), LastOffsetDelta: count - 1, NumRecords: count,
		FirstTimestamp: timestamps[0], MaxTimestamp: -1, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}}
	for i, ms := range timestamps {
		d.Header.MaxTimestamp = max(d.Header.MaxTimestamp, ms)
		d.Records = append(d.Records, kmsg.Record{TimestampDelta64: ms - timestamps[0], OffsetDelta: int32(i),
			Key: fmt.Append(nil, "key-", i), Value: fmt.Append(nil, "value-", i)})
	}
	return d
}

// Random returns a correct batch of at least three records, with unordered timestamps from the minute before now.
func Random(rng *rand.Rand, codec int, now int64) *Draft {
	timestamps := make([]int64, 3+rng.IntN(6))
	for i := range timestamps {
		timestamps[i] = now - rng.Int64N(60_000)
	}
	d := New(codec, timestamps...)
	for i := 1; i < len(d.Records); i++ {
		r := &d.Records[i]
		switch rng.IntN(8) {
		case 0:
			r.Value = nil
		case 1:
			r.Key = nil
		case 2:
			r.Headers = []kmsg.Header{{Key: "null"}, {Key: "trace", Value: JSON(rng, 20)}}
		case 3:
			r.Value = JSON(rng, 100_000) // several blocks
		default:
			r.Value = JSON(rng, rng.IntN(1000))
		}
	}
	return d
}

// JSON returns size bytes of events, which gzip compresses to about a quarter.
func JSON(rng *rand.Rand, size int) []byte {
	kinds := []string{"page_view", "click", "add_to_cart", "purchase", "search", "login"}
	countries := []string{"DE", "US", "BR", "IN", "JP", "FR", "NG"}
	var text []byte
	for len(text) <= size {
		text = fmt.Appendf(text, `{"id":"%016x","user":%d,"event":%q,"country":%q,"path":"/products/%d","cents":%d,"mobile":%t}`,
			rng.Uint64(), rng.IntN(1e6), kinds[rng.IntN(len(kinds))], countries[rng.IntN(len(countries))],
			rng.IntN(5000), rng.IntN(1e4), rng.IntN(2) == 0)
	}
	return text[:size]
}

// Bytes encodes the batch, with the right length and checksum.
func (d *Draft) Bytes() []byte {
	const lengthAt, lengthEnd, crcAt, crcEnd = 8, 12, 17, 21
	var payload []byte
	for i, r := range d.Records {
		body := r.AppendTo(nil)[1:] // without the length, which is still 0
		if i == 0 && d.first != nil {
			body = d.first(body)
		}
		payload = append(binary.AppendVarint(payload, int64(len(body))), body...)
	}
	header := d.Header
	header.Records = d.Compress(payload)
	b := header.AppendTo(nil)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-lengthEnd))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[crcEnd:], crc32.MakeTable(crc32.Castagnoli)))
	return append(b, d.padding...)
}

// written returns what a compressing writer makes of a payload.
func written[W io.WriteCloser](payload []byte, open func(io.Writer) W) []byte {
	var out bytes.Buffer
	w := open(&out)
	_, err := w.Write(payload)
	check(err)
	check(w.Close())
	return out.Bytes()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func gzipped(payload []byte) []byte { return written(payload, gzip.NewWriter) }

func xerial(payload []byte) []byte {
	out := []byte("\x82SNAPPY\x00\x00\x00\x00\x01\x00\x00\x00\x01")
	for len(payload) > 0 {
		size := min(len(payload), 32<<10)
		block := s2.EncodeSnappy(nil, payload[:size])
		out = append(binary.BigEndian.AppendUint32(out, uint32(len(block))), block...)
		payload = payload[size:]
	}
	return out
}

func plainLZ4(payload []byte) []byte { return lz4With(payload, lz4.ChecksumOption(false)) }

func lz4With(payload []byte, options ...lz4.Option) []byte {
	return written(payload, func(out io.Writer) *lz4.Writer {
		w := lz4.NewWriter(out)
		check(w.Apply(append([]lz4.Option{lz4.BlockSizeOption(lz4.Block64Kb)}, options...)...))
		return w
	})
}

var zstdEncoder, _ = zstd.NewWriter(nil, zstd.WithEncoderCRC(false))

func plainZstd(payload []byte) []byte { return zstdEncoder.EncodeAll(payload, nil) }
