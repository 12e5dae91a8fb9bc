package connector

// These encodings are in the topics and stores of running queries, so they never change within a plan version.

import (
	"crypto/sha256"
	"fmt"

	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/value"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// row is what goes from one step to the next: some values, and then the origin of the record that they come from.
type row []value.Value

// The values of an origin.
const (
	originSource = iota // its number in the query
	originPartition
	originOffset
	originKey   // NULL unless the output or a dead letter needs it
	originValue // NULL unless a copy or a dead letter needs it
	// originIsGone is TRUE if the row of a table has been deleted, or does not match. Only its key matters then.
	originIsGone
	originLength
)

func newRow(values int) row { return make(row, values+originLength) }

func (r row) values() []value.Value { return r[: len(r)-originLength : len(r)-originLength] }
func (r row) origin() []value.Value { return r[len(r)-originLength:] }
func (r row) isGone() bool          { return r.origin()[originIsGone].IsTrue() }
func (r row) setGone()              { r.origin()[originIsGone] = value.NewBoolean(true) }

// derived returns a row with the same origin, and room for other values. r may be nil for a result that has no single origin.
func (r row) derived(values int) row {
	next := newRow(values)
	if r != nil {
		copy(next.origin(), r.origin())
	}
	return next
}

// spareRow is the row that a step fills again for each record. Later steps encode what they keep before Forward returns.
type spareRow row

// derive is like row.derived. Its result is valid until the next call.
func (s *spareRow) derive(from row, values int) row {
	if len(*s) != values+originLength {
		*s = spareRow(newRow(values))
	}
	next := row(*s)
	clear(next)
	if from != nil {
		copy(next.origin(), from.origin())
	}
	return next
}

func bytesValue(b []byte) value.Value {
	if b == nil {
		return value.Value{}
	}
	return value.NewBytes(string(b))
}

func valueBytes(v value.Value) []byte {
	if v.IsNull() {
		return nil
	}
	return append([]byte{}, v.Text()...)
}

func decodeRow(b []byte) (row, error) {
	var usual [3 * originLength]value.Value // on the stack, so that a row takes one allocation of its own size
	values, err := value.DecodeAll(usual[:0], b)
	if err == nil && len(values) < originLength {
		err = value.ErrCorrupt
	}
	return append(row(nil), values...), err
}

// record is one on its way between two steps.
type record = streams.Record[[]byte, row]

// stream is the output of a step.
type stream = streams.Stream[[]byte, row]

// results writes the first value of a row, which is a result in the output's format.
var results = serde.New(
	func(dst []byte, r row) ([]byte, error) { return append(dst, r[0].Text()...), nil },
	func(b []byte) (row, error) { return append(row{bytesValue(b)}, newRow(0)...), nil })

// group is the state of a group.
type group struct {
	// hasPassed means that HAVING has held at some time, so the output may have a row that needs a tombstone.
	hasPassed bool
	states    []expr.State
}

func encodeGroup(dst []byte, g *group) ([]byte, error) {
	dst = value.Append(dst, value.NewBoolean(g.hasPassed))
	for i := range g.states {
		dst = value.Append(dst, g.states[i].Store())
	}
	return dst, nil
}

func decodeGroup(b []byte) (*group, error) {
	var usual [4]value.Value
	values, err := value.DecodeAll(usual[:0], b)
	if err != nil || len(values) == 0 {
		return nil, value.ErrCorrupt
	}
	g := &group{hasPassed: values[0].IsTrue(), states: make([]expr.State, len(values)-1)}
	for i := 0; i < len(g.states) && err == nil; i++ {
		g.states[i], err = expr.LoadState(values[i+1])
	}
	return g, err
}

// serdes are those of one step. Their format has a digest of what its state means, and no text, because it is not secret.
type serdes struct {
	format serde.Format
	keys   serde.Serde[[]byte]
	rows   serde.Serde[row]
	groups serde.Serde[*group]
}

func serdesOf(m continuous.Meaning) serdes {
	format := serde.Format{Name: fmt.Sprintf("sql-%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", m.Parts)))}
	encodeRow := func(dst []byte, r row) ([]byte, error) { return value.AppendAll(dst, r), nil }
	return serdes{
		format: format,
		keys:   serde.WithFormat(serde.Bytes, format),
		rows:   serde.WithFormat(serde.New(encodeRow, decodeRow), format),
		groups: serde.WithFormat(serde.New(encodeGroup, decodeGroup), format),
	}
}
