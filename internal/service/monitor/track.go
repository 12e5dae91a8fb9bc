package monitor

import (
	"cmp"
	"context"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// Time lag is how long the oldest unread record has been waiting. The record's timestamp is a poor measure, because
// producers set it: a group that reads an import of last year's data would appear to be a year behind. Dividing the lag
// by a rate gives a result that jumps whenever the traffic changes. So a tracker records each partition's end offset
// over time (see mark), and looks up when the end offset passed the committed offset. It falls back to timestamps only
// for records that are older than its first mark.

const (
	// A rate is measured over a period that varies between one and two times the window. The window for groups is long,
	// because they commit offsets only periodically.
	topicWindow, groupWindow = 10 * time.Second, time.Minute
	// minTopicSpan and minGroupSpan are how long a topic or a group has to be watched before its rates mean anything.
	minTopicSpan, minGroupSpan = time.Second, 10 * time.Second
	// maxCommitInterval is the longest that a running consumer is expected to go without a commit.
	maxCommitInterval = 10 * time.Minute
	// maxProbes and probeTimeout limit how many positions one snapshot probes, and for how long.
	maxProbes, probeTimeout = 200, time.Second
	probesAtOnce            = 16 // each holds a response with records
	// To find a hot key, a tracker samples hotKeySample records, at most once per hotKeyInterval.
	hotKeySample, hotKeyInterval = 1000, time.Minute
)

// tracker takes snapshots, and derives the values that need more than one snapshot, such as rates.
type tracker struct {
	options  Options
	client   *kgo.Client
	brokers  *admin.Client
	previous *View
	topics   map[string][]partitionTrack // by topic id and name
	watched  map[string]*groupTrack
	// showConnectors makes the connectors that the brokers report part of the snapshots.
	showConnectors bool
	hiddenTopic    string // see checkUnlisted
	stepTimeout    time.Duration
}

type groupTrack struct {
	seen       time.Time
	departures []time.Time
	positions  map[diagnose.PartitionID]*track
}

func newTracker(client *kgo.Client, o Options) *tracker {
	return &tracker{options: o, client: client, brokers: admin.New(client, stepTimeout), previous: &View{},
		watched: map[string]*groupTrack{}, stepTimeout: stepTimeout}
}

// snapshot returns the state of the cluster. If the cluster does not answer, it returns a copy of the previous snapshot
// with Failure set.
func (t *tracker) snapshot(ctx context.Context) *View {
	v, err := t.collect(ctx)
	if err != nil {
		stale := *t.previous
		v = &stale
		v.Failure = admin.Explain(err, "").Error()
		v.NotChecked.Add(diagnose.PartCluster, "the cluster does not answer")
	}
	v.Time, v.LagLimit, v.FirstSeen = time.Now().UTC(), t.options.LagLimit, t.previous.FirstSeen
	if err == nil {
		dateConnectors(v, t.previous)
		v.Events = t.events(v)
		t.measure(ctx, v)
	}
	seen := map[string]time.Time{}
	v.Found = v.Problems()
	for _, p := range v.Found {
		seen[p.ID] = p.Since
	}
	v.FirstSeen, t.previous = seen, v
	return v
}

// mark records the value of an offset at a point in time. The time is in Unix milliseconds.
type mark struct{ time, offset int64 }

// rate measures how fast an offset grows.
type rate struct{ older, newer mark }

// observe adds a measurement and returns the offset's growth per second. It returns diagnose.Unknown if the
// measurements span less than minSpan.
func (r *rate) observe(now mark, window, minSpan time.Duration) float64 {
	switch {
	case now.offset < 0:
		return diagnose.Unknown
	case r.newer.time == 0 || now.offset < r.newer.offset:
		r.older, r.newer = now, now
	case now.time-r.newer.time >= window.Milliseconds():
		r.older, r.newer = r.newer, now
	}
	span := now.time - r.older.time
	if span < max(minSpan.Milliseconds(), 1) {
		return diagnose.Unknown
	}
	return float64(now.offset-r.older.offset) * 1000 / float64(span)
}

// track is what a tracker remembers about a group's progress in one partition.
type track struct {
	ends          []mark // oldest first; begins with the last mark that the group has read up to
	written, read rate
	committed     int64
	passed        int64     // the number of records that the group's commits have passed
	next          int64     // the first unread offset
	drained       int64     // the end offset when the lag was last 0; only markers lie between the commit and it
	firstEnd      int64     // the end offset when the tracker began to watch
	waiting       int64     // when the oldest unread record arrived; 0 if there is none, or if that is unknown
	stalled       int64     // when the group stopped advancing although it had lag
	advanced      time.Time // when the committed offset last grew; zero after it has gone back
	probe         *probe
}

// readers says who can be reading for a group.
type readers int

const (
	members   readers = iota
	outsiders         // consumers that commit without joining
	noReaders
)

func readersOf(g *diagnose.Group) readers {
	switch {
	case len(g.Members) > 0:
		return members
	case g.Type == "offsets":
		return outsiders
	}
	return noReaders
}

// hasRead notes a committed offset, and reports whether a consumer has read up to it since the previous snapshot. A reset
// moves the offset too. It differs from a consumer that does not join only in that it happens once.
func (k *track) hasRead(committed int64, by readers, now time.Time) bool {
	if len(k.ends) == 0 || k.committed < 0 || committed == k.committed {
		return false
	}
	if committed < k.committed {
		k.advanced = time.Time{}
		return false
	}
	isRegular := now.Sub(k.advanced) < maxCommitInterval
	k.advanced = now
	return by == members || by == outsiders && isRegular
}

// probe holds what the tracker learned by fetching a group's unread records.
type probe struct {
	at          time.Time
	next, end   int64 // the range that was read
	empty       bool  // the range has no records
	first, last int64 // the timestamps of the first and last record; 0 if unknown

	hotAt    time.Time
	hotKey   string
	hotShare float64
}

// note records the partition's current end offset. It thins out older marks, but only as long as the time between
// adjacent marks stays within a fifth of their age. A week of lag then takes fewer than 200 marks.
func (k *track) note(now mark) {
	switch n := len(k.ends); {
	case n > 0 && now.offset < k.ends[n-1].offset: // the topic has been replaced or truncated
		k.ends, k.probe = nil, nil
	case n > 1 && k.ends[n-2].offset == now.offset:
		k.ends = k.ends[:n-1]
	}
	k.ends = append(k.ends, now)
	kept := k.ends[:0]
	for i, m := range k.ends {
		if i+1 < len(k.ends) {
			following := k.ends[i+1]
			if following.offset <= k.next ||
				len(kept) > 0 && following.time-kept[len(kept)-1].time <= (now.time-following.time)/5 {
				continue
			}
		}
		kept = append(kept, m)
	}
	k.ends = kept
}

// arrival estimates when the first unread record arrived. If that was before the first mark, exact is false, and the
// time is that of the first mark.
func (k *track) arrival() (ms int64, exact bool) {
	if len(k.ends) < 2 || k.ends[0].offset > k.next {
		return k.ends[0].time, false
	}
	a, b := k.ends[0], k.ends[1]
	return a.time + int64(float64(b.time-a.time)*float64(k.next+1-a.offset)/float64(b.offset-a.offset)), true
}

// update sets the waiting time and the rates of a position whose lag is set. It reports whether probing the unread
// records would make these values more accurate.
func (k *track) update(p *diagnose.Position, partition *diagnose.Partition, now int64, minSpan time.Duration) bool {
	p.End, p.Written, p.Read = partition.End, diagnose.Unknown, diagnose.Unknown
	if p.LagUnknown {
		if p.Waiting = diagnose.Unknown; k.waiting > 0 && p.Committed == k.committed { // that record is still waiting
			p.Waiting = time.Duration(now-k.waiting) * time.Millisecond
		}
		return false
	}
	if p.Committed >= 0 {
		p.Lost = max(partition.Start-p.Committed, 0)
	}
	p.Written = k.written.observe(mark{now, partition.Appended}, groupWindow, minSpan)
	p.Read = k.read.observe(mark{now, k.passed}, groupWindow, minSpan)
	first := len(k.ends) == 0
	if first || p.Committed < k.committed || p.End < k.drained {
		k.drained, k.firstEnd = 0, p.End
	}
	if p.Lag == 0 {
		k.drained = p.End
	}
	if first || p.Lag == 0 || p.Committed != k.committed || p.Committed < 0 && p.End == k.firstEnd {
		k.stalled = now
	}
	k.committed, k.next, k.waiting = p.Committed, max(p.Committed, partition.Start, k.drained), 0
	if k.note(mark{now, p.End}); p.Lag == 0 {
		k.probe = nil
		return false
	}
	arrival, exact := k.arrival()
	p.Waiting, p.Stalled = time.Duration(now-arrival)*time.Millisecond, time.Duration(now-k.stalled)*time.Millisecond
	known := k.probe != nil && k.probe.next == k.next && (!k.probe.empty || k.probe.end == p.End)
	return !known && (!exact || p.LagUpTo && p.Stalled > 0)
}

// applyProbe corrects a position's waiting time using the results of the last probe.
func (k *track) applyProbe(p *diagnose.Position, now time.Time, lagLimit time.Duration) {
	if p.Lag == 0 {
		return
	}
	_, exact := k.arrival()
	switch found := k.probe; {
	case found == nil:
	case found.empty && found.next == k.next && found.end == p.End:
		p.Waiting, p.Stalled = 0, 0 // the lag is an upper bound, and no record is waiting
		return
	case !exact && found.first > 0:
		p.Waiting = max(p.Waiting, now.Sub(time.UnixMilli(found.first)))
		if p.Written < 0 && now.Sub(time.UnixMilli(found.last)) < lagLimit {
			p.Written = float64(p.Lag) / max(p.Waiting.Seconds(), 1)
		}
	}
	if k.probe != nil {
		p.HotKey, p.HotShare = k.probe.hotKey, k.probe.hotShare
	}
	if !exact && p.Waiting == 0 {
		p.Waiting = diagnose.Unknown
	} else {
		k.waiting = now.Add(-p.Waiting).UnixMilli()
	}
}

// tracked is a position with its track.
type tracked struct {
	*diagnose.Position
	track   *track
	share   bool // it belongs to a share group
	readers readers
}

// group returns the track of a group.
func (t *tracker) group(name string, now time.Time) *groupTrack {
	g := t.watched[name]
	if g == nil {
		g = &groupTrack{positions: map[diagnose.PartitionID]*track{}}
		t.watched[name] = g
	}
	g.seen = now
	return g
}

// positions returns the positions of all groups, with their tracks.
func (t *tracker) positions(v *View) (all []tracked) {
	for _, groups := range [][]diagnose.Group{v.Groups, v.Unstarted} {
		for i := range groups {
			g, watched := &groups[i], t.group(groups[i].Name, v.Time)
			watched.departures = slices.DeleteFunc(watched.departures, func(at time.Time) bool {
				return v.Time.Sub(at) > 10*time.Minute
			})
			g.Departures = len(watched.departures)
			positions := make(map[diagnose.PartitionID]*track, len(g.Positions))
			for j := range g.Positions {
				p := &g.Positions[j]
				id := diagnose.PartitionID{Topic: p.Topic, Partition: p.Partition}
				if positions[id] = watched.positions[id]; positions[id] == nil {
					positions[id] = &track{}
				}
				all = append(all, tracked{p, positions[id], g.Type == admin.ShareType, readersOf(g)})
			}
			watched.positions = positions
		}
	}
	for name, g := range t.watched {
		if v.Time.Sub(g.seen) > groupWindow { // a group can vanish briefly while its coordinator moves
			delete(t.watched, name)
		}
	}
	return all
}

// measure fills in the records and rates of the partitions, and the lag and rates of every group's positions.
func (t *tracker) measure(ctx context.Context, v *View) {
	all := t.positions(v)
	t.count(ctx, v, all)
	var unsure []tracked
	for _, one := range all {
		if one.track.update(one.Position, v.Partition(one.Topic, one.Partition), v.Time.UnixMilli(), min(minGroupSpan, v.LagLimit)) {
			unsure = append(unsure, one)
		}
		if one.readers == noReaders { // the rate still remembers the members that have left
			one.Read = min(one.Read, 0)
		}
	}
	t.probe(ctx, v, unsure, all)
	for _, one := range all {
		one.track.applyProbe(one.Position, v.Time, v.LagLimit)
	}
}

// probe fetches unread records for the positions in unsure, starting with those that were probed least recently. It
// also looks for hot keys.
func (t *tracker) probe(ctx context.Context, v *View, unsure, all []tracked) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	probed := func(one tracked) time.Time { return cmp.Or(one.track.probe, &probe{}).at }
	slices.SortStableFunc(unsure, func(a, b tracked) int {
		return cmp.Or(probed(a).Compare(probed(b)),
			cmp.Compare(b.Lag, a.Lag))
	})
	admin.Overlap(min(len(unsure), maxProbes), probesAtOnce, func(i int) {
		one := unsure[i]
		if source := t.source(v, one.Position); source != nil && ctx.Err() == nil {
			one.readTimes(ctx, source, v.Time)
		}
	})
	for _, one := range all {
		if one.Waiting < min(minGroupSpan, v.LagLimit) || one.Member == nil || ctx.Err() != nil || !isHot(v, one.Position) {
			continue
		}
		k := one.track
		if k.probe = cmp.Or(k.probe, &probe{next: diagnose.Unknown}); v.Time.Sub(k.probe.hotAt) > hotKeyInterval {
			if source := t.source(v, one.Position); source != nil {
				k.probe.hotAt = v.Time
				k.probe.hotKey, k.probe.hotShare = hotKey(ctx, source, one.Position)
			}
		}
	}
}

// source returns a source for the position's records, or nil if its partition has no leader.
func (t *tracker) source(v *View, p *diagnose.Position) *browse.Source {
	leader := v.Partition(p.Topic, p.Partition).Leader
	if leader < 0 {
		return nil
	}
	return browse.NewSource(t.client, admin.Topic{Name: p.Topic, ID: v.Topic(p.Topic).ID,
		Partitions: []admin.Partition{{Partition: p.Partition, Leader: leader}}}, probeTimeout)
}

// readTimes finds the timestamps of the first unread record, and of the last if the write rate is unknown.
func (one tracked) readTimes(ctx context.Context, source *browse.Source, now time.Time) {
	found := cmp.Or(one.track.probe, &probe{})
	one.track.probe = found
	found.at, found.next, found.end, found.empty = now, one.track.next, one.End, true
	err := source.Scan(ctx, one.Partition, found.next, one.End, func(r *browse.Record) error {
		if r.Transaction == browse.Aborted {
			return nil
		}
		found.first, found.empty = r.Timestamp, false
		return browse.ErrStop
	})
	if err != nil {
		found.next, found.empty = diagnose.Unknown, false
	} else if one.Written < 0 && one.Member == nil {
		_ = source.Scan(ctx, one.Partition, max(one.End-2, found.next), one.End, func(r *browse.Record) error {
			found.last = r.Timestamp
			return nil
		})
	}
}

// isHot reports whether a partition's write rate is more than twice the average rate of the topic's other partitions.
func isHot(v *View, p *diagnose.Position) bool {
	partitions, sum := v.Topic(p.Topic).Partitions, 0.0
	own := partitions[p.Partition].Rate
	if own <= 0 {
		return false
	}
	for i := range partitions {
		sum += max(partitions[i].Rate, 0)
	}
	return own*float64(len(partitions)-1) > 2*(sum-own)
}

// hotKey returns the most frequent key among the newest records, and the fraction of those records that have this key.
// It considers only keys that are short text.
func hotKey(ctx context.Context, source *browse.Source, p *diagnose.Position) (key string, share float64) {
	counts, total := map[string]int{}, 0
	_ = source.Scan(ctx, p.Partition, max(p.End-hotKeySample, 0), p.End, func(r *browse.Record) error {
		if total++; len(r.Key) > 0 && len(r.Key) <= 200 && utf8.Valid(r.Key) && r.Key[0] >= ' ' {
			if counts[string(r.Key)]++; counts[string(r.Key)] > counts[key] {
				key = string(r.Key)
			}
		}
		return nil
	})
	return key, float64(counts[key]) / float64(max(total, 1))
}
