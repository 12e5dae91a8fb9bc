package main

import (
	"maps"
	"slices"
	"strings"
)

// withoutRetention returns Java's topic configs as package streams leaves them. It turns off the retention and the delayed compaction
// of changelogs, which would delete the rows of old events, and trims these topics itself.
func withoutRetention(topics map[string]string) map[string]string {
	changed := maps.Clone(topics)
	for topic, text := range topics {
		isVersioned := strings.Contains(text, "min.compaction.lag.ms=")
		if !strings.HasSuffix(topic, "-changelog") || !isVersioned && !strings.Contains(text, "retention.ms=") {
			continue
		}
		configs := slices.DeleteFunc(strings.Fields(text), func(config string) bool { return strings.HasPrefix(config, "retention.") })
		if i := slices.Index(configs, "cleanup.policy=compact"); i >= 0 && isVersioned {
			configs[i] = "cleanup.policy=delete"
		}
		configs = append(configs, "retention.bytes=-1", "retention.ms=-1")
		slices.Sort(configs)
		changed[topic] = strings.Join(configs, " ")
	}
	return changed
}
