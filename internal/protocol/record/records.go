package record

import (
	"encoding/binary"
)

// The encoding of a record. All integers except the attributes are zig-zag varints:
//
//	length          bytes after this field
//	attributes      int8, unused
//	timestampDelta  relative to the batch's baseTimestamp
//	offsetDelta     relative to the batch's baseOffset
//	keyLength       -1 for null
//	key
//	valueLength     -1 for null
//	value
//	headerCount
//	headers         keyLength key valueLength value; a header's key is never null

// Record is one record of a batch. Its slices alias the batch, or a buffer that is valid only until the callback of
// Batch.Records returns.
type Record struct {
	Offset    int64
	Timestamp int64 // Unix milliseconds, or NoTimestamp
	Key       []byte
	Value     []byte // for Key and Value, nil means null, which differs from empty

	headers     []byte // encoded; known to be well formed
	headerCount int
}

// Header is a record header. A nil Value means null.
type Header struct {
	Key   string
	Value []byte
}

// HeaderCount returns the number of headers.
func (r Record) HeaderCount() int { return r.headerCount }

// EncodedHeaders returns the headers as they are in the batch.
func (r Record) EncodedHeaders() []byte { return r.headers }

// Headers decodes the record's headers. It returns nil if there are none.
func (r Record) Headers() []Header {
	if r.headerCount == 0 {
		return nil
	}
	headers := make([]Header, 0, r.headerCount)
	at := 0
	for range r.headerCount {
		var key, value []byte
		key, at = nullable(r.headers, at)
		value, at = nullable(r.headers, at)
		headers = append(headers, Header{Key: string(key), Value: value})
	}
	return headers
}

// Header returns the value of the first header with a key. Unlike Headers, it does not allocate.
func (r Record) Header(key string) (value []byte, found bool) {
	at := 0
	for range r.headerCount {
		var own []byte
		own, at = nullable(r.headers, at)
		if value, at = nullable(r.headers, at); string(own) == key {
			return value, true
		}
	}
	return nil, false
}

// Records calls visit for each record of the batch. If the batch is compressed, a record is valid only until visit
// returns. Records returns the first error from visit. If the batch cannot be read, it returns ErrCorrupt or
// ErrTooLarge.
func (b Batch) Records(d Decompression, visit func(Record) error) error {
	payload, z, err := b.payload(d)
	if err != nil {
		return err
	}
	defer z.release()
	left, err := b.visitRecords(payload, b.Count(), visit)
	if err == nil && left > 0 {
		return ErrCorrupt
	}
	return err
}

// Scan is like Records, for callers that keep none of the records. It also reads a batch that exceeds d.MaxBytes.
func (b Batch) Scan(d Decompression, visit func(Record) error) error {
	if err := b.Records(d, visit); err != ErrTooLarge {
		return err
	}
	left := b.Count()
	_, err := d.inParts(b, func(part []byte) (err error) {
		left, err = b.visitRecords(part, left, visit)
		return err
	})
	if err == nil && left > 0 {
		return ErrCorrupt
	}
	return err
}

// visitRecords calls visit for up to count records in a part of the batch's payload, and returns how many are left.
func (b Batch) visitRecords(part []byte, count int32, visit func(Record) error) (left int32, err error) {
	// If compaction has set a delete horizon, the base timestamp field holds that horizon. The timestamp deltas are
	// then relative to the horizon.
	base, baseTime, appendTime := b.BaseOffset(), b.BaseTimestamp(), b.LogAppendTime()
	var f fields
	for left = count; left > 0 && len(part) > 0; left-- {
		rest, ok := f.parse(part)
		if !ok {
			return left, ErrCorrupt
		}
		part = rest
		r := f.record(base+int64(f.offsetDelta), baseTime)
		if appendTime {
			r.Timestamp = b.MaxTimestamp()
		}
		if err := visit(r); err != nil {
			return left, err
		}
	}
	return left, nil
}

// MayMisstateTime reports whether the largest timestamp in the header of a stored batch can be wrong. Logs of format 3
// and earlier hold compressed batches as their producers sent them.
func (b Batch) MayMisstateTime() bool {
	return b.Codec() != Uncompressed && b.Count() > 0 && !b.LogAppendTime()
}

// LargestTime returns the largest timestamp of a stored batch's records, or fallback if they have none or cannot be
// read. It needs only the header unless MayMisstateTime is true.
func (b Batch) LargestTime(d Decompression, fallback int64) int64 {
	largest := b.MaxTimestamp()
	if b.MayMisstateTime() {
		largest = NoTimestamp
		err := b.Scan(d, func(r Record) error {
			largest = max(largest, r.Timestamp)
			return nil
		})
		if err != nil {
			return fallback
		}
	}
	if largest < 0 && b.Count() > 0 {
		return fallback
	}
	return largest
}

// payload returns the batch's uncompressed records. They must not be used after z is released.
func (b Batch) payload(d Decompression) (payload []byte, z *decoder, err error) {
	if len(b) < HeaderSize || b.Count() < 0 {
		return nil, nil, ErrCorrupt
	}
	if b.Codec() == Uncompressed || len(b) == HeaderSize && b.Count() == 0 {
		return b[HeaderSize:], nil, nil
	}
	if z, err = d.whole(b); err != nil {
		return nil, nil, err
	}
	return z.out, z, nil
}

// fields is a decoded record. It is reused from record to record to avoid allocations.
type fields struct {
	timeDelta   int64
	offsetDelta int32
	key, value  []byte
	headers     []byte
	headerCount int
}

// record returns the parsed record with the given offset. baseTime is the batch's base timestamp.
func (f *fields) record(offset, baseTime int64) Record {
	return Record{Offset: offset, Timestamp: baseTime + f.timeDelta, Key: f.key, Value: f.value,
		headers: f.headers, headerCount: f.headerCount}
}

// parse decodes the record at the start of p and returns the bytes after it. ok is false if the record is malformed.
// This is the broker's innermost loop, so it advances an index instead of slicing.
func (f *fields) parse(p []byte) (rest []byte, ok bool) {
	length, at := varint(p, 0)
	if at < 0 || length < minBody || length > int64(len(p)-at) {
		return nil, false
	}
	end := at + int(length)
	body := p[:end]
	timeAt := at + 1 // after the attributes, which are unused
	if f.timeDelta, at = varint(body, timeAt); at < 0 {
		if f.timeDelta, at = varlong(body, timeAt); at < 0 {
			return nil, false
		}
	}
	delta, at := varint(body, at)
	if at < 0 || delta != int64(int32(delta)) {
		return nil, false
	}
	f.offsetDelta = int32(delta)
	if f.key, at = nullable(body, at); at < 0 {
		return nil, false
	}
	if f.value, at = nullable(body, at); at < 0 {
		return nil, false
	}
	count, at := varint(body, at)
	if at < 0 || count < 0 || count > int64(end-at)/2 {
		return nil, false
	}
	f.headers, f.headerCount = body[at:], int(count)
	return p[end:], count == 0 && at == end || wellFormedHeaders(f.headers, f.headerCount)
}

// minBody is the minimum size of a record, excluding its length prefix: one byte each for the attributes, two deltas,
// two lengths and the header count.
const minBody = 6

// parseShort is a fast path for the common case: a record without headers in which every integer takes one or two
// bytes. Most of the cost of validating an uncompressed batch is here, so varint decoding is inlined five times. ok is
// false for all other records, valid or not. f.key only indicates whether there is a key: it is nil if the key is null,
// and otherwise emptyKey. parseShort sets neither f.value nor the headers.
func (f *fields) parseShort(p []byte) (rest []byte, ok bool) {
	if len(p) < minShortRecord {
		return nil, false
	}
	length, at := uint(p[0]), uint(1)
	if length >= 0x80 {
		length, at = length&0x7f|uint(p[1])<<7, 2
	}
	end := at + length>>1
	if length&1 != 0 || length > 0x3fff || end > uint(len(p)) || end < at+minBody {
		return nil, false
	}
	at++ // unused attributes
	delta := uint(p[at])
	if at++; delta >= 0x80 {
		delta = delta&0x7f | uint(p[at])<<7
		at++
	}
	offset := uint(p[at])
	if at++; offset >= 0x80 {
		offset = offset&0x7f | uint(p[at])<<7
		at++
	}
	key := uint(p[at])
	if at++; key >= 0x80 {
		key = key&0x7f | uint(p[at])<<7
		at++
	}
	f.key = nil
	if key != 1 { // 1 encodes -1, which is null
		f.key = emptyKey
		at += key >> 1
	}
	if (delta|offset|key) > 0x3fff || key&1 != 0 && key != 1 || at+2 > uint(len(p)) {
		return nil, false
	}
	value := uint(p[at])
	if at++; value >= 0x80 {
		value = value&0x7f | uint(p[at])<<7
		at++
	}
	if value != 1 {
		at += value >> 1
	}
	if value > 0x3fff || value&1 != 0 && value != 1 || at+1 != end || p[at] != 0 {
		return nil, false // headers, or inconsistent lengths
	}
	f.timeDelta, f.offsetDelta = zigzag(uint64(delta)), int32(zigzag(uint64(offset)))
	return p[end:], true
}

// minShortRecord is the shortest input that parseShort accepts. The fields before the key always fit in this many
// bytes, so parseShort can read them without checking the length of the input.
const minShortRecord = 16

// emptyKey stands for a key that is not null.
var emptyKey = []byte{}

// wellFormedHeaders reports whether p consists of exactly count headers.
func wellFormedHeaders(p []byte, count int) bool {
	at := 0
	for i := range 2 * count {
		var length int64
		length, at = varint(p, at)
		if at < 0 || length > int64(len(p)-at) || length < 0 && (length < -1 || i&1 == 0) { // a header key is never null
			return false
		}
		at += max(int(length), 0)
	}
	return at == len(p)
}

// nullable reads a length and that many bytes. Length -1 means null. next is negative if the input is malformed.
func nullable(p []byte, at int) (value []byte, next int) {
	length, at := varint(p, at)
	switch {
	case at < 0 || length < -1 || length > int64(len(p)-at):
		return nil, -1
	case length == -1:
		return nil, at
	}
	end := at + int(length)
	return p[at:end:end], end
}

// varint reads a zig-zag varint at a position, and returns the position after it, which is negative if the input is
// malformed. Most integers in a record take one or two bytes.
func varint(p []byte, at int) (v int64, next int) {
	if at < len(p) && p[at] < 0x80 {
		return zigzag(uint64(p[at])), at + 1
	}
	if at+1 < len(p) && p[at+1] < 0x80 {
		return zigzag(uint64(p[at]&0x7f) | uint64(p[at+1])<<7), at + 2
	}
	v, next = varlong(p, at)
	if next-at > binary.MaxVarintLen32 { // Java reads no more of a 32-bit integer
		return 0, -1
	}
	return v, next
}

// varlong is like varint, for a 64-bit integer.
func varlong(p []byte, at int) (v int64, next int) {
	v, n := binary.Varint(p[min(at, len(p)):])
	if n <= 0 {
		return 0, -1
	}
	return v, at + n
}

func zigzag(u uint64) int64 { return int64(u>>1) ^ -int64(u&1) }

// appendRecord encodes a record.
func appendRecord(p []byte, timeDelta int64, offsetDelta int32, key, value []byte, headers []Header) []byte {
	length := 1 + varintSize(timeDelta) + varintSize(int64(offsetDelta)) + nullableSize(key) + nullableSize(value) +
		varintSize(int64(len(headers)))
	for _, h := range headers {
		length += varintSize(int64(len(h.Key))) + len(h.Key) + nullableSize(h.Value)
	}
	p = binary.AppendVarint(p, int64(length))
	p = append(p, 0)
	p = binary.AppendVarint(p, timeDelta)
	p = binary.AppendVarint(p, int64(offsetDelta))
	p = appendNullable(p, key)
	p = appendNullable(p, value)
	p = binary.AppendVarint(p, int64(len(headers)))
	for _, h := range headers {
		p = binary.AppendVarint(p, int64(len(h.Key)))
		p = append(p, h.Key...)
		p = appendNullable(p, h.Value)
	}
	return p
}

// appendCopy is like appendRecord, but takes the key, the value and the encoded headers from r.
func appendCopy(p []byte, timeDelta int64, offsetDelta int32, r Record) []byte {
	length := 1 + varintSize(timeDelta) + varintSize(int64(offsetDelta)) + nullableSize(r.Key) + nullableSize(r.Value) +
		varintSize(int64(r.headerCount)) + len(r.headers)
	p = append(binary.AppendVarint(p, int64(length)), 0)
	p = binary.AppendVarint(binary.AppendVarint(p, timeDelta), int64(offsetDelta))
	p = appendNullable(appendNullable(p, r.Key), r.Value)
	return append(binary.AppendVarint(p, int64(r.headerCount)), r.headers...)
}

func appendNullable(p, value []byte) []byte {
	if value == nil {
		return append(p, 1) // -1
	}
	return append(binary.AppendVarint(p, int64(len(value))), value...)
}

func nullableSize(value []byte) int {
	if value == nil {
		return 1
	}
	return varintSize(int64(len(value))) + len(value)
}

func varintSize(v int64) int {
	u := uint64(v<<1) ^ uint64(v>>63)
	n := 1
	for ; u >= 0x80; u >>= 7 {
		n++
	}
	return n
}
