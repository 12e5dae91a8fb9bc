package redrive

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

const (
	// maxSpans limits the ranges of offsets in a cursor, which travels with each step.
	maxSpans = 50_000
	// maxGroups limits the share groups of a replay.
	maxGroups = 100
)

// counting is a replay's first pass over its records.
type counting struct {
	*replayRun
	chosen map[string]map[int32]offsets // the letters of each share group; nil for a group that no redrive would serve
	spans  int

	stretch stretch // of the current partition; empty before its first planned record
	skipped span    // the matches since its last planned record
}

// NewCursor returns the cursor for Count.
func (r *Replay) NewCursor(now time.Time) *Cursor {
	return &Cursor{Counted: now.Truncate(time.Millisecond), Period: r.Source.Period, request: r.checksum()}
}

// Count judges the selected records in some ranges, and plans in a new cursor to send those without an obstacle.
func (r *Replay) Count(ctx context.Context, c *Cursor, ranges []admin.Range) error {
	n := &counting{replayRun: r.newRun(c), chosen: map[string]map[int32]offsets{}}
	n.Notice = r.notice
	if r.To != "" {
		if _, err := n.target(ctx, r.Topic.Name, r.To); err != nil {
			return err
		}
	}
	for _, one := range ranges {
		n.stretch, n.skipped = stretch{partition: one.Partition}, span{}
		if err := r.Select(one, func(record *browse.Record) error { return n.count(ctx, record) }); err != nil {
			return err
		}
		if n.stretch.from < n.stretch.to {
			c.stretch = append(c.stretch, n.stretch)
		}
	}
	for _, group := range slices.Sorted(maps.Keys(n.chosen)) {
		if err := n.countGroup(ctx, group); err != nil {
			return err
		}
	}
	return nil
}

func (r *Replay) notice(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); len(r.Notices) < maxReasons && !slices.Contains(r.Notices, text) {
		r.Notices = append(r.Notices, text)
	}
}

func (n *counting) count(ctx context.Context, record *browse.Record) error {
	if record.Transaction != "" { // a copy would look committed
		n.exclude(record.Offset)
		return nil
	}
	k, err := record.Kafka(n.letters.Name)
	if err != nil {
		return err
	}
	n.cursor.Matches++
	l := n.asLetter(k)
	if isChosen, err := n.chooseForGroup(ctx, l); isChosen || err != nil {
		n.exclude(l.Offset)
		return err
	}
	var o *obstacle
	if first, twice := n.addSeen(l); twice {
		o = repeats(first)
	} else if _, o, err = n.judge(ctx, l, k, false); err != nil {
		return err
	}
	if o != nil {
		n.replay.leaveOut(l.Place, o, 1)
		n.exclude(l.Offset)
		return nil
	}
	if !l.isPlain {
		n.replay.Letters++
	} else if slices.ContainsFunc(k.Headers, func(h kgo.RecordHeader) bool { return h.Key == CopiedFrom }) {
		n.replay.Copies++
	}
	return n.plan(l.Offset)
}

func (n *counting) addSeen(l *letter) (first Place, twice bool) {
	if !l.isValid {
		return first, false
	}
	return n.seen.add(l)
}

// exclude keeps a match out of the stretch. Excluded matches with no planned one between them share a span.
func (n *counting) exclude(offset int64) {
	if n.skipped.from == n.skipped.to {
		n.skipped.from = offset
	}
	n.skipped.to = offset + 1
}

func (n *counting) plan(offset int64) error {
	s, skipped := &n.stretch, n.skipped
	isFirst := s.from == s.to
	s.to, n.skipped = offset+1, span{}
	n.cursor.Planned++
	if isFirst {
		s.from = offset
	} else if skipped.from < skipped.to {
		s.excluded = append(s.excluded, skipped)
		return n.addSpans(1)
	}
	return nil
}

func (n *counting) addSpans(spans int) error {
	if n.spans += spans; n.spans > maxSpans {
		return LimitError(fmt.Sprintf("the records to send are in more than %d separate ranges", maxSpans))
	}
	return nil
}

// chooseForGroup notes a letter that a redrive of its share group would return, if it is to go back to its origin.
func (n *counting) chooseForGroup(ctx context.Context, l *letter) (isChosen bool, _ error) {
	if l.group == "" || !l.isValid || n.replay.To != "" && n.replay.To != l.origin.topic {
		return false, nil
	}
	letters, isKnown := n.chosen[l.group]
	if !isKnown {
		if len(n.chosen) == maxGroups {
			return false, LimitError(fmt.Sprintf("the dead letters are from more than %d share groups", maxGroups))
		}
		switch err := n.newGroupRun(l.group, nil).describeChosen(ctx); {
		case err == nil:
			letters = map[int32]offsets{}
		case !errors.Is(err, errNotOfGroup):
			return false, err
		}
		n.chosen[l.group] = letters
	}
	if letters == nil {
		return false, nil
	}
	if err := n.permit(n.letters.Name, l.origin.topic); err != nil {
		return false, err
	}
	return true, n.addLetter(letters, l.Place)
}

func (n *counting) addLetter(letters map[int32]offsets, at Place) error {
	set := letters[at.Partition]
	before := len(set)
	set.add(at.Offset, at.Offset+1)
	letters[at.Partition] = set
	return n.addSpans(len(set) - before)
}

var returnedBefore = skip("an earlier redrive or replay has returned it, or has given it up")

// countGroup plans those of a group's chosen letters that its redrive would return now.
func (n *counting) countGroup(ctx context.Context, group string) error {
	chosen := n.chosen[group]
	if chosen == nil {
		return nil
	}
	planned, unseen := map[int32]offsets{}, map[int32]offsets{}
	for partition, letters := range chosen { // any order
		unseen[partition] = slices.Clone(letters)
	}
	var tooMany error
	g := n.newGroupRun(group, chosen)
	g.DryRun = true
	g.judged = func(l *letter, o *obstacle) {
		rest := unseen[l.Partition]
		rest.remove(l.Offset, l.Offset+1)
		unseen[l.Partition] = rest
		if o != nil {
			n.replay.leaveOut(l.Place, o, 1)
			return
		}
		n.cursor.Planned++
		n.replay.Letters++
		tooMany = n.addLetter(planned, l.Place)
	}
	if err := errors.Join(g.runChosen(ctx), tooMany); err != nil {
		return err
	}
	for _, partition := range slices.Sorted(maps.Keys(unseen)) {
		if rest := unseen[partition]; len(rest) > 0 {
			n.replay.leaveOut(Place{partition, rest[0].from}, returnedBefore, rest.count())
		}
	}
	n.cursor.addGroup(group, planned)
	return nil
}
