package continuous

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// The lateness without a WATERMARK. It is short where it delays each result.
const (
	waitingLateness = 30 * time.Second
	usualLateness   = time.Hour
	changesLateness = 24 * time.Hour
)

const (
	// maxAhead is how far an event time may be in the future. By default, brokers reject a later timestamp.
	maxAhead     = time.Hour
	widestOffset = 14 * time.Hour
	// MaxLocalAhead is the same for a time without a zone, which is the reading of a clock in any zone.
	MaxLocalAhead = maxAhead + widestOffset
)

// HasLocalTimes reports whether the event time has no zone.
func (p *Plan) HasLocalTimes() bool {
	at := p.Sources[0].Time
	return at != nil && at.Type.Kind == value.Timestamp
}

// ClockAt returns the event time of a record that happens at an instant. Both are in milliseconds.
func (p *Plan) ClockAt(now int64) int64 {
	if !p.HasLocalTimes() {
		return now
	}
	return now + value.Offset(time.UnixMilli(now), p.Settings.Zone).Milliseconds()
}

// planTimes sets the event time of each source that needs one.
func (p *Plan) planTimes() {
	first := p.Sources[0]
	if j := p.Interval; j != nil {
		first.Time, p.Sources[1].Time = j.Interval.Left, j.Interval.Right
	}
	for _, l := range p.Lookups {
		if l.IsTemporal() {
			p.useAsOf(l.Source.Join.AsOf)
		}
	}
	for i, s := range p.Sources {
		for _, other := range p.Sources[:i] {
			if other.Table == s.Table && timeName(other) != timeName(s) {
				panic(syntax.Errorf(s.Syntax.Span, "a continuous query has one event time for each topic, but this one has two for %s", s.Table.Name).
					Try("use the same column on both sides"))
			}
		}
	}
	if w := first.Table.Watermark; p.Silence > 0 && first.Time == nil && w != nil && !isFor(w.Column.Names, first) {
		panic(syntax.Errorf(p.Syntax.Emit.Span, "without a window or an interval join, EMIT FIRST follows _timestamp").Try("remove the WATERMARK"))
	}
	p.planLateness()
}

func (p *Plan) useAsOf(at *expr.Expr) {
	first := p.Sources[0]
	if _, hasOthers := first.Reach(at); hasOthers || p.Interval != nil || first.Time != nil && !first.Time.Equal(at) {
		panic(syntax.Errorf(at.At, "AS OF must name the one event time of %s, in a query without an interval join", first.Table.Name).
			Try("use the same column everywhere, or chain two queries through a topic"))
	}
	first.Time = at
}

// timeName returns a source's event time without its alias, or "".
func timeName(s *plan.Source) string {
	if s.Time == nil {
		return ""
	}
	return strings.TrimPrefix(s.Time.String(), value.QuoteName(s.Alias)+".")
}

// watermarkName returns the column that a source's WATERMARK is for.
func watermarkName(s *plan.Source) string { return cmp.Or(timeName(s), "_timestamp") }

func isFor(column []syntax.Name, s *plan.Source) bool {
	var path []string
	for _, name := range column {
		path = append(path, name.Text)
	}
	return strings.EqualFold(tables.PathText(path), watermarkName(s))
}

// TakesWatermark reports whether a source's WATERMARK sets the Lateness.
func (p *Plan) TakesWatermark(s *plan.Source) bool {
	return p.CanBeLate(s) || p.Silence > 0 && s == p.Sources[0] && s.Time == nil
}

func (p *Plan) hasWatermark(s *plan.Source) bool {
	return s.Table.Watermark != nil && p.TakesWatermark(s)
}

// WaitsForTime reports whether some results are written only when time has passed.
func (p *Plan) WaitsForTime() bool { return p.ClosesWindows || p.Interval != nil && p.Interval.IsLeft }

// CanBeLate reports whether a source's records are dropped beyond the Lateness.
func (p *Plan) CanBeLate(s *plan.Source) bool {
	isWindowed := s == p.Sources[0] && p.Window != nil && p.Grouping != nil
	return isWindowed || p.Interval != nil && slices.Contains(p.Sources[:2], s)
}

func (p *Plan) planLateness() {
	switch p.Lateness = usualLateness; {
	case p.WaitsForTime():
		p.Lateness = waitingLateness
	case p.Syntax.Emit != nil && p.Silence == 0:
		p.Lateness = changesLateness
	}
	var declared []time.Duration
	for _, s := range p.Sources {
		w := s.Table.Watermark
		if !p.hasWatermark(s) {
			continue
		}
		if !isFor(w.Column.Names, s) {
			panic(syntax.Errorf(w.Column.Span, "the WATERMARK is for another column than the event time, which is %s", timeName(s)).
				Try("use the same column in both places"))
		}
		declared = append(declared, w.Lateness)
	}
	if declared != nil {
		p.Lateness = slices.Max(declared)
	}
}

// WatermarkRemedy returns the declaration that allows a source's records some lateness.
func WatermarkRemedy(s *plan.Source, atLeast time.Duration) string {
	unit := time.Minute
	if atLeast > time.Hour {
		unit = time.Hour
	}
	return fmt.Sprintf("CREATE TEMPORARY TABLE %s (WATERMARK FOR %s AS %[2]s - %s);",
		tables.QuoteTopic(s.Table.Name), watermarkName(s), syntax.FormatInterval(atLeast.Truncate(unit)+unit))
}

// TimeReader decodes only a source's event time. It is not safe for concurrent use.
type TimeReader struct {
	source  plan.Source
	window  *plan.Window
	decoder *tables.Decoder
	env     expr.Env
}

// NewTimeReader takes a source that has an event time.
func (p *Plan) NewTimeReader(s *plan.Source, schemas browse.Schemas) *TimeReader {
	r := &TimeReader{source: *s, env: expr.Env{Row: make([]value.Value, p.Slots), Zone: p.Settings.Zone}}
	if s == p.Sources[0] {
		r.window = p.Window
	}
	needed := []*expr.Expr{s.Time}
	isNeeded := func(slot int) bool {
		return slices.ContainsFunc(needed, func(e *expr.Expr) bool {
			return e.Has(func(part *expr.Expr) bool { return part.Op == expr.Column && part.Slot == slot })
		})
	}
	r.source.Computed = nil
	for _, c := range slices.Backward(s.Computed) {
		if isNeeded(c.Slot) {
			needed, r.source.Computed = append(needed, c.Expr), slices.Insert(r.source.Computed, 0, c)
		}
	}
	uses := slices.DeleteFunc(slices.Clone(s.Uses), func(u tables.Use) bool { return !isNeeded(u.Slot) })
	r.decoder = tables.NewDecoder(s.Table, uses, false, schemas, p.Settings.Zone)
	return r
}

// Read returns a record's event time in milliseconds. A deletion has the time of its commit or record. Other records without a row have none.
func (r *TimeReader) Read(ctx context.Context, record *tables.Record, now time.Time) (ms int64, hasTime bool, err error) {
	r.env.NextRow()
	event, err := r.decoder.Decode(ctx, record, r.env.Row)
	switch {
	case err != nil:
		return 0, false, err
	case event == tables.Deletion && r.source.FollowsCommits && record.Value == nil:
		return 0, false, nil // the time of its capture would hold back the next commits
	case event == tables.Deletion && r.source.FollowsCommits:
		ms, err = r.source.EventTime(&r.env)
	case event == tables.Deletion && r.source.Table.Read == tables.CurrentRows:
		ms = record.Timestamp
	case event != tables.Row:
		return 0, false, nil
	default:
		if err = r.source.Compute(&r.env); err == nil {
			ms, err = r.source.EventTime(&r.env)
		}
	}
	if err == nil {
		err = r.check(ms, now)
	}
	return ms, err == nil, err
}

func (r *TimeReader) check(ms int64, now time.Time) error {
	ahead, earliest := maxAhead, int64(0)
	if r.source.Time.Type.Kind == value.Timestamp {
		ahead = MaxLocalAhead
	}
	if w := r.window; w != nil && !w.IsSession() {
		earliest = (w.Size - w.Slide).Milliseconds()
		if w.Zone != time.UTC {
			earliest += (w.Slide + widestOffset).Milliseconds()
		}
	}
	misfit := func(problem, remedy string) error {
		return &tables.Misfit{Problem: "the event time " + timeName(&r.source) + " " + problem, Remedy: remedy}
	}
	switch {
	case timetext.LooksLikeSeconds(ms):
		return misfit("is in January 1970, and so probably counts seconds", "compute the time with TO_TIMESTAMP_LTZ(x, 0), or mend the producer")
	case ms < earliest:
		return misfit("or one of its windows is before 1970", "")
	case ms > now.Add(ahead).UnixMilli():
		return misfit("is more than an hour in the future", "check its unit, and the producer's clock")
	}
	return nil
}
