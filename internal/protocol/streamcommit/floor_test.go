package streamcommit

import (
	"slices"
	"testing"
)

func TestOnlyTheCommitsOfATaskProveAFloor(t *testing.T) {
	plain := Metadata{Time: 5}.Encode()
	// Released versions commit this entry for the store "counts".
	withFloor := Metadata{Time: 5, Emitted: map[string]int64{"~1ebacb10": 70}}.Encode()
	const join = "a-b-KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-0000000014-topic"
	for name, c := range map[string]struct {
		topic  string
		commit Commit
		want   int64 // -1 for no evidence
	}{
		"changelog":           {"a-b-counts-changelog", Commit{"in", 2, 9, withFloor}, 70},
		"other store":         {"a-b-sums-changelog", Commit{"in", 2, 9, withFloor}, -1},
		"other task":          {"a-b-counts-changelog", Commit{"in", 1, 9, withFloor}, -1},
		"other application":   {"a-c-counts-changelog", Commit{"in", 2, 9, withFloor}, -1},
		"changelog's reader":  {"a-b-counts-changelog", Commit{"a-b-counts-changelog", 2, 9, plain}, -1},
		"repartition":         {"a-b-x-repartition", Commit{"a-b-x-repartition", 2, 9, plain}, 9},
		"foreign-key join":    {join, Commit{join, 2, 9, plain}, 9},
		"ordinary consumer":   {"a-b-x-repartition", Commit{"a-b-x-repartition", 2, 9, ""}, -1},
		"other input":         {"a-b-x-repartition", Commit{"in", 2, 9, plain}, -1},
		"application's input": {"a-b-orders", Commit{"a-b-orders", 2, 9, plain}, -1},
	} {
		floor, ok := Floor("a-b", c.topic, 2, []Commit{c.commit})
		if ok != (c.want >= 0) || ok && floor != c.want {
			t.Errorf("%s: got %d and %t, want %d", name, floor, ok, c.want)
		}
	}
}

func TestAnyPrefixMayBeTheApplication(t *testing.T) {
	for topic, want := range map[string][]string{"a-b-c-changelog": {"a-b", "a"}, "a-changelog": nil, "a-b-c": nil, "-x-repartition": nil} {
		if got := slices.Collect(Applications(topic)); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", topic, got, want)
		}
	}
}
