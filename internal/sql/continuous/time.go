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

const (
	// waitingLateness is how long the first result of a window without a WATERMARK waits. Remedies propose it where lateness delays each
	// result, and otherwise harmlessLateness.
	waitingLateness  = 30 * time.Second
	harmlessLateness = time.Hour
)

const (
	// maxAhead is how far an event time may be in the future. By default, brokers reject a later timestamp.
	maxAhead     = time.Hour
	widestOffset = 14 * time.Hour
	// MaxLocalAhead is the same for a time without a zone, which is the reading of a clock in any zone.
	MaxLocalAhead = maxAhead + widestOffset
)

// eventTime returns that of the first stream which has one, or nil. The others have the same type.
func (p *Dataflow) eventTime() *expr.Expr {
	for _, s := range p.Sources {
		if s.Time != nil && !p.IsLookedUp(s) {
			return s.Time
		}
	}
	return nil
}

// HasLocalTimes reports whether the event time has no zone.
func (p *Timing) HasLocalTimes() bool { return p.hasLocalTimes }

// FollowsClock reports whether the time is PROCTIME(), so that no record can be late.
func (p *Dataflow) FollowsClock() bool { return p.IsClock(p.eventTime()) }

// ClockAt returns the event time of a record that happens at an instant. Both are in milliseconds.
func (p *Timing) ClockAt(now int64) int64 {
	if !p.HasLocalTimes() {
		return now
	}
	return now + value.Offset(time.UnixMilli(now), p.Settings.Zone).Milliseconds()
}

// planTimes checks the event times that the operators have set.
func (p *Timing) planTimes() {
	first, usual := p.Sources[0], p.eventTime()
	for i, s := range p.Sources {
		for _, other := range p.Sources[:i] {
			mayLackTime := s.Table.Read != tables.CurrentRows && (s.Time == nil || other.Time == nil)
			if other.Table == s.Table && timeName(other) != timeName(s) && !mayLackTime {
				panic(syntax.Errorf(s.Syntax.Span, "a continuous query has one event time for each topic, but this one has two for %s", s.Table.Name).
					Try("use the same column on both sides"))
			}
		}
		if s.Time == nil || p.IsLookedUp(s) {
			continue
		}
		if p.IsClock(s.Time) != p.IsClock(usual) || s.Time.Type.Kind != usual.Type.Kind && p.Interval == nil {
			panic(syntax.Errorf(s.Time.At, "a continuous query has one kind of time, but this one has both %s and %s", usual, s.Time).
				Try("split it"))
		}
	}
	if p.FollowsClock() && (p.Interval != nil || slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Window.IsSession() })) {
		panic(syntax.Errorf(usual.At, "sessions and interval joins need an event time").Try("use _timestamp"))
	}
	p.hasLocalTimes = usual != nil && usual.Type.Kind == value.Timestamp
	if w := first.Table.Watermark; p.Silence > 0 && first.Time == nil && w != nil && !isFor(w.Column.Names, first) {
		panic(syntax.Errorf(p.Syntax.Emit.Span, "without a window or an interval join, EMIT FIRST follows _timestamp").Try("remove the WATERMARK"))
	}
	p.planLateness()
	p.shareLateness()
}

// shareLateness gives the query's lateness to the steps that have records. The results of windows are never late.
func (p *Timing) shareLateness() {
	for _, g := range p.Groups {
		if g.ReadsTopics {
			g.Lateness = p.Lateness
		}
	}
	for _, o := range p.Operators {
		if o.ReadsTopics {
			o.Lateness = p.Lateness
		}
	}
}

// timeName returns a source's event time without its alias, or "".
func timeName(s *plan.Source) string {
	if s.Time == nil {
		return ""
	}
	return withoutAlias(s, s.Time)
}

func withoutAlias(s *plan.Source, e *expr.Expr) string {
	return strings.TrimPrefix(e.String(), value.QuoteName(s.Alias)+".")
}

// watermarkName returns the column that a source's WATERMARK is for.
func watermarkName(s *plan.Source) string { return cmp.Or(timeName(s), "_timestamp") }

func isFor(column []syntax.Name, s *plan.Source) bool {
	return strings.EqualFold(pathText(column), watermarkName(s))
}

func pathText(column []syntax.Name) string {
	var path []string
	for _, name := range column {
		path = append(path, name.Text)
	}
	return tables.PathText(path)
}

// TakesWatermark reports whether a source's WATERMARK sets the Lateness.
func (p *Timing) TakesWatermark(s *plan.Source) bool {
	return p.CanBeLate(s) || p.Silence > 0 && s == p.Sources[0] && s.Time == nil
}

func (p *Timing) hasWatermark(s *plan.Source) bool {
	return s.Table.Watermark != nil && p.TakesWatermark(s)
}

// WaitsForTime reports whether some results are written only when time has passed.
func (p *Timing) WaitsForTime() bool {
	return p.ClosesWindows || p.Interval != nil && p.Interval.IsLeft
}

// IgnoresTime reports whether no step has a clock, or needs its records in the order of their times.
func (p *Timing) IgnoresTime() bool {
	hasWindow := slices.ContainsFunc(p.Groups, func(g *Group) bool { return g.Window != nil }) ||
		slices.ContainsFunc(p.Operators, func(o *Operator) bool { return o.Window != nil || o.KeepsWindows || o.Sequence != nil })
	return !hasWindow && !p.ClosesWindows && !p.Expires && p.Silence == 0 && p.Interval == nil && len(p.Lookups) == 0
}

// CanBeLate reports whether a step waits for a source's records up to the Lateness. With a WATERMARK, it drops later ones.
func (p *Dataflow) CanBeLate(s *plan.Source) bool {
	_, canBeLate := p.lateIn[s]
	return canBeLate
}

func (p *Timing) planLateness() {
	switch {
	case p.FollowsClock():
		return
	case p.WaitsForTime():
		p.Lateness = waitingLateness
	case p.impliesWatermarks:
		p.Lateness = p.impliedLateness()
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

// AllowLateness says how to allow a source's records more than some lateness.
func AllowLateness(s *plan.Source, atLeast time.Duration) string {
	unit := time.Minute
	if atLeast > time.Hour {
		unit = time.Hour
	}
	return declareWatermark(s, atLeast.Truncate(unit)+unit)
}

// declareWatermark says how to give a source one. If it is declared already, the clause belongs there: an earlier declaration would be
// overridden, or lack a computed column.
func declareWatermark(s *plan.Source, lateness time.Duration) string {
	t, topic, interval := s.Table, tables.QuoteTopic(s.Table.Name), syntax.FormatInterval(lateness)
	if s.Time != nil && s.Time.Op != expr.Column { // a subquery computes it
		return fmt.Sprintf("start with CREATE TEMPORARY TABLE %s (event_time AS %s, WATERMARK FOR event_time AS event_time - %s); "+
			"and use that column as the time", topic, timeName(s), interval)
	}
	clause := fmt.Sprintf("WATERMARK FOR %s AS %[1]s - %s", watermarkName(s), interval)
	isOwn := func(c tables.Column) bool { return c.IsDeclared || c.Computed != nil }
	if t.Watermark != nil || t.IsReadDeclared || t.PrimaryKey != nil || t.MayLackStart || slices.ContainsFunc(t.Columns, isOwn) {
		return fmt.Sprintf("put %s into the declaration of %s", clause, t.Name)
	}
	return fmt.Sprintf("start with CREATE TEMPORARY TABLE %s (%s);", topic, clause)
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
	if r.window = p.lateIn[s]; s == p.From[0] && p.Window != nil {
		r.window = p.Window
	}
	r.source = *s.Narrowed([]*expr.Expr{s.Time})
	r.decoder = tables.NewDecoder(s.Table, r.source.Uses, false, schemas, p.Settings.Zone)
	return r
}

// Read returns a record's event time in milliseconds. A deletion has the time of its commit or record. Other records without a row have none.
func (r *TimeReader) Read(ctx context.Context, record *tables.Record, now time.Time) (ms int64, hasTime bool, err error) {
	r.env.NextRow()
	event, err := r.decoder.Decode(ctx, record, r.env.Row)
	if err == nil && event == tables.Row {
		err = r.source.Compute(&r.env)
	}
	if err != nil {
		return 0, false, err
	}
	return r.Of(record, event, &r.env, now)
}

// Of is like Read, for a record that has been decoded into env, with its computed columns.
func (r *TimeReader) Of(record *tables.Record, event tables.Event, env *expr.Env, now time.Time) (ms int64, hasTime bool, err error) {
	switch {
	case event == tables.Deletion && r.source.FollowsCommits && record.Value == nil:
		return 0, false, nil // the time of its capture would hold back the next commits
	case event == tables.Row, event == tables.Deletion && r.source.FollowsCommits:
		ms, err = r.source.EventTime(env)
	case event == tables.Deletion && r.source.Table.Read == tables.CurrentRows:
		ms = record.Timestamp
	default:
		return 0, false, nil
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
		return misfit("is in January 1970, and so probably counts seconds", "compute the time with TO_TIMESTAMP_LTZ(x, 0), or fix the producer")
	case ms < earliest:
		return misfit("or one of its windows is before 1970", "")
	case ms > now.Add(ahead).UnixMilli():
		return misfit("is more than an hour in the future", "check its unit, and the producer's clock")
	}
	return nil
}
