package continuous

// Plan version 2, from data format 9, reads each stream as if it had a WATERMARK, and each join of a stream with a table as if it had
// AS OF PROCTIME(). This file has the lateness that it implies.
//
// Some queries write results out of the order of time, even if their input is in order. The unmatched row of a left join comes when
// its interval is over, long after later matches. A quiet partition closes its windows only after the idle timeout. A query that reads
// such results and has no WATERMARK therefore allows that much more lateness. The worker stores it, so that it does not change.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

const disorderOption = wire.QueryAssignedPrefix + "disorder" // of the inputs, in milliseconds

// impliedLateness is for a query whose results do not wait for time.
func (p *Timing) impliedLateness() time.Duration {
	if p.Syntax.Emit != nil && p.Silence == 0 {
		return 24 * time.Hour
	}
	return time.Hour
}

// VersionNote says what the newest plan version would correct in a query of version 2, or returns "".
func (p *Plan) VersionNote(name string) string {
	var faults []string
	if slices.ContainsFunc(p.Sources, func(s *plan.Source) bool { return p.CanBeLate(s) && s.Table.Watermark == nil }) && !p.FollowsClock() {
		faults = append(faults, fmt.Sprintf("a record that is more than %v late is dropped", p.Lateness))
	}
	if slices.ContainsFunc(p.Lookups, func(l *Lookup) bool { return l.Node.Source.Syntax.AsOf == nil }) {
		faults = append(faults, "a lookup does not wait for a row that comes after its record")
	}
	if !p.Version.IsOutdated() || p.Version.IsClosed() || faults == nil {
		return ""
	}
	return p.FaultWarning(name, strings.Join(faults, ", and "))
}

// ownDisorder returns by how much more than its inputs the query's results can be out of order.
func (p *Plan) ownDisorder() (disorder time.Duration) {
	if j := p.Interval; j != nil && j.IsLeft { // the join looks for unmatched rows up to one whole interval late
		disorder += max(j.After, 0) + j.Before + j.After + p.Lateness
	}
	for _, o := range p.Operators {
		if m, isMatch := o.Node.(*tree.Match); isMatch { // a match has the time of its last row, but may be decided only when WITHIN ends
			disorder += m.Within
		}
	}
	if p.WaitsForTime() {
		disorder += p.Settings.IdleTimeout
	}
	return disorder
}

// disorderOf returns that of the records which the other queries write to a topic. Queries have no cycles.
func (c *Completion) disorderOf(ctx context.Context, topic string, known map[string]time.Duration) time.Duration {
	if disorder, isKnown := known[topic]; isKnown {
		return disorder
	}
	known[topic] = 0
	for _, config := range c.Others {
		if config[wire.QueryOutputOption] != topic {
			continue
		}
		writer, err := Load(ctx, config)
		if err != nil { // it does not run either
			continue
		}
		var inherited time.Duration
		for _, s := range writer.Sources {
			if !writer.WaitsForTime() && !writer.IsLookedUp(s) { // otherwise, its lateness covers that
				inherited = max(inherited, c.disorderOf(ctx, s.Table.Name, known))
			}
		}
		known[topic] = max(known[topic], inherited+writer.ownDisorder())
	}
	return known[topic]
}

// noteDisorder is called for a query that begins.
func (c *Completion) noteDisorder(ctx context.Context) {
	p := c.plan
	var disorder time.Duration
	for _, s := range p.Sources {
		if p.impliesWatermarks && p.TakesWatermark(s) && !p.FollowsClock() {
			disorder = max(disorder, c.disorderOf(ctx, s.Table.Name, map[string]time.Duration{}))
		}
	}
	if disorder > 0 {
		c.config[disorderOption] = strconv.FormatInt(disorder.Milliseconds(), 10)
		p.allowDisorder(c.config)
	}
}

// allowDisorder adds the stored disorder to the usual lateness.
func (p *Plan) allowDisorder(config map[string]string) {
	ms, _ := strconv.ParseInt(config[disorderOption], 10, 64) // most queries have none
	if !slices.ContainsFunc(p.Sources, p.hasWatermark) {
		p.InheritedLateness = time.Duration(ms) * time.Millisecond
		p.Lateness += p.InheritedLateness
		p.shareLateness()
	}
}
