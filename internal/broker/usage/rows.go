package usage

import (
	"cmp"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// MaxUses is the number of rows that a tick leaves. Up to spareUses more can come before the next tick.
	MaxUses, spareUses = 16384, 8192
	// MaxExact is the number of ids in a family that have rows of their own.
	MaxExact = 16
	// foldAfter is for how long a client that has gone keeps its exact id, and remembered for how long it is known at all.
	foldAfter, remembered = time.Hour, 7 * 24 * time.Hour
	// recent is for how long the loss of a client makes a report incomplete.
	recent = time.Hour
	// sweepInterval is how often the rows are checked for their age.
	sweepInterval = time.Minute
	rateWindow    = wire.RateWindowMs * time.Millisecond
	// maxReportBytes limits the size of the clients in a report, if their names need no escaping.
	maxReportBytes = 16 << 20
)

// client says who uses a topic. family is the folded id.
type client struct{ user, id, family string }

type familyKey struct {
	Use
	user, family string
}

// family has the rows of the clients that use a topic in the same way, and whose ids fold to the same name.
type family struct {
	key    familyKey
	exact  []*row
	folded *row // of all other ids; may be nil
}

type row struct {
	family      *family // nil once the row is removed
	id          string
	first, last time.Time
	samples     []sample // oldest first
}

// rows holds the clients of topics in bounded memory. A full table takes no more rows, and only a tick makes room. So a
// flood of clients costs one sort per tick, and the open connections, which the tick collects next, get the room first.
type rows struct {
	families  map[familyKey]*family
	count     int
	swept     time.Time
	forgotten int64
	lost      time.Time // the latest use by a client that was forgotten
}

func (all *rows) add(c client, u Use, t *tally) {
	if t.row == nil || t.row.family == nil {
		u.Group = Name(u.Group)
		t.row = all.find(familyKey{u, c.user, c.family}, c.id, t.last)
	}
	if t.row == nil {
		all.forget(t.last)
		return
	}
	t.row.last = later(t.row.last, t.last)
	t.row.addSample(t.sample)
}

// find returns the row of a client, or nil if there is no room for it.
func (all *rows) find(key familyKey, id string, now time.Time) *row {
	f := all.families[key]
	full := all.count >= MaxUses+spareUses
	if f == nil && full {
		return nil
	}
	if f == nil {
		if all.families == nil {
			all.families = map[familyKey]*family{}
		}
		f = &family{key: key}
		all.families[key] = f
	}
	if i := slices.IndexFunc(f.exact, func(r *row) bool { return r.id == id }); i >= 0 {
		return f.exact[i]
	}
	if full {
		return f.folded
	}
	if len(f.exact) == MaxExact {
		oldest := slices.MinFunc(f.exact, func(a, b *row) int { return a.last.Compare(b.last) })
		if now.Sub(oldest.last) < rateWindow {
			return all.foldedRow(f, now)
		}
		all.fold(oldest)
	}
	r := &row{family: f, id: id, first: now}
	f.exact = append(f.exact, r)
	all.count++
	return r
}

func (all *rows) foldedRow(f *family, first time.Time) *row {
	if f.folded == nil {
		f.folded = &row{family: f, id: f.key.family, first: first}
		all.count++
	}
	return f.folded
}

// fold merges the row of a client that has gone into its family's folded row.
func (all *rows) fold(r *row) {
	folded := all.foldedRow(r.family, r.first)
	folded.last = later(folded.last, r.last)
	all.remove(r)
}

func (all *rows) remove(r *row) {
	f := r.family
	if f.folded == r {
		f.folded = nil
	}
	f.exact = slices.DeleteFunc(f.exact, func(other *row) bool { return other == r })
	if f.folded == nil && len(f.exact) == 0 {
		delete(all.families, f.key)
	}
	*r = row{}
	all.count--
}

func (all *rows) forget(last time.Time) {
	all.forgotten++
	all.lost = later(all.lost, last)
}

func (r *row) addSample(s sample) {
	if s.bytes == 0 {
		return
	}
	if s.start.Before(r.first) {
		r.first = s.start
	}
	if n := len(r.samples); n > 0 && s.start.Sub(r.samples[n-1].start) < TickInterval*3/4 {
		r.samples[n-1].add(s.time(), s.records, s.bytes)
		return
	}
	r.dropSamples(s.start)
	r.samples = append(r.samples, s)
}

// dropSamples drops the samples that are too old for a rate.
func (r *row) dropSamples(now time.Time) {
	r.samples = slices.DeleteFunc(r.samples, func(s sample) bool { return now.Sub(s.time()) > rateWindow })
	if len(r.samples) == 0 {
		r.samples = nil
	}
}

func (all *rows) list() []*row {
	list := make([]*row, 0, all.count)
	for _, f := range all.families { // any order
		list = append(list, f.exact...)
		if f.folded != nil {
			list = append(list, f.folded)
		}
	}
	return list
}

// tidy removes the rows that are out of date, and then the least important ones beyond MaxUses.
func (all *rows) tidy(now time.Time, image *metadata.Image) {
	if all.count <= MaxUses && now.Sub(all.swept) < sweepInterval {
		return
	}
	all.swept = now
	for _, r := range all.list() {
		r.dropSamples(now)
		switch f, age := r.family, now.Sub(r.last); {
		case age > remembered, age > rateWindow && image.TopicByID(f.key.Topic) == nil:
			all.remove(r)
		case age > foldAfter && r.id != f.key.family && (len(f.exact) > 1 || f.folded != nil):
			all.fold(r)
		}
	}
	if all.count > MaxUses {
		for _, r := range byImportance(now, all.list())[MaxUses:] {
			all.forget(r.last)
			all.remove(r.row)
		}
	}
}

type rankedRow struct {
	*row
	class int
	bytes int64
}

// byImportance puts the steady clients first, then those that were steady, then those that came only once. Among equals,
// the heavy ones come first, and then the recent ones.
func byImportance(now time.Time, list []*row) []rankedRow {
	const once, wasSteady, steady = 0, 1, 2
	ranked := make([]rankedRow, len(list))
	for i, r := range list {
		ranked[i] = rankedRow{row: r, class: once}
		if returned := r.last.Sub(r.first) >= TickInterval/2; returned && now.Sub(r.last) < rateWindow {
			ranked[i].class = steady
		} else if returned {
			ranked[i].class = wasSteady
		}
		for _, s := range r.samples {
			ranked[i].bytes += s.bytes
		}
	}
	slices.SortFunc(ranked, func(a, b rankedRow) int {
		if order := cmp.Or(cmp.Compare(b.class, a.class), cmp.Compare(b.bytes, a.bytes), b.last.Compare(a.last)); order != 0 {
			return order
		}
		x, y := &a.family.key, &b.family.key
		return cmp.Or(cmp.Compare(a.id, b.id), cmp.Compare(x.user, y.user), cmp.Compare(x.Access, y.Access), cmp.Compare(x.Group, y.Group))
	})
	return ranked
}

// describe adds their clients to topics, and reports whether recent clients may be missing.
func (all *rows) describe(now time.Time, topics map[kafka.TopicID]*wire.TopicUse) (incomplete bool) {
	const rowBytes, sampleBytes = 120, 56
	wanted := slices.DeleteFunc(all.list(), func(r *row) bool { return topics[r.family.key.Topic] == nil })
	size := 0
	for _, r := range byImportance(now, wanted) {
		key := &r.family.key
		r.dropSamples(now)
		if size += rowBytes + len(key.user) + len(r.id) + len(key.Group) + sampleBytes*len(r.samples); size > maxReportBytes {
			return true
		}
		use := wire.ClientUse{User: key.user, ClientID: r.id, Folded: r.family.folded == r.row, Access: accessNames[key.Access],
			Group: key.Group, FirstAgeMs: ageMs(now, r.first), LastAgeMs: ageMs(now, r.last)}
		for _, s := range r.samples {
			use.Samples = append(use.Samples, wire.UseSample{AgeMs: ageMs(now, s.time()), Records: float32(s.records), Bytes: s.bytes})
		}
		topics[key.Topic].Clients = append(topics[key.Topic].Clients, use)
	}
	return all.forgotten > 0 && now.Sub(all.lost) < recent
}
