package scan

import (
	"context"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// worker has what one goroutine needs to take a row through the query.
type worker struct {
	*run
	ctx      context.Context
	source   *plan.Source // nil if the worker decodes nothing
	at       position     // of the current record
	decoder  *tables.Decoder
	env      expr.Env
	groups   *partialGroups // nil until it has a row for a grouping
	findings findings
	rowWork  int // what a row costs, in the unit of expr.Env.Spend

	key, recordKey, packed []byte
	values                 []value.Value
	windows                []plan.Bounds
	validity               plan.Bounds // of the version that a temporal join is loading

	// These read only the declared key. They are nil until a record does not fit.
	keySource  *plan.Source
	keyDecoder *tables.Decoder

	keyChecker *tables.KeyChecker // nil until a record needs it
}

func (r *run) newWorker(ctx context.Context, s *plan.Source) *worker {
	const baseWork, workPerNode = 100, 10
	w := &worker{run: r, ctx: ctx, source: s, rowWork: baseWork + workPerNode*r.Size}
	w.env = expr.Env{Row: make([]value.Value, r.Slots), Zone: r.Settings.Zone, Pause: ctx.Err}
	if r.Pause != nil {
		w.env.Pause = func() error { return r.Pause(ctx) }
	}
	if s != nil {
		w.decoder = tables.NewDecoder(s.Table, s.Uses, s.HasStar, r.cluster.Schemas, r.Settings.Zone)
	}
	if r.Clock != nil {
		w.env.Row[r.Clock.Slot] = value.NewTime(value.TimestampLTZ, r.Now)
	}
	return w
}

func (w *worker) decode(record *tables.Record) (tables.Event, error) {
	event, err := w.decoder.Decode(w.ctx, record, w.env.Row)
	if err == nil && (event == tables.Row || event == tables.Deletion && w.source.Table.KeyOfRow(record) == nil && record.Value != nil) {
		err = w.source.Compute(&w.env)
	}
	return event, err
}

// repeat passes on one of several rows that a record gives.
func (w *worker) repeat(next take) error {
	w.env.NextRow()
	if err := w.env.Spend(w.rowWork); err != nil {
		return err
	}
	return next(w)
}

// pack returns the encoding of some slots, which takes less memory than their values. It is valid until the next call.
func (w *worker) pack(slots []int) []byte {
	w.packed = w.packed[:0]
	for _, slot := range slots {
		w.packed = value.Append(w.packed, w.env.Row[slot])
	}
	return w.packed
}

func (w *worker) unpack(slots []int, packed []byte) (err error) {
	if w.values, err = value.DecodeAll(w.values[:0], packed); err != nil || len(w.values) != len(slots) {
		return value.ErrCorrupt
	}
	for i, slot := range slots {
		w.env.Row[slot] = w.values[i]
	}
	return nil
}
