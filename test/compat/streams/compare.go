package main

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// comparison is the result of comparing the output of two applications.
type comparison struct {
	records     int // number of records that match
	last        int // number of keys with the same final value, where records cannot be compared one by one
	differences []string
}

func (c *comparison) differ(format string, args ...any) {
	c.differences = append(c.differences, fmt.Sprintf(format, args...))
}

// compare compares the output of two applications, whose application IDs are gotApp and wantApp. It replaces gotApp
// with wantApp in topic names. Some records contain a length-prefixed topic name, so the two IDs must have the same
// length.
func compare(spec Spec, gotApp, wantApp string, got, want *contents) *comparison {
	c := &comparison{}
	rename := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte(gotApp), []byte(wantApp)) }
	name := func(s string) string { return string(rename([]byte(s))) }
	records := map[string][][]*kgo.Record{}
	for topic, partitions := range got.records {
		records[name(topic)] = partitions
	}
	for _, topic := range slices.Sorted(maps.Keys(want.records)) {
		if _, ok := records[topic]; !ok {
			c.differ("topic %s is missing", topic)
			continue
		}
		c.topic(spec, topic, records[topic], want.records[topic], rename)
	}
	for _, topic := range slices.Sorted(maps.Keys(records)) {
		if want.records[topic] == nil {
			c.differ("unexpected topic %s", topic)
		}
	}
	c.strings("configuration of", got.configs, withoutRetention(want.configs), name)
	if !spec.Loose {
		c.strings("committed offset of", got.offsets, want.offsets, name)
	}
	return c
}

func (c *comparison) strings(what string, got, want map[string]string, name func(string) string) {
	mine := map[string]string{}
	for k, v := range got {
		mine[name(k)] = v
	}
	for _, k := range slices.Sorted(maps.Keys(want)) {
		if mine[k] != want[k] {
			c.differ("%s %s\n  got  %s\n  want %s", what, k, mine[k], want[k])
		}
	}
}

// dependsOnCommits reports whether a topic's records depend on when commits happen. On each commit, a suppression
// buffer writes the changes since the previous commit to its changelog, in arbitrary order.
func dependsOnCommits(topic string) bool {
	return strings.Contains(topic, "KTABLE-SUPPRESS-STATE-STORE")
}

// isUnpredictable reports whether even a topic's final values are nondeterministic. In a foreign-key join, the number
// of responses that the right side sends depends on which side is processed faster.
func isUnpredictable(topic string) bool { return strings.Contains(topic, "SUBSCRIPTION-RESPONSE") }

// hasSequenceNumbers reports whether a topic's keys end with the 4-byte sequence number of a joined record. The Java
// library resets the sequence number when an application restarts, so it can overwrite an earlier record with the same
// key and timestamp. The Go library continues the numbering instead. The comparison therefore ignores the sequence
// numbers.
func hasSequenceNumbers(topic string) bool {
	for _, store := range []string{"-JOINTHIS-", "-JOINOTHER-", "-OUTERTHIS-", "-OUTEROTHER-"} {
		if strings.Contains(topic, "-KSTREAM"+store) {
			return true
		}
	}
	return false
}

func (c *comparison) topic(spec Spec, topic string, got, want [][]*kgo.Record, rename func([]byte) []byte) {
	if isUnpredictable(topic) {
		return
	}
	if len(got) != len(want) {
		c.differ("%s has %d partitions, want %d", topic, len(got), len(want))
		return
	}
	if spec.Loose && keyless(want) {
		got, want = [][]*kgo.Record{slices.Concat(got...)}, [][]*kgo.Record{slices.Concat(want...)}
	}
	for p := range want {
		g, w := format(topic, got[p], rename), format(topic, want[p], func(b []byte) []byte { return b })
		if slices.Equal(g, w) {
			c.records += len(w)
			continue
		}
		if spec.Loose || dependsOnCommits(topic) {
			c.compareLoosely(spec, fmt.Sprintf("%s-%d", topic, p), got[p], want[p], g, w, rename)
			continue
		}
		c.differ("%s-%d: %s", topic, p, difference(g, w))
	}
}

// keyless reports whether any record has no key. Such a record can end up in any partition.
func keyless(partitions [][]*kgo.Record) bool {
	return slices.ContainsFunc(slices.Concat(partitions...), func(r *kgo.Record) bool { return r.Key == nil })
}

// compareLoosely compares two partitions in which the order of the records is not deterministic. They match if each key
// has the same final value. With spec.Loose, they also match if they have the same records in any order.
func (c *comparison) compareLoosely(spec Spec, where string, got, want []*kgo.Record, g, w []string, rename func([]byte) []byte) {
	sorted := func(all []string) []string { return slices.Sorted(slices.Values(all)) }
	if spec.Loose && slices.Equal(sorted(g), sorted(w)) {
		c.records += len(w)
		return
	}
	mine, theirs := finalValues(got, rename), finalValues(want, func(b []byte) []byte { return b })
	if maps.Equal(mine, theirs) {
		c.last += len(theirs)
		return
	}
	keys := map[string]bool{}
	for k := range mine {
		keys[k] = true
	}
	for k := range theirs {
		keys[k] = true
	}
	var lines strings.Builder
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if mine[k] != theirs[k] {
			fmt.Fprintf(&lines, "\n  final value of %s: got %s, want %s", k, or(mine[k], "none"), or(theirs[k], "none"))
		}
	}
	c.differ("%s%s", where, lines.String())
}

func or(s, otherwise string) string {
	if s == "" {
		return otherwise
	}
	return s
}

// finalValues returns the last value of each key. It omits keys whose last record is a tombstone.
func finalValues(records []*kgo.Record, rename func([]byte) []byte) map[string]string {
	values := map[string]string{}
	for _, r := range records {
		if r.Value == nil {
			delete(values, fmt.Sprintf("%q", r.Key))
		} else {
			values[fmt.Sprintf("%q", r.Key)] = fmt.Sprintf("%q", rename(r.Value))
		}
	}
	return values
}

// format returns records as text, with all their fields.
func format(topic string, records []*kgo.Record, rename func([]byte) []byte) []string {
	var all []string
	for _, r := range records {
		key := r.Key
		if hasSequenceNumbers(topic) {
			key = key[:len(key)-4]
		}
		line := fmt.Sprintf("%s = %s", formatBytes(key, rename), formatBytes(r.Value, rename))
		if !strings.HasSuffix(topic, "-Buffer-changelog") { // in this changelog, the timestamps are wall clock times
			line += fmt.Sprintf(" @ %d", r.Timestamp.UnixMilli())
		}
		for _, h := range r.Headers {
			line += fmt.Sprintf(" %s: %s", h.Key, formatBytes(h.Value, rename))
		}
		all = append(all, line)
	}
	return all
}

func formatBytes(b []byte, rename func([]byte) []byte) string {
	if b == nil {
		return "null"
	}
	return fmt.Sprintf("%q", rename(b))
}

// difference describes the first difference between two partitions, with the records around it.
func difference(got, want []string) string {
	at := 0
	for at < len(got) && at < len(want) && got[at] == want[at] {
		at++
	}
	after := func(all []string) string {
		if at >= len(all) {
			return "\n          (no more)"
		}
		return "\n          " + strings.Join(all[at:min(at+3, len(all))], "\n          ")
	}
	var before strings.Builder
	for i := max(0, at-2); i < at; i++ {
		fmt.Fprintf(&before, "\n          %s", got[i])
	}
	return fmt.Sprintf("record %d of %d%s\n  got%s\n  want%s", at, len(want), before.String(), after(got), after(want))
}
