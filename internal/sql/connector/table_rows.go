package connector

import (
	"bytes"

	"github.com/gregorhq/gregor/internal/sql/changes"
	"github.com/gregorhq/gregor/internal/sql/continuous"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// sendVersions gives the records of a table to the step that keeps its rows.
func (f *flow) sendVersions(s *plan.Source, sender *changes.Sender, times *rowTimes) take {
	if s.WholeRow != nil {
		return f.sendCopies(s, sender, times)
	}
	keys := &rowKeys{flow: f, source: s, columns: f.KeyOf(s)}
	return func() error {
		key, err := keys.current()
		if err != nil {
			return err
		}
		from, row := times.take(), f.env
		if f.row.isGone() {
			row = nil
		}
		if former := keys.former(); former != nil && !bytes.Equal(former, key) {
			if err := sender.AddVersion(former, nil, nil, f.time, &from); err != nil {
				return err
			}
		}
		return sender.AddVersion(key, row, f.reading.decoder.Unsent(), f.time, &from)
	}
}

// sendCopies is like sendVersions, for a source whose events take back any row that equals the one before them.
func (f *flow) sendCopies(s *plan.Source, sender *changes.Sender, times *rowTimes) take {
	return func() error {
		from, weight := times.take(), int64(1)
		if f.row.isGone() {
			weight = -1
		}
		mayRepeat := f.reading.decoder.IsSnapshot() && s.PrimaryKey != nil
		return sender.AddCopy(f.env, weight, mayRepeat, f.time, &from)
	}
}

// rowKeys finds the rows that the records of a table are about.
type rowKeys struct {
	*flow
	source  *plan.Source
	columns *continuous.Key // nil if the records' keys count
	buffer  []byte

	// These read only the declared key. They are nil until an update needs them.
	narrowed *plan.Source
	decoder  *tables.Decoder
	before   expr.Env
}

// current returns a key that is valid until the next call.
func (k *rowKeys) current() (_ []byte, err error) {
	in := k.reading
	switch {
	case k.columns != nil:
		k.buffer, _, err = changes.AppendKey(k.buffer[:0], k.columns.Exprs, k.env)
		return k.buffer, err
	case in.record.Key == nil:
		return nil, errNoKey
	}
	k.buffer, err = in.decoder.AppendAnyIdentity(k.ctx, k.buffer[:0], in.record.Key)
	return k.buffer, err
}

// former returns the declared key that a row had before an update, or nil. Where records have that key, its change is a deletion instead.
func (k *rowKeys) former() []byte {
	in, s := k.reading, k.source
	if s.PrimaryKey == nil || !in.decoder.HasBefore() || in.record.Key != nil && !s.Table.IsKeyless {
		return nil
	}
	if k.decoder == nil {
		k.narrowed, k.before = s.Narrowed(s.PrimaryKey), expr.Env{Row: make([]value.Value, k.Slots), Zone: k.Settings.Zone}
		k.decoder = tables.NewDecoder(s.Table, k.narrowed.Uses, false, k.schemas, k.Settings.Zone)
	}
	k.before.NextRow()
	if _, err := k.decoder.DecodeBefore(k.ctx, &in.record, k.before.Row); err != nil || k.narrowed.Compute(&k.before) != nil {
		return nil // no row has a key that does not fit
	}
	key, hasNull, err := changes.AppendKey(nil, s.PrimaryKey, &k.before)
	if hasNull || err != nil {
		return nil
	}
	return key
}
