// Package blocks has what the operators of a continuous query share to work in batches: the blocks in which rows cross a repartition
// topic, and the interfaces to a task's memory and stores. It knows neither Kafka nor the streams library.
//
// A block is a header, and then an operator's entries. Numbers are varints, and each text follows its length.
//
//	header  flags, the layout of the entries, the sender's time, and the place of the record that has brought that time
//	place   the source, the partition and the offset, and then the record's key and value as values
package blocks

import (
	"encoding/binary"
	"iter"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// Limits say when a batch is full.
type Limits struct {
	Entries    int
	BlockBytes int
}

// UsualLimits keep a batch within the processor's caches.
var UsualLimits = Limits{Entries: 8192, BlockBytes: 32 << 10}

// LeastBatchBytes is what a batch may take even while others have filled the memory for all.
const LeastBatchBytes = 16 << 10

// Buffer is the memory of what waits for a commit; see streamhook.Buffer.
type Buffer interface {
	Hold(ms int64, bytes int) (isFull bool)
	Release()
}

// Store is ordered by its keys. It copies what it keeps, and what it returns stays valid. Range includes both bounds.
type Store interface {
	Get(key []byte) ([]byte, bool)
	Put(key, value []byte)
	Delete(key []byte)
	Range(from, to []byte) iter.Seq2[[]byte, []byte]
}

// The flags of a block.
const (
	// IsLast means that the sender has no earlier rows left, so the block's time counts.
	IsLast = 1 << iota
	// HasRows means that each entry is one row, in the order of the input.
	HasRows
)

// Header begins a block.
type Header struct {
	Flags, Layout int64
	Sender        Progress
}

// Place is the record that a row comes from.
type Place struct {
	Source            int64 // NoSource if there is no single one
	Partition, Offset int64
	Key, Value        value.Value // only for dead letters
}

// NoSource is the source of an operator's result.
const NoSource = -1

// Progress is how far a sender has come.
type Progress struct {
	Time   int64
	Leader Place
}

// Late are rows whose windows have closed.
type Late struct {
	Rows, Time int64
	From       Place
	// IsPartly means that some of their windows are still open, and have them.
	IsPartly bool
	// HasExpired means that no WATERMARK has closed their windows, but the output's retention has ended them.
	HasExpired bool
	Leader     Progress
}

// AppendPlace appends what Reader.Place reads.
func AppendPlace(b []byte, p *Place) []byte {
	b = binary.AppendVarint(binary.AppendVarint(binary.AppendVarint(b, p.Source), p.Partition), p.Offset)
	return value.Append(value.Append(b, p.Key), p.Value)
}

// AppendText appends what Reader.Text reads.
func AppendText[T string | []byte](b []byte, text T) []byte {
	return append(binary.AppendVarint(b, int64(len(text))), text...)
}

// Reader returns zero values after its first error.
type Reader struct {
	Rest      []byte
	HasFailed bool
}

func (r *Reader) require(holds bool) bool {
	if !holds {
		r.Rest, r.HasFailed = nil, true
	}
	return holds
}

// Number reads a varint.
func (r *Reader) Number() int64 {
	n, size := binary.Varint(r.Rest)
	if !r.require(size > 0) {
		return 0
	}
	r.Rest = r.Rest[size:]
	return n
}

// Text does not copy its result.
func (r *Reader) Text() (text []byte) {
	if n := r.Number(); r.require(n >= 0 && n <= int64(len(r.Rest))) {
		text, r.Rest = r.Rest[:n:n], r.Rest[n:]
	}
	return text
}

// Value reads what value.Append has written.
func (r *Reader) Value() value.Value {
	v, rest, err := value.Decode(r.Rest)
	r.Rest = rest
	r.require(err == nil)
	return v
}

// Place reads that of a record.
func (r *Reader) Place() Place {
	return Place{Source: r.Number(), Partition: r.Number(), Offset: r.Number(), Key: r.Value(), Value: r.Value()}
}

// Header reads the start of a block.
func (r *Reader) Header() Header {
	return Header{Flags: r.Number(), Layout: r.Number(), Sender: Progress{Time: r.Number(), Leader: r.Place()}}
}
