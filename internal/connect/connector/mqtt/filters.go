package mqtt

// A server may send a message once for each subscription that matches it, and the copies look like separate messages. Subscription
// identifiers would tell them apart, but not all servers have them, and the library keeps only one of a message's identifiers. So
// the source never has two subscriptions that match the same topic. It replaces such filters with the narrowest one that covers
// both, and drops the messages that only the wider filter matches.

import (
	"slices"
	"strings"
)

// disjoint returns filters that match each topic at most once, and all topics that the given ones match.
func disjoint(filters []string) (result []string) {
	for _, filter := range filters {
		for i := 0; i < len(result); i++ {
			if wider, overlaps := cover(result[i], filter); overlaps {
				filter, result = wider, slices.Delete(result, i, i+1)
				i = -1 // the wider filter can overlap earlier ones
			}
		}
		result = append(result, filter)
	}
	return result
}

// cover returns the narrowest filter that matches the topics of two others, if some topic matches both.
func cover(a, b string) (_ string, overlaps bool) {
	if strings.HasPrefix(a, "$") != strings.HasPrefix(b, "$") { // a wildcard does not match a leading $
		return "", false
	}
	x, y := strings.Split(a, "/"), strings.Split(b, "/")
	var levels []string
	for i := range max(len(x), len(y)) {
		switch {
		case i < len(x) && x[i] == "#", i < len(y) && y[i] == "#": // it also matches the parent level
			return strings.Join(append(levels, "#"), "/"), true
		case i == len(x), i == len(y):
			return "", false
		case x[i] == y[i]:
			levels = append(levels, x[i])
		case x[i] == "+", y[i] == "+":
			levels = append(levels, "+")
		default:
			return "", false
		}
	}
	return strings.Join(levels, "/"), true
}

// matchesAny reports whether one of the filters matches a topic.
func matchesAny(filters []string, topic string) bool {
	return slices.ContainsFunc(filters, func(filter string) bool {
		_, overlaps := cover(filter, topic)
		return overlaps
	})
}

// isUnwanted reports whether a message has arrived only because the source has widened a filter.
func (s *source) isUnwanted(topic string) bool {
	return matchesAny(s.widened, topic) && !matchesAny(s.filters, topic)
}
