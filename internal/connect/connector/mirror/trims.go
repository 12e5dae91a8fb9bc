package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/streamcommit"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// Trims of stream applications
//
// A stream application trims its own topics (see package streamcommit), so a task that was behind meets a gap there. If the
// application's commits explain the gap, the task continues after it. But a trim is right only together with the commit before it,
// and with the rows that the application has written until then. Those reach the target later, and through other tasks. And the gap
// may have held tombstones for rows that the target still has.
//
// So the position keeps the gap, and the task warns of it, until the target has those rows and that commit. The task then deletes
// the rows of a changelog that precede the gap. The records of a repartition topic stay, because no task restores them.

// These fields hold position.gap, if there is one.
const gapApplicationField, gapEndField, gapCutField = host.PrivateField + "gap_application", host.PrivateField + "gap_end",
	host.PrivateField + "gap_cut"

// gapInterval is how often a task checks whether it can close its gaps.
const gapInterval = 2 * time.Second

// unknownCut is a gap.cut for a copy whose older rows the task cannot tell from those that the application needs.
const unknownCut = -1

// gap is a part of a partition that an application has trimmed before it was copied.
type gap struct {
	application string
	end         int64 // the source's offset after it
	cut         int64 // the target's rows before this offset precede it

	goal  *goal  // nil until the task has asked the source
	lacks string // what the last check has found, as a clause about the target
}

// goal is the state of one of an application's tasks on the source, at some time after a trim.
type goal struct {
	commits []streamcommit.Commit
	offsets map[admin.TopicPartition]int64 // how far the connector has to copy
}

func isChangelog(topic string) bool { return strings.HasSuffix(topic, "-changelog") }

// commitReader returns the commits of a group. It reads each group once.
type commitReader func(group string) ([]streamcommit.Commit, error)

func readCommits(ctx context.Context, client *kgo.Client) commitReader {
	known, failed := map[string][]streamcommit.Commit{}, map[string]error{}
	return func(group string) ([]streamcommit.Commit, error) {
		if _, isKnown := known[group]; isKnown {
			return known[group], failed[group]
		}
		known[group] = nil
		fetched, err := kadm.NewClient(client).FetchOffsets(kadm.RequireStable(ctx), group)
		if err = cmp.Or(err, fetched.Error()); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			failed[group] = fmt.Errorf("read the offsets of group %s: %w", group, admin.Explain(err, ""))
		}
		for _, o := range fetched.Sorted() {
			if o.At >= 0 {
				known[group] = append(known[group], streamcommit.Commit{Topic: o.Topic, Partition: o.Partition, Offset: o.At, Metadata: o.Metadata})
			}
		}
		return known[group], failed[group]
	}
}

// explainGaps finds the applications that have trimmed logs past their positions. The logs' starts are known.
func (t *task) explainGaps(ctx context.Context, logs []*sourceLog) {
	if t.continues() {
		return
	}
	commitsOf := readCommits(ctx, t.source)
	for _, l := range logs {
		if l.err != nil || l.at == nil || l.at.next >= l.start || l.diverges >= 0 {
			continue
		}
		var failure error
		for application := range streamcommit.Applications(l.Topic) {
			commits, err := commitsOf(application)
			if errors.Is(err, kerr.GroupAuthorizationFailed) {
				l.deniedGroups = append(l.deniedGroups, application)
			} else if err != nil {
				failure = err
			} else if floor, ok := streamcommit.Floor(application, l.Topic, l.Partition, commits); ok && l.start <= floor {
				l.trimmedBy, failure = application, nil
				break
			}
		}
		l.err = failure
	}
}

// explainTrim says what has happened to a log that starts after its position. It returns "" if that is no loss.
func (l *sourceLog) explainTrim() string {
	loss := trimmed(l.TopicPartition, l.at.next, l.start)
	switch {
	case l.trimmedBy != "":
		return ""
	case len(l.deniedGroups) > 0:
		return fmt.Sprintf("%s (if a stream application has trimmed them, allow the connector Describe on its group, such as %s, and restart it)",
			loss, strings.Join(l.deniedGroups, " or "))
	}
	return loss
}

// passGaps moves positions past the gaps that applications explain. The worker has written all records that precede them.
func (c *copier) passGaps(ctx context.Context, logs []*sourceLog) error {
	var passing []*sourceLog
	names := map[string]bool{}
	for _, l := range logs {
		isSameCopy := l.at != nil && !admin.IDsDiffer(l.at.copyID, l.copyID) && !admin.IDsDiffer(l.at.topicID, l.topicID)
		if _, loss := l.resume(); l.trimmedBy != "" && loss == "" && isSameCopy {
			passing, names[c.remote(l.Topic)] = append(passing, l), true
		}
	}
	if len(passing) == 0 {
		return nil
	}
	ends, err := admin.New(c.target, requestTimeout).EndOffsets(ctx, slices.Collect(maps.Keys(names))...)
	if err != nil {
		return admin.Explain(err, "")
	}
	for _, l := range passing {
		g := &gap{application: l.trimmedBy, end: l.start}
		if g.cut, l.err = ends.Of(c.remote(l.Topic), l.Partition); l.err != nil {
			continue
		}
		if !isChangelog(l.Topic) {
			g.cut = 0
		} else if c.config["transforms"] != "" { // they may choose another topic
			g.cut = unknownCut
		}
		c.host.Logger.Info("continuing after records that a stream application has trimmed", "topic", l.Topic, "partition", l.Partition,
			"application", g.application, "from", l.at.next, "to", l.start)
		at := *l.at
		at.next, at.epoch, at.gap, at.whole, at.beforeMarker, at.outOfRange = l.start, -1, g, mark{}, false, false
		l.at, l.unstored = &at, true
	}
	return nil
}

// skipOwnRow notes that the task leaves out a record that came from the target, whose original must therefore stay.
func (at *position) skipOwnRow() {
	if at.gap != nil && at.gap.cut > 0 {
		at.gap.cut = unknownCut
	}
}

// recallGaps warns of the gaps that earlier tasks have left open. It does not need the source, which may be gone for good.
func (c *copier) recallGaps(ctx context.Context) error {
	copies, err := c.copies(ctx)
	if err != nil {
		return err
	}
	for name, topic := range copies {
		original := strings.TrimPrefix(name, c.remote(""))
		if !streamcommit.MayBeInternal(original) || c.remote(original) != name || !c.mirrors(original) {
			continue
		}
		for _, partition := range topic.Partitions {
			p := admin.TopicPartition{Topic: original, Partition: partition.Partition}
			if at := c.stored(p); at != nil && at.gap != nil && host.Owns(c.config, p.Topic, p.Partition) {
				c.reached[p] = at
			}
		}
	}
	c.warnOfGaps()
	return nil
}

// openGaps returns the partitions with gaps, in order.
func (c *copier) openGaps() (open []admin.TopicPartition) {
	for p, at := range c.reached {
		if at.gap != nil {
			open = append(open, p)
		}
	}
	slices.SortFunc(open, func(a, b admin.TopicPartition) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return open
}

// warnOfGaps shows the first gap of each application in the task's status.
func (c *copier) warnOfGaps() {
	var warnings []string
	seen := map[string]bool{}
	for _, p := range c.openGaps() {
		if g := c.reached[p].gap; !seen[g.application] {
			seen[g.application], warnings = true, append(warnings, g.describe(p))
		}
	}
	c.host.SetCautions(warnings)
}

func (g *gap) describe(p admin.TopicPartition) string {
	lacks := cmp.Or(g.lacks, "has yet to catch up; do not start the application there until then")
	if g.cut == unknownCut {
		lacks = "keeps older rows that the application may have deleted; reset the application before you start it there, and set " +
			lossOption + "=continue to end this warning"
	}
	return fmt.Sprintf("the state of the stream application %s is incomplete on the target: it has trimmed records of topic %s before they "+
		"were copied, and the target %s", g.application, p.Topic, lacks)
}

// closeGaps ends the gaps for which the target has all that it needs, and returns their positions.
func (c *copier) closeGaps(ctx context.Context) (positions []connect.SourceRecord, _ error) {
	open := c.openGaps()
	if len(open) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := c.setGoals(ctx, open); err != nil {
		c.host.Logger.Warn("cannot read the state of a stream application", "error", err)
	}
	commitsOf := readCommits(ctx, c.target)
	for _, p := range open {
		at := c.reached[p]
		if !c.reading[p] || at.gap.goal == nil || at.gap.cut == unknownCut {
			continue
		}
		if at.gap.lacks = c.lacking(p, at.gap, commitsOf); at.gap.lacks != "" {
			continue
		}
		if err := c.deleteOlderRows(ctx, p, at); err != nil {
			at.gap.lacks = fmt.Sprintf("keeps older rows that the application may have deleted (%v); remove that cause, or set %s=continue "+
				"to accept them", err, lossOption)
			continue
		}
		at.gap = nil
		positions = append(positions, c.store(p, at))
	}
	c.warnOfGaps()
	return positions, nil
}

// setGoals gives each gap a goal: the commits of the application's task, and then the ends of its topics.
func (c *copier) setGoals(ctx context.Context, open []admin.TopicPartition) error {
	commitsOf, endsOf := readCommits(ctx, c.source), map[string]map[admin.TopicPartition]int64{}
	for _, p := range open {
		g := c.reached[p].gap
		if g.goal != nil || !c.reading[p] {
			continue
		}
		commits, err := commitsOf(g.application)
		if err == nil && endsOf[g.application] == nil {
			endsOf[g.application], err = c.endsOf(ctx, g.application)
		}
		if err != nil {
			return err
		}
		g.goal = &goal{offsets: maps.Clone(endsOf[g.application])}
		maps.DeleteFunc(g.goal.offsets, func(other admin.TopicPartition, _ int64) bool { return other.Partition != p.Partition })
		for _, commit := range commits {
			if input := (admin.TopicPartition{Topic: commit.Topic, Partition: commit.Partition}); input.Partition == p.Partition && c.mirrors(input.Topic) {
				g.goal.commits, g.goal.offsets[input] = append(g.goal.commits, commit), max(g.goal.offsets[input], commit.Offset)
			}
		}
	}
	return nil
}

// endsOf returns the ends of an application's topics on the source.
func (c *copier) endsOf(ctx context.Context, application string) (map[admin.TopicPartition]int64, error) {
	source := admin.New(c.source, requestTimeout)
	topics, err := source.Topics(ctx)
	if err != nil {
		return nil, err
	}
	var names []string
	topics = slices.DeleteFunc(topics, func(t admin.Topic) bool {
		return !slices.Contains(slices.Collect(streamcommit.Applications(t.Name)), application) || !c.mirrors(t.Name)
	})
	for _, t := range topics {
		names = append(names, t.Name)
	}
	listed, err := source.EndOffsets(ctx, names...)
	if err != nil {
		return nil, admin.Explain(err, "")
	}
	ends := map[admin.TopicPartition]int64{}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if ends[admin.TopicPartition{Topic: t.Name, Partition: p.Partition}], err = listed.Of(t.Name, p.Partition); err != nil {
				return nil, fmt.Errorf("find the end of partition %d of topic %s: %w", p.Partition, t.Name, err)
			}
		}
	}
	return ends, nil
}

// lacking says what the target lacks of a gap's goal. It returns "" if that is nothing.
func (c *copier) lacking(p admin.TopicPartition, g *gap, commitsOf commitReader) string {
	var behind []string
	for other, offset := range g.goal.offsets {
		if at := c.stored(other); offset > 0 && (at == nil || max(at.next, at.whole.end) < offset) {
			behind = append(behind, other.Topic)
		}
	}
	if len(behind) > 0 {
		return "lacks records of topic " + slices.Min(behind) + "; do not start the application there until the connector has caught up"
	}
	if !c.identity { // the application cannot use copies with other names
		return ""
	}
	commits, err := commitsOf(g.application)
	if err != nil {
		return fmt.Sprintf("does not show the application's commit (%v)", err)
	}
	floor, _ := streamcommit.Floor(g.application, p.Topic, p.Partition, commits) // a translated commit keeps the source's floors
	isMissing := func(wanted streamcommit.Commit) bool { return !includes(commits, wanted) }
	if isChangelog(p.Topic) && floor < g.end || slices.ContainsFunc(g.goal.commits, isMissing) {
		return "lacks the application's commit; if that lasts, mirror its group and its inputs with sync.group.offsets.enabled=true, " +
			"or leave its topics out with topics.exclude"
	}
	return ""
}

// includes reports whether translated commits have one that is as recent as the source's.
func includes(translated []streamcommit.Commit, wanted streamcommit.Commit) bool {
	return slices.ContainsFunc(translated, func(have streamcommit.Commit) bool {
		return have.Topic == wanted.Topic && have.Partition == wanted.Partition &&
			(have.Metadata == wanted.Metadata || supersedes(have.Metadata, wanted.Metadata))
	})
}

// supersedes reports whether two different metadata are those of an application's task, and the first is not the older.
func supersedes(metadata, other string) bool {
	a, isOfTask := streamcommit.Parse(metadata)
	b, isOtherOfTask := streamcommit.Parse(other)
	return metadata != other && isOfTask && isOtherOfTask && a.Time >= b.Time
}

// deleteOlderRows deletes the target's rows that precede a gap.
func (c *copier) deleteOlderRows(ctx context.Context, p admin.TopicPartition, at *position) error {
	if at.gap.cut == 0 {
		return nil
	}
	name, target := c.remote(p.Topic), kadm.NewClient(c.target)
	if c.identity {
		groups, err := target.ListGroups(ctx) // unlike DescribeGroups, it has groups of all types
		if err != nil {
			return admin.Explain(err, "")
		} else if groups[at.gap.application].State != "Empty" {
			return errors.New("the application's group is in use there")
		}
	}
	topics, err := admin.New(c.target, requestTimeout).Topics(ctx, name)
	if err != nil {
		return err
	} else if len(topics) != 1 || admin.IDsDiffer(at.copyID, topics[0].ID) {
		return errors.New("the copy was created again")
	}
	offsets := kadm.Offsets{}
	offsets.Add(kadm.Offset{Topic: name, Partition: p.Partition, At: at.gap.cut})
	deleted, err := target.DeleteRecords(ctx, offsets)
	if err = cmp.Or(err, deleted.Error()); err != nil {
		return fmt.Errorf("the connector needs Delete on %s, whose cleanup.policy must include delete: %w", name, admin.Explain(err, ""))
	}
	return nil
}
