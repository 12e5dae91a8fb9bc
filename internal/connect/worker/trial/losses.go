package trial

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// pastLosses describes the flaws that a repair corrects, by name.
var pastLosses = map[string]string{
	keepsDeleted.name:   "dropped deletions",
	lacksChanges.name:   "dropped inserts or updates",
	keepsTruncated.name: "dropped truncations",
	"defaults":          "replaced NULLs with defaults", // only version 0.9 has stored it
}

// PastLoss says what a source has done while it had a flaw that Losses has named.
func PastLoss(name string) string { return pastLosses[name] }

// NewSource returns the pair of a source with a sound sink.
func NewSource(installed Installed, source connect.Config) *Pair {
	configs := withSoundSink(source)
	return NewPair(installed, configs[sourceSide], configs[sinkSide])
}

// withSoundSink pairs a source with a sink that loses nothing, so that a trial finds only the source's flaws.
func withSoundSink(source connect.Config) configPair {
	sink := connect.Config{placeholderOption: source[placeholderOption]}
	for name, value := range source {
		if strings.HasPrefix(name, "value.converter") {
			sink[name] = value
		}
	}
	return configPair{source, sink}
}

// Losses names the flaws of a source's table that a repair corrects.
func (s *Pair) Losses(table, topic string) (names []string) {
	status := host.TableStatus{Topic: topic, Source: host.SourceFacts{Table: table}}
	for _, f := range s.verdictOn(status).flaws {
		if f.canRepair {
			names = append(names, f.name)
		}
	}
	return names
}
