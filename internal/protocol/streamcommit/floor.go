package streamcommit

// A stream application deletes the start of its repartition topics once it has processed it, and that of its changelogs once the rows
// there have expired or have been written again. A copy that is behind then meets a gap. Retention and operators leave the same kind
// of gap, and those lose data. So the topic's name only says where to look, and the evidence is in the application's commits.

import (
	"fmt"
	"hash/fnv"
	"iter"
	"strings"
)

// TimePrefix begins the entries of Metadata.Emitted that only Go applications write. It cannot begin the name of a store, which is
// part of a topic's name.
const TimePrefix = "~"

// TimeKey returns the entry for a name. It is a hash, because brokers limit the size of the metadata.
func TimeKey(name string) string {
	hash := fnv.New32a()
	hash.Write([]byte(name))
	return fmt.Sprintf("%s%08x", TimePrefix, hash.Sum32())
}

// FloorName returns the name under which a task commits the floor of a store's changelog.
func FloorName(store string) string { return store + "/floor" }

const changelogSuffix = "-changelog"

// MayBeInternal reports whether a topic is named like a changelog or a repartition topic.
func MayBeInternal(topic string) bool {
	return strings.HasSuffix(topic, changelogSuffix) || isNamedLikeRepartition(topic)
}

// isNamedLikeRepartition includes the two topics of a foreign-key join.
func isNamedLikeRepartition(topic string) bool {
	if !strings.HasSuffix(topic, "-topic") {
		return strings.HasSuffix(topic, "-repartition")
	}
	lower := strings.ToLower(topic)
	return strings.Contains(lower, "-subscription-registration-") || strings.Contains(lower, "-subscription-response-")
}

// Applications returns the ids, and so the groups, of the applications that could own a topic, longest first.
func Applications(topic string) iter.Seq[string] {
	return func(yield func(string) bool) {
		if !MayBeInternal(topic) {
			return
		}
		stem := topic[:strings.LastIndexByte(topic, '-')]
		for end := strings.LastIndexByte(stem, '-'); end > 0 && yield(stem[:end]); {
			end = strings.LastIndexByte(stem[:end], '-')
		}
	}
}

// Commit is one of a group's committed offsets.
type Commit struct {
	Topic     string
	Partition int32
	Offset    int64
	Metadata  string
}

// Floor returns the offset before which an application needs no record of one of its partitions, according to its commits. ok is false
// if they say nothing about the partition. The commits must have been read after the start of the partition that is to be explained.
func Floor(application, topic string, partition int32, commits []Commit) (floor int64, ok bool) {
	name, isOwn := strings.CutPrefix(topic, application+"-")
	if !isOwn || !MayBeInternal(name) {
		return 0, false
	}
	store, isChangelog := strings.CutSuffix(name, changelogSuffix)
	entry := TimeKey(FloorName(store))
	for _, c := range commits {
		// A task has the partitions with its number. It commits a floor with each of its inputs.
		if c.Partition != partition || !isChangelog && c.Topic != topic {
			continue
		}
		metadata, isOfTask := Parse(c.Metadata)
		committed, hasEntry := metadata.Emitted[entry]
		switch {
		case isOfTask && !isChangelog:
			return c.Offset, true
		case isOfTask && hasEntry:
			floor, ok = max(floor, committed), true
		}
	}
	return floor, ok
}
