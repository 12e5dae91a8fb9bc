package groups

// A block is a header, and then partial results. Numbers are varints, and each text follows its length.
//
//	header   flags, the layout of the aggregates, the sender's time, and the place of the record that has brought that time
//	partial  its key as in a Sender, the highest time and the number of its rows, the place of the last one, and the states as a text
//	place    the source, the partition and the offset, and then the record's key and value as values

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The flags of a block.
const (
	// isLast means that the sender has no earlier rows left, so the block's time counts.
	isLast = 1 << iota
	// hasRows means that each partial result is one row, in the order of the input.
	hasRows
)

// Place is the record that a row comes from.
type Place struct {
	Source            int64 // NoSource if there is no single one
	Partition, Offset int64
	Key, Value        value.Value // only for dead letters
}

// NoSource is the source of a group's result.
const NoSource = -1

// Progress is how far a sender has come.
type Progress struct {
	Time   int64
	Leader Place
}

func appendPlace(b []byte, p *Place) []byte {
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, p.Source), p.Partition), p.Offset)
	return value.Append(value.Append(b, p.Key), p.Value)
}

func appendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

func appendStates(b []byte, states []expr.State) []byte {
	for i := range states {
		b = states[i].Append(b)
	}
	return b
}

// partial is what a block has of a group.
type partial struct {
	key          []byte
	latest, rows int64
	from         Place
	states       []byte
}

// reader returns zero values after its first error.
type reader struct {
	rest      []byte
	hasFailed bool
}

func (r *reader) require(holds bool) bool {
	if !holds {
		r.rest, r.hasFailed = nil, true
	}
	return holds
}

func (r *reader) number() int64 {
	n, size := binary.Varint(r.rest)
	if !r.require(size > 0) {
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

func (r *reader) text() (text []byte) {
	if n := r.number(); r.require(n >= 0 && n <= int64(len(r.rest))) {
		text, r.rest = r.rest[:n], r.rest[n:]
	}
	return text
}

func (r *reader) value() value.Value {
	v, rest, err := value.Decode(r.rest)
	r.rest = rest
	r.require(err == nil)
	return v
}

func (r *reader) place() Place {
	return Place{Source: r.number(), Partition: r.number(), Offset: r.number(), Key: r.value(), Value: r.value()}
}

func (r *reader) partial() partial {
	return partial{key: r.text(), latest: r.number(), rows: r.number(), from: r.place(), states: r.text()}
}
