package continuous

// Each step that writes results when time passes commits how far it has come. Before one generation of a query takes the place of another,
// all these steps of both reach the same watermark.

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamhook"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// StepClock is the time of such a step. All its numbers are milliseconds.
type StepClock struct {
	Name     string // in the streams library
	finished string // the name of the committed time up to which it has written its results
	// Lateness is how far its event time is ahead of its watermark, and skew how far the committed time is.
	Lateness, skew int64
	readsTopics    bool
}

// Clocks returns one for each such step.
func (p *Plan) Clocks() (all []StepClock) {
	for _, g := range p.Groups {
		c := StepClock{Name: g.Step, finished: g.Step, Lateness: g.Lateness.Milliseconds(), readsTopics: g.ReadsTopics}
		if g.Window.IsSession() {
			c.skew = -g.Window.Size.Milliseconds()
		} else if p.Version.Has(planversion.Batches) {
			c.finished = streamhook.FinishedName(g.Step)
		}
		if g.Closes {
			all = append(all, c)
		}
	}
	for _, o := range p.Operators {
		if o.Window != nil {
			all = append(all, StepClock{o.Step, streamhook.FinishedName(o.Step), o.Lateness.Milliseconds(), 0, o.ReadsTopics})
		}
	}
	if j := p.Interval; j != nil && j.IsLeft {
		const unmatched = JoinStep + "-left-shared-join-store"
		all = append(all, StepClock{unmatched, unmatched, p.Lateness.Milliseconds(), p.Lateness.Milliseconds(), true})
	}
	return all
}

// HighestWatermark returns that of all tasks, or -1.
func (p *Plan) HighestWatermark(commits map[admin.TopicPartition]Commit) int64 {
	highest := int64(-1)
	for _, c := range p.Clocks() {
		for _, commit := range commits {
			if at, exists := commit.Emitted[streamcommit.TimeKey(c.Name)]; exists && at >= 0 && c.readsTopics {
				highest = max(highest, at-c.skew)
			}
		}
	}
	return highest
}

// HasFinished reports whether all tasks have written their results up to a watermark.
func (p *Plan) HasFinished(commits map[admin.TopicPartition]Commit, watermark int64) bool {
	var held int64 // an open match keeps later steps behind
	for _, o := range p.Operators {
		if m, isMatch := o.Node.(*tree.Match); isMatch {
			held += m.Within.Milliseconds() + 1
		}
	}
	for _, c := range p.Clocks() {
		needed := watermark
		if !c.readsTopics {
			needed -= held
		}
		for _, commit := range commits {
			_, hasClock := commit.Emitted[streamcommit.TimeKey(c.Name)]
			if hasClock && watermark >= 0 && commit.Emitted[streamcommit.TimeKey(c.finished)]-c.skew < needed {
				return false
			}
		}
	}
	return true
}

// SharesTimeWith reports whether the watermarks of two plans mean the same.
func (p *Plan) SharesTimeWith(other *Plan) bool {
	isSame := func(a *plan.Source) bool {
		return !slices.ContainsFunc(other.Sources, func(b *plan.Source) bool {
			return a.Table.Name == b.Table.Name && a.Time != nil && b.Time != nil && timeName(a) != timeName(b)
		})
	}
	hasSameZone := p.HasLocalTimes() == other.HasLocalTimes() && (!p.HasLocalTimes() || p.Settings.Zone.String() == other.Settings.Zone.String())
	return hasSameZone && p.FollowsClock() == other.FollowsClock() && allOf(p.Sources, isSame)
}
