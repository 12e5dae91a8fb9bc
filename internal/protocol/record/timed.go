package record

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// On topics with timed delivery (internal/broker/delay/DESIGN.md), Gregor uses two attribute bits that Kafka leaves unused.
// Consumers never see these bits.
const (
	attributeReleased = 0x2000
	attributeTimed    = 0x4000
)

// Timed reports whether the batch may have records that consumers must not see.
func (b Batch) Timed() bool {
	return b.Attributes()&(attributeTimed|attributeCodec|attributeControl) == attributeTimed
}

// Released reports whether the batch was created by the leader rather than by a producer. Such a batch holds a record
// with the leader's progress in releasing delayed records, followed by copies of delayed records that were due.
func (b Batch) Released() bool { return b.Timed() && b.Attributes()&attributeReleased != 0 }

// Times holds the values of a record's deliver-at and expires-at headers, in Unix milliseconds. A value is 0 if the
// header is missing.
type Times struct{ DeliverAt, ExpiresAt int64 }

// Expired reports whether the record must no longer be delivered.
func (t Times) Expired(now int64) bool { return t.ExpiresAt != 0 && t.ExpiresAt <= now }

// Times returns the record's times. If a header is repeated, the last value is used.
func (r Record) Times() Times {
	t, _ := parseTimes(r.headers)
	return t
}

// parseTimes finds the times in well-formed headers. If a value is invalid, it also returns the reason.
func parseTimes(headers []byte) (t Times, reason string) {
	for at := 0; at < len(headers); {
		var key, value []byte
		key, at = nullable(headers, at)
		value, at = nullable(headers, at)
		ok := true
		switch string(key) {
		case kafka.DeliverAt:
			t.DeliverAt, ok = parseTime(value, time.Millisecond-1)
		case kafka.ExpiresAt:
			t.ExpiresAt, ok = parseTime(value, 0)
		}
		if !ok && reason == "" {
			reason = fmt.Sprintf("invalid %s header %q: use Unix milliseconds in decimal digits, or RFC 3339 "+
				"such as 2030-01-02T15:04:05Z", key, value[:min(len(value), maxTimeLength)])
		}
	}
	return t, reason
}

const (
	maxTimeLength = 40
	// minTime is in 1973. A smaller number is probably a duration, or a time in seconds.
	minTime = 1e11
	// maxTime is in the year 33658. A larger number is probably a time in microseconds or nanoseconds.
	maxTime = 1e15
)

// parseTime parses Unix milliseconds, or a time in RFC 3339. It adds the duration round to an RFC 3339 time, and then
// truncates the result to milliseconds.
func parseTime(text []byte, round time.Duration) (ms int64, ok bool) {
	if len(text) > maxTimeLength {
		return 0, false
	}
	for _, c := range text {
		if c < '0' || c > '9' || ms >= maxTime {
			var t time.Time
			if t.UnmarshalText(text) != nil {
				return 0, false
			}
			ms = t.Add(round).UnixMilli()
			break
		}
		ms = ms*10 + int64(c-'0')
	}
	if ms < minTime || ms >= maxTime {
		return 0, false
	}
	return ms, true
}

// checkTimes returns why a topic with timed delivery refuses a record with these headers, or "".
func (c *validation) checkTimes(headers []byte) string {
	t, reason := parseTimes(headers)
	c.timed = c.timed || t != Times{}
	switch {
	case reason != "":
		return reason
	case t.DeliverAt-c.now > c.limits.MaxDelayMs:
		c.tooDelayed = true
		return fmt.Sprintf("%s is %d ms from now, but timed.delivery.max.delay.ms is %d", kafka.DeliverAt,
			t.DeliverAt-c.now, c.limits.MaxDelayMs)
	case t.Expired(t.DeliverAt):
		return kafka.ExpiresAt + " must be later than " + kafka.DeliverAt
	}
	return ""
}

// markTimed returns the attributes of a produced batch on a topic with timed delivery.
func (c *validation) markTimed(attributes int16) int16 {
	attributes &^= attributeTimed | attributeReleased
	if c.timed {
		attributes |= attributeTimed
	}
	return attributes
}

// Encoded calls visit for each record of an uncompressed batch, until visit returns false. It passes the record, its
// byte position in the batch, and its encoded bytes. It returns ErrCorrupt if a record is malformed.
func (b Batch) Encoded(visit func(r Record, position int, encoded []byte) bool) error {
	for at := HeaderSize; at < len(b); {
		r, size, ok := Decode(b[at:])
		if !ok {
			return ErrCorrupt
		}
		r.Offset += b.BaseOffset()
		if !visit(r, at, b[at:at+size]) {
			break
		}
		at += size
	}
	return nil
}

// Decode decodes the record at the start of p, and returns its size. The record's offset is relative to its batch, and
// it has no timestamp.
func Decode(p []byte) (r Record, size int, ok bool) {
	var f fields
	rest, ok := f.parse(p)
	return Record{Offset: int64(f.offsetDelta), Timestamp: NoTimestamp, Key: f.key, Value: f.value,
		headers: f.headers, headerCount: f.headerCount}, len(p) - len(rest), ok
}

// AppendVisible appends a batch to out as consumers may see it at the given time: without delayed records, expired
// records and the leader's progress. Like a compacted batch, it keeps its range of offsets and may be empty. b may
// overlap the unused capacity of out. AppendVisible returns ErrCorrupt if the batch is damaged.
func AppendVisible(out []byte, b Batch, now int64) ([]byte, error) {
	if !b.Timed() {
		return append(out, b...), nil
	}
	if b.CRC() != b.ComputeCRC() { // the new CRC would hide the damage
		return out, ErrCorrupt
	}
	start, count, released := len(out), uint32(0), b.Released()
	header := [HeaderSize]byte(b)
	out = append(out, header[:]...)
	for at := HeaderSize; at < len(b); {
		r, size, ok := Decode(b[at:])
		if !ok {
			return out[:start], ErrCorrupt
		}
		t := r.Times()
		if hidden := released && at == HeaderSize || !released && t.DeliverAt != 0; !hidden && !t.Expired(now) {
			out = append(out, b[at:at+size]...)
			count++
		}
		at += size
	}
	visible := Batch(out[start:])
	binary.BigEndian.PutUint32(visible[offsetLength:], uint32(len(visible)-LengthOverhead))
	binary.BigEndian.PutUint32(visible[offsetCount:], count)
	visible.setAttributes(visible.Attributes() &^ (attributeTimed | attributeReleased))
	visible.UpdateCRC()
	return out, nil
}

// ReleaseBuilder builds a batch with copies of delayed records. The zero value is empty.
type ReleaseBuilder struct {
	records []byte
	count   int32
}

// Size returns the size of the copies in bytes.
func (b *ReleaseBuilder) Size() int { return len(b.records) }

// Add adds a copy of a record.
func (b *ReleaseBuilder) Add(r Record) {
	b.count++
	b.records = appendCopy(b.records, 0, b.count, r)
}

// Build returns a batch with the progress record and the copies. All records get now as their timestamp.
func (b *ReleaseBuilder) Build(progress []byte, now int64, logAppendTime bool) Batch {
	options := DefaultBatchOptions()
	if logAppendTime {
		options.LogAppendTime = now
	}
	builder := NewBuilder(options)
	builder.Add(now, nil, progress)
	builder.records = append(builder.records, b.records...)
	builder.count, builder.lastDelta = b.count+1, b.count
	batch := builder.Build()
	batch.setAttributes(batch.Attributes() | attributeTimed | attributeReleased)
	batch.UpdateCRC()
	return batch
}
