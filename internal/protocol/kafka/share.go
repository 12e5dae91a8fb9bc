package kafka

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
)

// SharePartition identifies the combination of a share group and a partition that the group consumes (KIP-932).
type SharePartition struct {
	Group     string
	Topic     TopicID
	Partition int32
}

// String returns GROUP:TOPIC_ID:PARTITION. This is the key that determines the share coordinator.
func (p SharePartition) String() string {
	return p.Group + ":" + p.Topic.String() + ":" + strconv.Itoa(int(p.Partition))
}

// Compare orders share partitions by group, topic id and number.
func (p SharePartition) Compare(other SharePartition) int {
	return cmp.Or(cmp.Compare(p.Group, other.Group), bytes.Compare(p.Topic[:], other.Topic[:]),
		cmp.Compare(p.Partition, other.Partition))
}

// ParseSharePartition parses the output of String. The group id may contain colons.
func ParseSharePartition(s string) (SharePartition, error) {
	if last := strings.LastIndexByte(s, ':'); last > 0 {
		if middle := strings.LastIndexByte(s[:last], ':'); middle > 0 {
			topic, invalid := ParseTopicID(s[middle+1 : last])
			number, err := strconv.ParseInt(s[last+1:], 10, 32)
			if invalid == nil && err == nil {
				return SharePartition{s[:middle], topic, int32(number)}, nil
			}
		}
	}
	return SharePartition{}, fmt.Errorf("invalid share partition %q: use GROUP:TOPIC_ID:PARTITION", s)
}

// The headers of a dead letter (KIP-1191). Their values are text.
const (
	DeadLetterTopic     = "__dlq.errors.topic"
	DeadLetterPartition = "__dlq.errors.partition"
	DeadLetterOffset    = "__dlq.errors.offset"
	DeadLetterGroup     = "__dlq.errors.group"
	DeadLetterCount     = "__dlq.errors.delivery.count"
	DeadLetterMessage   = "__dlq.errors.message"
	// DeadLetterExpiresAt exists only in Gregor. It holds the ExpiresAt of the record that the dead letter copies.
	DeadLetterExpiresAt = "__dlq.errors.expires.at"
	// DeadLetterTopicID is the id of the original topic. Only Gregor writes it.
	DeadLetterTopicID = "__dlq.errors.topic.id"
	// DeadLetterHeaders exists only in Gregor, and marks a whole copy. It is the number of the record's own headers, whose
	// names follow the prefix DeadLetterHeader.
	DeadLetterHeaders = "__dlq.errors.headers"
	DeadLetterHeader  = "__dlq.errors.header."
	// DeadLetterTransaction exists only in Gregor. A copy has it if its record's transaction was "aborted" or still "open".
	DeadLetterTransaction = "__dlq.errors.transaction"
)

// StreamsLetterHeaders exists only in Gregor's dead letters of stream applications and queries (KIP-1034). It follows the record's
// own headers, and has their number. A letter without it lacks them.
const StreamsLetterHeaders = "__streams.errors.headers"

// RedriveSuffix follows the name of a share group in the name of the consumer group that has the progress of its redrives.
const RedriveSuffix = "-redrive"

// OwnLetterPrefix begins the names that OwnLetterTopic returns.
const OwnLetterPrefix = "_gregor-dead-letters."

// OwnLetterTopic returns the name of the topic that the cluster creates for the dead letters of a share group. It ends with
// the group's name. If that is no valid part of a topic's name, it ends with a valid likeness and a hash. So does a name
// with a period, because two topics cannot differ only in periods and underscores.
func OwnLetterTopic(group string) string {
	if name := OwnLetterPrefix + group; CheckTopicName(name) == nil && !strings.Contains(group, ".") {
		return name
	}
	likeness := strings.Map(func(c rune) rune {
		if c != '.' && CheckTopicName(string(c)) != nil {
			return '-'
		}
		return c
	}, group)
	hash := sha256.Sum256([]byte(group))
	return fmt.Sprintf("%s%.200s-%x", OwnLetterPrefix, likeness, hash[:8])
}

// IsOwnLetterTopic reports whether the cluster has created a topic for the dead letters of a share group. Such letters say
// where a record is, and never have a copy.
func IsOwnLetterTopic(name string) bool { return strings.HasPrefix(name, OwnLetterPrefix) }
