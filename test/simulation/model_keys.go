package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// account is the model of one key in the topic of events.
type account struct {
	sim       *simulation
	key       string
	partition kafka.TopicPartition
	compacted bool

	appends   []*conditionalAppend
	loads     []*load
	rivals    []int64 // the versions that conflicts have named
	confirmed int64   // a version that each later load from the leader must reach

	// A key is erased at most once. Its records go before erasedTo, which is 0 until that is known.
	erasing, erased bool
	erasedTo        int64
}

// conditionalAppend is one batch. Its outcome is open until the writer knows it, and aborted if it was refused.
type conditionalAppend struct {
	account  *account
	expected int64
	values   []string
	base     int64 // -1 unless it was acknowledged
	outcome  outcome
}

func (c *conditionalAppend) last() int64 { return c.base + int64(len(c.values)) - 1 }

func (c *conditionalAppend) String() string {
	return fmt.Sprintf("%s at offset %d, which expected %d", c.values[0], c.base, c.expected)
}

// load is what a client got when it read a key. A tombstone has the value "".
type load struct {
	onlyLast, afterErasure bool
	version                int64
	records                map[int64]string
}

func (a *account) history() []*conditionalAppend {
	all := slices.DeleteFunc(slices.Clone(a.appends), func(c *conditionalAppend) bool { return c.outcome != committed })
	slices.SortFunc(all, func(c, d *conditionalAppend) int { return cmp.Compare(c.base, d.base) })
	return all
}

// events returns the committed values by offset, with the erased ones.
func (a *account) events() map[int64]string {
	all := map[int64]string{}
	for _, c := range a.history() {
		for i, v := range c.values {
			all[c.base+int64(i)] = v
		}
	}
	return all
}

// checkConditions checks that each append follows the record that it expected. All outcomes must be known.
func (a *account) checkConditions() {
	version := int64(-1)
	for _, c := range a.history() {
		ok := c.expected == version
		switch {
		case c.base < a.erasedTo: // a leader that did not finish its part of the erasure leaves a tombstone, too
			ok = ok || version < c.expected && c.expected < c.base || a.compacted && c.expected < 0
		case a.erasedTo > 0 && version < a.erasedTo:
			ok = c.expected == a.erasedTo || c.expected < 0
		}
		a.sim.expect(ok, "%s: a condition did not hold: the version was %d before %s", a.key, version, c)
		version = c.last()
	}
}

// checkAnswers compares the loads and conflicts with the history. All outcomes must be known.
func (a *account) checkAnswers() {
	events := a.events()
	exists := func(version int64) bool {
		return version < 0 || events[version] != "" || a.erasing && version <= a.erasedTo
	}
	for _, version := range a.rivals {
		a.sim.expect(exists(version), "%s: a conflict named the version %d, which never existed", a.key, version)
	}
	offsets := slices.Sorted(maps.Keys(events))
	for _, l := range a.loads {
		a.sim.expect(exists(l.version), "%s: a load got the version %d, which never existed", a.key, l.version)
		for _, offset := range slices.Sorted(maps.Keys(l.records)) {
			a.sim.expect(l.records[offset] == events[offset] && exists(offset) && offset <= l.version,
				"%s: a load of version %d got %q at offset %d, not %q", a.key, l.version, l.records[offset], offset, events[offset])
			a.sim.expect(!l.afterErasure || offset >= a.erasedTo, "%s: a load got the erased offset %d", a.key, offset)
		}
		for _, offset := range offsets {
			if offset >= a.erasedTo && (offset == l.version || offset < l.version && !l.onlyLast && !a.compacted) {
				a.sim.expect(l.records[offset] != "", "%s: a load of version %d lacks offset %d", a.key, l.version, offset)
			}
		}
	}
}

// checkLog checks the values of a copy of the partition that ends at an offset. erased says whether it has had the erasure.
func (a *account) checkLog(where string, records map[int64]string, end int64, erased bool) {
	events, replaced := a.events(), false
	for _, offset := range slices.Backward(slices.Sorted(maps.Keys(events))) {
		want, got := events[offset], records[offset]
		if erased && offset < a.erasedTo {
			want = ""
		}
		a.sim.expect(got == want || got == "" && (offset >= end || offset < a.erasedTo || replaced),
			"%s: %s has %q instead of %q at offset %d", a.key, where, got, want, offset)
		replaced = replaced || a.compacted && got != ""
	}
}
