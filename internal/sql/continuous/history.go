package continuous

// A new generation computes its state from the records that the inputs still have. This file refuses the rebuilds for which these do not
// suffice, or which would write what the previous generation has written.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/flink"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// HasTopic reports whether a topic exists.
func HasTopic(ctx context.Context, cluster *tables.Cluster, name string) (bool, error) {
	_, err := cluster.Admin().FreshTopics(ctx, name)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); isMissing {
		return false, nil
	}
	return err == nil, err
}

// HasRecords is false for a topic that does not exist.
func HasRecords(ctx context.Context, cluster *tables.Cluster, name string) (bool, error) {
	topic, err := cluster.Topic(ctx, syntax.Name{Text: name})
	if _, isMissing := errors.AsType[*syntax.Error](err); isMissing {
		return false, nil
	} else if err != nil {
		return false, err
	}
	ranges, err := cluster.Ranges(ctx, topic, admin.Position{Kind: admin.Earliest}, false)
	return browse.Length(ranges) > 0, err
}

// ParseStart returns the topic's id and the offsets in an entry of a journal with StartPrefix.
func ParseStart(entry string) (id string, offsets []int64) {
	id, list, _ := strings.Cut(entry, " ")
	for text := range strings.FieldsSeq(list) {
		offset, _ := strconv.ParseInt(text, 10, 64) // 0 would show as a gap
		offsets = append(offsets, offset)
	}
	return id, offsets
}

// expiredInput is one that has lost records since the stored query started.
type expiredInput struct {
	*plan.Source
	topic   admin.Topic
	trimmed []admin.Range // nil if compaction or a new topic has taken them
}

// expiredInputs leaves out the tables that have all their rows.
func (c *Completion) expiredInputs(ctx context.Context) (all []expiredInput, err error) {
	starts := map[string]string{}
	note := func(r *browse.Record) { starts[string(r.Key)] = string(r.Value) }
	if _, err := c.Cluster.ReadAll(ctx, c.Stored[wire.QueryApplicationOption]+JournalSuffix, note); err != nil || !c.hasOffsets {
		return nil, err
	}
	for _, s := range c.plan.Sources {
		isTable := s.Table.Read == tables.CurrentRows
		if isTable && !s.Table.MayLackStart || !slices.Contains(c.earlier.Inputs(), s.Table.Name) {
			continue
		}
		topic, ranges, err := Ranges(ctx, c.Cluster, s)
		if err != nil {
			return nil, err
		}
		configs, err := c.Cluster.Configs(ctx, topic.Name)
		if err != nil {
			return nil, err
		}
		id, offsets := ParseStart(starts[StartPrefix+topic.Name])
		if c.earlier.Version.IsClosed() { // its journal is younger than its state
			latest, _ := StartOffsets(c.Stored)
			offsets = latest[Identity(topic)]
		}
		offsets = append(offsets, make([]int64, len(ranges))...)
		trimmed := slices.DeleteFunc(ranges, func(r admin.Range) bool { return r.From <= offsets[r.Partition] })
		isOther := id != "" && id != topic.ID && !c.Cluster.Admin().Links.IsWholeCopy(ctx, id, topic.ID)
		if isOther || !isTable && tables.IsCompacted(configs) {
			all = append(all, expiredInput{s, topic, nil})
		} else if len(trimmed) > 0 {
			all = append(all, expiredInput{s, topic, trimmed})
		}
	}
	return all, nil
}

func (c *Completion) checkNothingExpired(ctx context.Context) error {
	expired, err := c.expiredInputs(ctx)
	if err != nil || expired == nil || !c.earlier.RemembersRecords() {
		return err
	}
	return c.lacksHistory(expired[0], "")
}

// lacksHistory takes a better remedy than consent, or "".
func (c *Completion) lacksHistory(in expiredInput, remedy string) error {
	cause := "has lost its oldest records"
	if in.trimmed == nil {
		cause = "is compacted or was created again"
	}
	if c.isForced() {
		return nil
	}
	return refuse("%s %s, so a rebuild would lack records that the query has counted; %s%s", in.Table.Name, cause, remedy, ForceRemedy)
}

func (c *Completion) checkTableHistory(ctx context.Context) error {
	p := c.plan
	switch skips := func(s *plan.Source) bool { return StartOf(s, c.Given[FromOption]).Mode != flink.Earliest }; {
	case c.isForced() || !c.hasOffsets:
		return nil
	case len(p.Lookups) > 0:
		return c.needConsent("a rebuild would look up old records in today's %s, and so revise the past", p.Lookups[0].Source.Table.Name)
	case p.Clock != nil:
		return c.needConsent("a rebuild would give old records today's PROCTIME(), and so revise the past")
	case c.startsElsewhere() && slices.ContainsFunc(p.Sources, skips):
		return c.needConsent("a rebuild from other offsets would lack records that the query has counted")
	}
	expired, err := c.expiredInputs(ctx)
	if err != nil {
		return err
	}
	floor := FloorOf(c.Stored)
	if !p.splitsByTimeLike(c.earlier) || len(c.lostColumns()) > 0 {
		if expired != nil {
			return c.lacksHistory(expired[0], c.keepingRemedy())
		} else if floor > 0 {
			return c.needConsent("a rebuild would delete the rows of the windows whose records have expired")
		}
		return nil
	}
	if expired != nil {
		complete, err := c.completeFrom(ctx, expired)
		if err != nil {
			return err
		}
		floor = max(floor, p.alignWithWindows(complete))
		if isPassed, err := c.hasPassed(ctx, floor); err != nil || complete < 0 || !isPassed {
			return cmp.Or(err, c.lacksHistory(expired[0], ""))
		}
	}
	if floor > 0 {
		c.config[floorOption] = strconv.FormatInt(floor, 10)
	}
	return nil
}

func (c *Completion) checkStreamHistory(ctx context.Context) error {
	if !c.plan.NeedsHistory() || c.isForced() {
		return nil
	}
	expired, err := c.expiredInputs(ctx)
	if err != nil || expired == nil {
		return err
	}
	complete, err := c.completeFrom(ctx, expired)
	if err != nil {
		return err
	}
	if isPassed, err := c.hasPassed(ctx, complete); err != nil || complete < 0 || !isPassed {
		return cmp.Or(err, c.lacksHistory(expired[0], ""))
	}
	return nil
}

// checkTakeover is for a stream, whose new generation must know what the previous one has written.
func (c *Completion) checkTakeover() error {
	p, earlier := c.plan, c.earlier
	if p.Silence > 0 && earlier.Silence > 0 {
		if p.carriesSilence = p.keyTypes() == earlier.keyTypes(); p.carriesSilence {
			c.config[carriesOption] = "true"
		} else if err := c.needConsent("with another PER, EMIT FIRST would repeat results"); err != nil {
			return err
		}
	}
	isLeft := func(p *Plan) bool { return p.Interval != nil && p.Interval.IsLeft }
	switch own, others := p.deduplications(), earlier.deduplications(); {
	case own != nil && others != nil && !slices.Equal(own, others):
		return c.needConsent("the deduplication would get other rows or keys, so it could repeat a key, or never write one")
	case isLeft(p) && isLeft(earlier) && p.Interval.After != earlier.Interval.After:
		return c.needConsent("with another interval, the left join would repeat or omit some rows without a match")
	case p.WaitsForTime() && earlier.WaitsForTime() && !p.SharesTimeWith(earlier):
		return c.needConsent("with another event time, the query could repeat or omit the results that are due now")
	case p.ClosesWindows && earlier.ClosesWindows && !slices.EqualFunc(p.windows(), earlier.windows(), isSameWindow):
		return c.needConsent("the new windows would overlap the last old ones, or leave a gap after them")
	case p.FollowsClock() && p.WaitsForTime():
		return c.needConsent("the open windows of PROCTIME() cannot be computed again")
	}
	return nil
}

func (p *Plan) keyTypes() (text string) {
	for _, c := range p.Output.Key {
		text += fmt.Sprint(c.Name, " ", c.Expr.Type.Kind, ";")
	}
	return text
}

// deduplications says which keys each has seen.
func (p *Plan) deduplications() (all []string) {
	for _, o := range p.Operators {
		if _, isRank := o.Node.(*tree.Rank); isRank && o.Sequence != nil {
			all = append(all, fmt.Sprint(p.rowsOf(o.Node)))
		}
	}
	return all
}

// RemembersRecords reports whether a result can depend on more than one record of the streams, apart from EMIT FIRST.
func (p *Plan) RemembersRecords() bool {
	return p.Interval != nil || p.Groups != nil || p.Operators != nil
}

// NeedsHistory reports whether a new generation of a stream has to read the records that the previous one has passed.
func (p *Plan) NeedsHistory() bool {
	_, isBounded := p.memorySpan()
	return p.RemembersRecords() && !(isBounded && p.FollowsClock())
}

// memorySpan returns how far the records of a result can be before its time.
func (p *Plan) memorySpan() (span time.Duration, isBounded bool) {
	isBounded = allOf(p.Groups, func(g *Group) bool { return g.Window != nil && !g.Window.IsSession() })
	for _, o := range p.Operators {
		m, isMatch := o.Node.(*tree.Match)
		if isMatch {
			span += m.Within
		}
		isBounded = isBounded && (isMatch || o.Sequence == nil && (o.Window != nil || o.KeepsWindows))
	}
	for _, w := range p.windows() {
		span += w.Size
	}
	if j := p.Interval; j != nil {
		span += j.Before.Abs() + j.After.Abs()
	}
	return span, isBounded
}

func (p *Plan) windows() (all []*plan.Window) {
	tree.Walk(p.Root, func(n tree.Node) {
		if w, isWindow := n.(*tree.Window); isWindow {
			all = append(all, w.Window)
		}
	})
	return all
}

func isSameWindow(a, b *plan.Window) bool {
	return a.Function == b.Function && a.Size == b.Size && a.Slide == b.Slide
}

// splitsByTimeLike reports whether the timestamp of a row tells its window, and an earlier plan has the same windows and keys.
func (p *Plan) splitsByTimeLike(earlier *Plan) bool {
	_, isBounded := p.memorySpan()
	tumbles := allOf(p.windows(), func(w *plan.Window) bool { return w.Function == syntax.Tumble })
	return isBounded && p.windows() != nil && (tumbles || p.LastGroup() != nil && p.LastGroup().Closes) &&
		slices.EqualFunc(p.windows(), earlier.windows(), isSameWindow) && p.SharesTimeWith(earlier) && p.keyShape() == earlier.keyShape()
}

// alignWithWindows returns the last start of a window that is not after a time. If they tumble, the rows from there on are complete too.
func (p *Plan) alignWithWindows(ms int64) int64 {
	widest := slices.MaxFunc(p.windows(), func(a, b *plan.Window) int { return cmp.Compare(a.Size, b.Size) })
	if widest.Function != syntax.Tumble || ms < 0 {
		return ms
	}
	return widest.SliceStart(ms)
}

// completeFrom returns the event time from which results need no expired record, or -1.
func (c *Completion) completeFrom(ctx context.Context, expired []expiredInput) (ms int64, err error) {
	span, isBounded := c.plan.memorySpan()
	for _, in := range expired {
		if !isBounded || in.trimmed == nil || in.Time == nil {
			return -1, nil
		}
		for _, r := range in.trimmed {
			last, err := c.lastExpiredTime(ctx, in, r)
			if err != nil {
				return -1, err
			}
			ms = max(ms, last)
		}
	}
	return ms + (span + c.plan.Lateness).Milliseconds(), nil
}

// lastExpiredTime judges by the first record that is left, or else by the latest one that the stored query has read. The record may
// be late, so its timestamp counts too, unless that is after all events, as in a backfill.
func (c *Completion) lastExpiredTime(ctx context.Context, in expiredInput, r admin.Range) (ms int64, err error) {
	commits, err := CommitsOf(ctx, c.Cluster, c.Stored[wire.QueryApplicationOption])
	if err != nil {
		return 0, err
	}
	times, ms := c.plan.NewTimeReader(in.Source, c.Cluster.Schemas), commits[r.TopicPartition].Time
	source := browse.NewSource(c.Cluster.Client, in.topic, c.Cluster.Timeout)
	err = source.Scan(ctx, r.Partition, r.From, r.To, func(found *browse.Record) error {
		first := tables.Record{Partition: r.Partition, Offset: found.Offset, Timestamp: found.Timestamp, Key: found.Key, Value: found.Value}
		for _, h := range found.Headers() {
			first.NoteHeader(h.Key, h.Value)
		}
		eventTime, hasTime, _ := times.Read(ctx, &first, time.Now()) // the task reports a bad one
		if arrival := c.plan.ClockAt(found.Timestamp); arrival <= ms {
			ms = max(eventTime, arrival)
		} else if hasTime {
			ms = eventTime
		}
		return browse.ErrStop
	})
	return ms, err
}

// hasPassed reports whether the stored query is done with the results before a time.
func (c *Completion) hasPassed(ctx context.Context, ms int64) (bool, error) {
	commits, err := CommitsOf(ctx, c.Cluster, c.Stored[wire.QueryApplicationOption])
	watermark := c.earlier.HighestWatermark(commits)
	for partition, commit := range commits {
		if slices.Contains(c.earlier.Inputs(), partition.Topic) {
			watermark = max(watermark, commit.Time-c.earlier.Lateness.Milliseconds())
		}
	}
	return watermark >= ms, err
}

// Commit is how far a task has come in one partition.
type Commit struct {
	Offset int64
	streamcommit.Metadata
}

// CommitsOf returns those of an application's group.
func CommitsOf(ctx context.Context, cluster *tables.Cluster, application string) (map[admin.TopicPartition]Commit, error) {
	commits, err := cluster.Admin().Groups.Commits(ctx, application)
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); err != nil && !isMissing {
		return nil, fmt.Errorf("read the query's offsets: %w", err)
	}
	all := map[admin.TopicPartition]Commit{}
	for partition, c := range commits {
		metadata, _ := streamcommit.Parse(*c.Metadata) // a skipped partition has none
		all[partition] = Commit{c.Offset, metadata}
	}
	return all, nil
}

// FloorOf returns the time before which the output keeps the rows of an earlier generation, or 0.
func FloorOf(config map[string]string) int64 {
	ms, _ := strconv.ParseInt(config[floorOption], 10, 64) // assigned by Complete
	return ms
}
