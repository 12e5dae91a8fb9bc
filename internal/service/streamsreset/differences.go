package streamsreset

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

// Difference is a reason why a replay can give other results than the first run, even if no input is missing.
type Difference struct {
	Cause string `json:"cause"` // compacted, global, grown, clock, repartition, own_output, cache or not_checked
	Topic string `json:"topic,omitempty"`
	Text  string `json:"text"` // a clause
}

func (s *survey) differences(plan *Plan) []Difference {
	all := []Difference{}
	add := func(cause, topic, format string, args ...any) {
		all = append(all, Difference{cause, topic, fmt.Sprintf(format, args...)})
	}
	for _, in := range plan.Inputs {
		switch {
		case in.policyErr != nil:
			add("not_checked", in.Topic, "not checked: whether topic %s is compacted (%s)", in.Topic, admin.Reason(in.policyErr))
		case in.isCompacted() && in.isRows:
			add("compacted", in.Topic, "table %s is compacted, so old records can miss the values that its rows had then", in.Topic)
		case in.isCompacted():
			add("compacted", in.Topic, "topic %s is compacted, so only the last record of each key is certain to be read again", in.Topic)
		}
		if s.app.manifest.Inputs[in.Topic].WallClock {
			add("clock", in.Topic, "the records of topic %s get the time at which they are read", in.Topic)
		}
		if s.isOwnOutput(in.Topic) {
			add("own_output", in.Topic, "the application writes and reads topic %s, in which a backlog loses its order", in.Topic)
		}
		if before, now := s.formerPartitions(in.Topic, plan), len(s.topics[in.Topic].Partitions); before > 0 && before < now {
			add("grown", in.Topic, "topic %s has grown from %d to %s, so a key's old and new records can be in different ones",
				in.Topic, before, diagnose.Count(now, "partition"))
		}
	}
	for _, topic := range slices.Sorted(maps.Keys(s.app.manifest.Globals)) {
		add("global", topic, "global table %s is loaded first, so old records are joined with its newest rows", topic)
	}
	for _, name := range slices.Sorted(maps.Keys(s.app.manifest.Stores)) {
		if s.app.manifest.Stores[name].BehindCache {
			add("cache", "", "a cache drops updates of table %s, so old records can miss the values that its rows had then", name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.app.manifest.Repartitions)) {
		if r := s.app.manifest.Repartitions[name]; r.InCycle {
			add("repartition", r.Topic, "topic %s leads back to the tasks that write it, so a backlog loses its order there", r.Topic)
		}
	}
	if wait := time.Duration(s.app.manifest.MaxUpstreamWait) * time.Millisecond; wait > 0 {
		add("clock", "", "with its MaxUpstreamWait, the application keeps a backlog in order for only %s", diagnose.Duration(wait))
	}
	if idle := time.Duration(s.app.manifest.IdleTimeout) * time.Millisecond; idle > 0 {
		add("clock", "", "the application closes windows after %s without input, and a replay has no such pauses", diagnose.Duration(idle))
	}
	if at := slices.IndexFunc(plan.Topics, isDeletedRepartition); at >= 0 && s.app.manifest.Version == 0 {
		add("repartition", plan.Topics[at].Name, "in Java, a backlog loses its order in a repartition topic such as %s, "+
			"so the windows after it can drop records as late", plan.Topics[at].Name)
	}
	return all
}

func isDeletedRepartition(t Topic) bool {
	return t.Kind == streamsapp.Repartition && t.Action == Delete
}

// formerPartitions returns how many partitions an input had when the state was made, or 0 if that is not known.
func (s *survey) formerPartitions(input string, plan *Plan) (n int) {
	if declared, ok := s.app.manifest.Inputs[input]; ok {
		return int(declared.Partitions)
	}
	if len(plan.Inputs) > 1 || slices.ContainsFunc(plan.Topics, isDeletedRepartition) {
		return 0 // the changelogs may have their partition counts from other topics
	}
	for _, t := range plan.Topics {
		if t.Kind == streamsapp.Changelog && t.Action == Delete {
			n = max(n, len(s.topics[t.Name].Partitions))
		}
	}
	return n
}
