package records

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// spool keeps records without their headers. An entry has the partition, offset, timestamp and topic, and then the key and the
// value: decoded and with their schemas, or else as bytes.
type spool struct {
	entries *rows.Spool
	packer  packer
}

// The forms of an entry's key and value.
const undecodedForm, decodedForm = 0, 1

func newSpool() (*spool, error) {
	entries, err := rows.NewSpool("gregor-export-", func(err error) error {
		return fmt.Errorf("keep the records in a temporary file: %w; set TMPDIR to a directory with room for them", err)
	})
	return &spool{entries: entries}, err
}

// add appends a record. It keeps the decoded key and value instead of the bytes, unless decoded is nil, or they need too much room.
func (s *spool) add(r *kgo.Record, decoded *connect.Record) error {
	p := &s.packer
	p.packed = p.packed[:0]
	p.number(int64(r.Partition))
	p.number(r.Offset)
	p.number(r.Timestamp.UnixNano())
	p.text(r.Topic)
	start := len(p.packed)
	if decoded == nil || !s.packDecoded(decoded, roomFor(len(r.Key)+len(r.Value))) {
		p.packed = p.packed[:start]
		p.number(undecodedForm)
		p.bytes(r.Key)
		p.bytes(r.Value)
	}
	return s.entries.Add(p.packed)
}

// roomFor returns how many bytes the decoded form of a key and value may take. It can be a little larger than Avro, which has no
// tags. A schema's defaults could make it many times as large.
func roomFor(size int) int { return size + size/4 + 16 }

func (s *spool) packDecoded(r *connect.Record, room int) (ok bool) {
	p := &s.packer
	p.limit = len(p.packed) + room
	p.number(decodedForm)
	return p.schema(r.KeySchema) && p.value(r.Key) && p.schema(r.ValueSchema) && p.value(r.Value)
}

// drain calls each for all records, and leaves the spool empty. Either r has its key and value, or decoded is not nil. Both are
// valid only during the call.
func (s *spool) drain(each func(r *kgo.Record, decoded *connect.Record) error) error {
	var r kgo.Record
	var decoded connect.Record
	u := &unpacker{tables: &s.packer.tables}
	return s.entries.Drain(func(entry []byte) error {
		u.rest = entry
		r.Partition = int32(u.number())
		r.Offset = u.number()
		r.Timestamp = time.Unix(0, u.number())
		if topic := u.bytes(); string(topic) != r.Topic {
			r.Topic = string(topic)
		}
		if u.number() == undecodedForm {
			r.Key, r.Value = u.bytes(), u.bytes()
			return each(&r, nil)
		}
		r.Key, r.Value = nil, nil
		decoded = withoutData(&r)
		decoded.KeySchema, decoded.Key = u.schema(), u.value()
		decoded.ValueSchema, decoded.Value = u.schema(), u.value()
		return each(&r, &decoded)
	})
}

func (s *spool) close() { s.entries.Close() }
