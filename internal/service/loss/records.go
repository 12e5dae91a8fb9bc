package loss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// cut is the removal of a topic's oldest records, or of all.
type cut struct {
	topic admin.Topic
	// starts, before and ends have the old start, the new start and the end of each partition that loses offsets.
	starts, before, ends map[int32]int64
	records              diagnose.Amount // that consumers can see
	unread               error           // why some partitions are missing
	uncompared           string          // why it is unknown whether compaction removes any
}

func (c *cut) isEmpty() bool { return len(c.before) == 0 && c.unread == nil }

// share returns the largest part of a partition's offsets that the cut removes. It is 1 if that is not known.
func (c *cut) share() (largest float64) {
	if c.unread != nil {
		return 1
	}
	for n, before := range c.before { // any order
		end := max(c.ends[n], before)
		largest = max(largest, float64(before-c.starts[n])/float64(end-c.starts[n]))
	}
	return largest
}

func (c *cut) loss(what string) Loss {
	l := Loss{Of: "topic " + c.topic.Name, What: what, topic: c.topic.Name, topicID: c.topic.ID}
	if c.unread != nil {
		l.skip("the number of records", admin.Reason(c.unread))
	}
	return l
}

// cutAt finds the records of a topic that are before a position. It leaves out the partitions without a leader, and
// the result then says so.
func (s Surveyor) cutAt(ctx context.Context, t admin.Topic, at admin.Position) *cut {
	var partitions []admin.TopicPartition
	var unread error
	for _, p := range t.Partitions {
		if p.Leaderless() {
			unread = fmt.Errorf("partition %d has no leader", p.Partition)
		} else {
			partitions = append(partitions, admin.TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
	}
	var plan []admin.Trim
	if len(partitions) > 0 {
		var err error
		if plan, err = s.Admin.PlanTrim(ctx, partitions, at); err != nil {
			unread = err
		}
	}
	c := cutOf(t, plan)
	c.unread, c.records.Unknown = unread, c.records.Unknown || unread != nil
	return c
}

func cutOf(t admin.Topic, plan []admin.Trim) *cut {
	c := &cut{topic: t, starts: map[int32]int64{}, before: map[int32]int64{}, ends: map[int32]int64{}}
	for _, p := range plan {
		if p.Topic == t.Name && p.After > p.Before {
			c.starts[p.Partition], c.before[p.Partition] = p.Before, p.After
			c.records = c.records.Add(p.Records)
		}
	}
	return c
}

// named returns a topic. If that fails, the topic has only its name.
func (s Surveyor) named(ctx context.Context, name string) (admin.Topic, error) {
	topics, err := s.Admin.FreshTopics(ctx, name)
	if err != nil {
		return admin.Topic{Name: name}, err
	}
	return topics[0], nil
}

// Deletion returns what deleting topics loses. It leaves out those that do not exist, or are empty and unused.
func (s Surveyor) Deletion(ctx context.Context, names []string, permanent bool) Report {
	return s.deletion(ctx, names, bypassed(permanent))
}

// bypassed returns the reason for which a permanent deletion cannot be undone, and "" for other deletions.
func bypassed(permanent bool) string {
	if permanent {
		return "--permanent passes the trash by"
	}
	return ""
}

func (s Surveyor) deletion(ctx context.Context, names []string, bypass string) Report {
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	needs := sync.OnceValue(func() needs { return s.needs(ctx) })
	go needs()
	cuts := admin.Each(names, func(name string) *cut {
		t, err := s.named(ctx, name)
		if errors.Is(err, admin.ErrNotFound) {
			return cutOf(t, nil)
		} else if err != nil {
			return &cut{topic: t, unread: err, records: diagnose.Amount{Unknown: true}}
		}
		c := s.cutAt(ctx, t, admin.Position{Kind: admin.Latest})
		c.ends = c.before
		return c
	})
	report := s.examine(ctx, cuts, wire.TopicDeleted, bypass)
	return needs().addTo(report, cuts)
}

// Trim returns what a planned trim loses.
func (s Surveyor) Trim(ctx context.Context, plan []admin.Trim, permanent bool) Report {
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	names := map[string]bool{}
	for _, p := range plan {
		if p.After > p.Before {
			names[p.Topic] = true
		}
	}
	cuts := admin.Each(slices.Sorted(maps.Keys(names)), func(name string) *cut {
		t, _ := s.named(ctx, name) // without the partitions, the delayed records are not checked
		c := cutOf(t, plan)
		ends, _ := s.Admin.EndOffsets(ctx, name) // without them, the counts are upper bounds
		for partition := range c.before {        // any order
			c.ends[partition] = admin.OrUnknown(ends.Known(name, partition))
		}
		return c
	})
	return s.examine(ctx, cuts, wire.RecordsTrimmed, bypassed(permanent))
}

// Trimmed returns the losses of a trim that has been made. A topic in which it has failed altogether has none.
func (r Report) Trimmed(done []admin.Trim) (lost Report) {
	for _, l := range r {
		failed := slices.ContainsFunc(done, func(t admin.Trim) bool { return t.Topic == l.topic && t.Error != "" })
		if failed {
			l.What = "a part of " + l.What
		}
		if slices.ContainsFunc(done, func(t admin.Trim) bool { return t.Topic == l.topic && t.Error == "" && t.After > t.Before }) {
			lost = append(lost, l)
		}
	}
	return lost
}

// examine describes the cuts that remove anything. bypass says why the change passes the trash by, if it does.
func (s Surveyor) examine(ctx context.Context, cuts []*cut, cause wire.TrashCause, bypass string) Report {
	if cause != wire.TopicDeleted {
		cuts = slices.DeleteFunc(cuts, (*cut).isEmpty)
	}
	if len(cuts) == 0 {
		return nil
	}
	all := cuts
	users := sync.OnceValue(func() users { return s.users(ctx, topicsOf(all)) })
	go users()
	if cuts = slices.DeleteFunc(slices.Clone(all), (*cut).isEmpty); len(cuts) == 0 {
		return users().ofEmpty(all)
	}
	readers := sync.OnceValue(func() readers { return s.readers(ctx) })
	go readers()
	trash := s.forecast(ctx, topicsOf(cuts))
	report := admin.Each(cuts, func(c *cut) Loss {
		l := c.loss(c.records.Records())
		if cause != wire.RetentionShortened { // retention waits for delayed records
			s.addDelayed(ctx, &l, c, trash.err == nil)
		}
		s.addReaders(ctx, &l, c, readers(), cause == wire.TopicDeleted)
		users().add(&l)
		if l.Irreversible = bypass; bypass == "" {
			trash.decide(&l, cause, c.share())
		}
		return l
	})
	if bypass == "" {
		trash.addPushedOut(report)
	}
	return append(report, users().ofEmpty(all)...)
}

func topicsOf(cuts []*cut) (names []string) {
	for _, c := range cuts {
		names = append(names, c.topic.Name)
	}
	return names
}

// addDelayed counts the delayed records that are not due yet. A leader knows only how many the whole partition has.
func (s Surveyor) addDelayed(ctx context.Context, l *Loss, c *cut, isGregor bool) {
	if !isGregor { // other brokers may misread the question
		rules := s.Admin.RecordRules(ctx, c.topic.Name)
		if rules.Unknown != nil {
			l.skip("delayed records", admin.ConfigsReason(rules.Unknown))
		}
		if !rules.Timed {
			return
		}
	}
	found := s.Admin.Delayed(ctx, c.topic)
	var pending diagnose.Amount
	l.Delayed = map[int32]diagnose.Amount{}
	for partition, before := range c.before { // any order
		d, known := found[partition]
		one := diagnose.Amount{N: d.Pending, UpTo: d.Pending > 0 && before != c.ends[partition], Unknown: !known}
		if one.UpTo {
			one.N = min(one.N, before-c.starts[partition])
		}
		if pending = pending.Add(one); one.N > 0 {
			l.Delayed[partition] = one
		}
	}
	if pending.Unknown {
		l.skip("delayed records", "a leader has not counted them")
	}
	if pending.N > 0 {
		l.What += " and " + counted(pending, "delayed record") + " that " + diagnose.Verb(pending.N, "is", "are") + " not due yet"
	}
}

func counted(a diagnose.Amount, noun string) string {
	if a.UpTo {
		return "up to " + diagnose.Count(a.N, noun)
	}
	return diagnose.Count(a.N, noun)
}

// readers are the groups that the user can see.
type readers struct {
	byTopic    map[string][]admin.Group // each has only its offsets in that topic
	incomplete string                   // why there may be more
}

func (s Surveyor) readers(ctx context.Context) (r readers) {
	groups, err := s.Admin.Groups.Lags(ctx, "")
	if err != nil {
		r.incomplete = admin.Reason(err)
	} else if !s.Admin.Administers(ctx) {
		r.incomplete = "you may not be allowed to see all"
	}
	r.byTopic = map[string][]admin.Group{}
	for _, g := range groups {
		offsets := map[string][]admin.GroupOffset{}
		for _, o := range g.Offsets {
			offsets[o.Topic] = append(offsets[o.Topic], o)
		}
		for topic, own := range offsets { // any order
			g.Offsets = own
			r.byTopic[topic] = append(r.byTopic[topic], g)
		}
	}
	return r
}

// addReaders names the groups that have not finished the records, and those whose positions go with a deleted topic.
func (s Surveyor) addReaders(ctx context.Context, l *Loss, c *cut, r readers, deleted bool) {
	var positioned []string
	groups := r.byTopic[c.topic.Name]
	unfinished := s.unfinished(ctx, c, groups)
	for i, g := range groups {
		if slices.ContainsFunc(g.Offsets, func(o admin.GroupOffset) bool { return o.Committed != nil }) {
			positioned = append(positioned, g.Group)
		}
		switch left := unfinished[i]; {
		case left.Unknown:
			l.skip("the progress of group "+g.Group, "its lag is unknown")
		case left.N == 0:
		case g.Type == admin.ShareType:
			l.detail("share group %s has not finished %s", g.Group, counted(left, "job"))
		default:
			l.detail("group %s has not read %s", g.Group, counted(left, "record"))
		}
	}
	if n := len(positioned); n > 0 && deleted {
		l.detail("the committed offsets of %s %s go with the topic", diagnose.Verb(n, "group", "groups"), strings.Join(positioned, ", "))
	}
	if r.incomplete != "" {
		l.skip("the groups that read it", r.incomplete)
	}
}

// unfinished counts the records of a cut that each group has yet to process.
func (s Surveyor) unfinished(ctx context.Context, c *cut, groups []admin.Group) []diagnose.Amount {
	type owner struct {
		group int
		lag   int64
	}
	totals := make([]diagnose.Amount, len(groups))
	var partly []admin.Range
	var owners []owner // of those ranges
	for i, g := range groups {
		for _, o := range g.Offsets {
			before, affected := c.before[o.Partition]
			switch lag := o.Amount(); {
			case !affected || o.Committed != nil && *o.Committed >= before:
			case lag.Unknown || lag.N == 0 || o.End != nil && *o.End <= before:
				totals[i] = totals[i].Add(lag)
			default:
				partition := admin.TopicPartition{Topic: o.Topic, Partition: o.Partition}
				from := max(admin.OrUnknown(o.Committed), c.starts[o.Partition])
				partly = append(partly, admin.Range{TopicPartition: partition, From: from, To: before})
				owners = append(owners, owner{i, lag.N})
			}
		}
	}
	for i, records := range s.Admin.CountRanges(ctx, partly, true) {
		o := owners[i]
		records.N = min(records.N, o.lag)
		// A share group may have finished records after its start offset.
		records.UpTo = records.UpTo || groups[o.group].Type == admin.ShareType
		totals[o.group] = totals[o.group].Add(records)
	}
	return totals
}
