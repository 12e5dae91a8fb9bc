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
	decoder  *tables.Decoder
	env      expr.Env
	groups   *partialGroups // nil without a grouping
	findings findings
	rowWork  int // what a row costs, in the unit of expr.Env.Spend

	key      []byte
	values   []value.Value
	windows  []plan.Bounds
	validity plan.Bounds // of the version that a temporal join is loading

	// These read only the declared key. They are nil until a record does not fit.
	keySource  *plan.Source
	keyDecoder *tables.Decoder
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
	if r.groups != nil {
		w.groups = &partialGroups{shared: r.groups, states: map[string][]expr.State{}}
	}
	return w
}

func (w *worker) decode(record *tables.Record) (tables.Event, error) {
	event, err := w.decoder.Decode(w.ctx, record, w.env.Row)
	if err == nil && (event == tables.Row || event == tables.Deletion && record.Key == nil && record.Value != nil) {
		err = w.source.Compute(&w.env)
	}
	if snapshots := w.source.Snapshots; snapshots != nil && err == nil && event == tables.Row && snapshots.Repeats(w.decoder, record) {
		w.findings.repeatsSnapshot = true
	}
	return event, err
}

// push takes a row of the first source through the rest of the query.
func (w *worker) push() error {
	if w.Window == nil || w.Window.IsSession() {
		return w.join(0)
	}
	ms, err := w.Sources[0].EventTime(&w.env)
	if err != nil {
		return err
	}
	w.windows = w.Window.Append(w.windows[:0], ms)
	for _, bounds := range w.windows {
		w.Window.Set(w.env.Row, bounds)
		if err := w.repeat(0); err != nil {
			return err
		}
	}
	return nil
}

// repeat is like join, for one of several rows that a record gives.
func (w *worker) repeat(next int) error {
	w.env.NextRow()
	if err := w.env.Spend(w.rowWork); err != nil {
		return err
	}
	return w.join(next)
}

// join adds the joined tables from one on, and then passes the row to its group or to the result.
func (w *worker) join(next int) error {
	if next < len(w.joined) {
		return w.joined[next].probe(w, func() error { return w.repeat(next + 1) })
	}
	if holds, err := w.Where.Holds(&w.env); !holds {
		return err
	}
	w.noteType()
	if w.groups != nil {
		return w.groups.add(w)
	}
	return w.emit()
}

// emitGroup takes the row of a group.
func (w *worker) emitGroup() error {
	if holds, err := w.Having.Holds(&w.env); !holds {
		return err
	}
	return w.emit()
}

func (w *worker) emit() (err error) {
	if w.values, err = expr.EvalAll(w.values[:0], w.Outputs, &w.env); err != nil {
		return err
	}
	return w.result.add(w.values)
}

// pack returns the encoding of a source's slots, which takes less memory than their values.
func (w *worker) pack(s *plan.Source) string {
	w.key = s.AppendRow(w.key[:0], w.env.Row)
	return string(w.key)
}

func (w *worker) unpack(s *plan.Source, packed string) (err error) {
	w.key = append(w.key[:0], packed...)
	if w.values, err = value.DecodeAll(w.values[:0], w.key); err != nil {
		return err
	}
	return s.SetRow(w.env.Row, w.values)
}
