package redrive

import (
	"encoding/base64"
	"encoding/binary"
	"math"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Positions and cursors are unsigned varints in base64.

type encoder []byte

func (e *encoder) text() string { return base64.RawURLEncoding.EncodeToString(*e) }

func (e *encoder) number(n int64) { *e = binary.AppendUvarint(*e, uint64(n)) }

func (e *encoder) optional(n *int64) {
	if n == nil {
		e.number(0)
		return
	}
	e.number(1)
	e.number(*n)
}

func (e *encoder) string(s string) {
	e.number(int64(len(s)))
	*e = append(*e, s...)
}

func (e *encoder) set(set offsets) {
	e.number(int64(len(set)))
	last := int64(0)
	for _, s := range set {
		e.number(s.from - last)
		e.number(s.to - s.from)
		last = s.to
	}
}

// position must come last, because its batches have no count.
func (e *encoder) position(p *position) {
	e.set(p.kept)
	e.set(p.doubtful)
	e.number(p.intent.producer.ID)
	e.number(int64(p.intent.producer.Epoch))
	for _, one := range p.intent.batches {
		e.number(int64(one.topicID))
		e.number(int64(one.partition))
		e.number(one.from)
		e.set(one.letters)
	}
}

// decoder returns zero values once it has found damage.
type decoder struct {
	rest    []byte
	damaged bool
}

func newDecoder(text string) *decoder {
	b, err := base64.RawURLEncoding.DecodeString(text)
	return &decoder{rest: b, damaged: err != nil}
}

func (d *decoder) number() int64 {
	n, size := binary.Uvarint(d.rest)
	if d.damaged = d.damaged || size <= 0; d.damaged {
		return 0
	}
	d.rest = d.rest[size:]
	return int64(n)
}

func (d *decoder) optional() *int64 {
	if d.number() == 0 {
		return nil
	}
	return new(d.number())
}

// upTo reads a number that must be in [0, most].
func (d *decoder) upTo(most int) int {
	n := d.number()
	if n < 0 || n > int64(most) {
		d.damaged = true
		return 0
	}
	return int(n)
}

// count reads the length of a list, whose items take at least a byte each.
func (d *decoder) count() int { return d.upTo(len(d.rest) - 1) }

func (d *decoder) partition() int32 { return int32(d.upTo(math.MaxInt32)) }

func (d *decoder) string() string {
	n := d.count()
	if n > len(d.rest) {
		d.damaged = true
		return ""
	}
	s := string(d.rest[:n])
	d.rest = d.rest[n:]
	return s
}

func (d *decoder) set() (set offsets) {
	last := int64(0)
	for range d.count() {
		from := last + d.number()
		to := from + d.number()
		if d.damaged = d.damaged || from < last || to <= from; d.damaged {
			return nil
		}
		set.add(from, to)
		last = to
	}
	return set
}

func (d *decoder) position(p *position) {
	p.kept, p.doubtful = d.set(), d.set()
	p.intent.producer = kafka.Producer{ID: d.number(), Epoch: int16(d.number())}
	for len(d.rest) > 0 && !d.damaged {
		p.intent.batches = append(p.intent.batches, intendedBatch{target{uint64(d.number()), d.partition()}, d.number(), d.set()})
	}
}
