package browse

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// TimeHelp describes the times that ParsePosition accepts, for help texts.
const TimeHelp = `@TIME is @-1h or @-7d (ago), @2024-01-31, @2024-01-31T12:00:00Z, or @1706702400000 (ms since 1970).`

// ParsePosition parses a position in a partition: earliest, latest, an offset, -N for N records before the end, or
// @TIME.
func ParsePosition(text string, now time.Time) (admin.Position, error) {
	switch text {
	case "earliest", "beginning", "start":
		return admin.Position{Kind: admin.Earliest}, nil
	case "latest", "end":
		return admin.Position{Kind: admin.Latest}, nil
	}
	if rest, ok := strings.CutPrefix(text, "@ "); ok { // in a URL's query, "@+1h" arrives with a space
		if _, err := timetext.ParseDuration("+" + rest); err == nil {
			text = "@+" + rest
		}
	}
	if strings.HasPrefix(text, "@") {
		at, err := timetext.ParseMoment(text[1:], now.Local())
		return admin.Position{Kind: admin.AtTime, N: at.UnixMilli()}, err
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || text[0] == '+' {
		if near := config.Nearest(text, []string{"beginning", "end", "earliest", "latest"}); near != "" {
			return admin.Position{}, fmt.Errorf("invalid position %q: did you mean %q?", text, near)
		}
		return admin.Position{}, fmt.Errorf("invalid position %q: use beginning, end, N, -N or @TIME", text)
	}
	if text[0] == '-' {
		return admin.Position{Kind: admin.FromEnd, N: -n}, nil
	}
	return admin.Position{Kind: admin.AtOffset, N: n}, nil
}

// ParsePartitions parses a list of partitions, such as 0,2.
func ParsePartitions(list string) ([]int32, error) {
	var partitions []int32
	for word := range strings.SplitSeq(list, ",") {
		n, err := strconv.ParseInt(strings.TrimSpace(word), 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("invalid partition %q: use numbers such as 0,2", word)
		}
		partitions = append(partitions, int32(n))
	}
	return partitions, nil
}

// ChoosePartitions returns the topic's partitions with the given numbers, or all its partitions if numbers is empty.
func ChoosePartitions(t admin.Topic, numbers []int32) ([]admin.TopicPartition, error) {
	var partitions []admin.TopicPartition
	for _, n := range numbers {
		if int(n) >= len(t.Partitions) {
			return nil, NoPartition(t, n)
		}
	}
	for _, p := range t.Partitions {
		if len(numbers) == 0 || slices.Contains(numbers, p.Partition) {
			partitions = append(partitions, admin.TopicPartition{Topic: t.Name, Partition: p.Partition})
		}
	}
	return partitions, nil
}

// NoPartition returns the error for a partition that the topic does not have.
func NoPartition(t admin.Topic, number int32) error {
	has := "1 partition"
	if n := len(t.Partitions); n != 1 {
		has = fmt.Sprintf("%d partitions", n)
	}
	return fmt.Errorf("topic %q has no partition %d; it has %s", t.Name, number, has)
}

// TimeText formats a record's timestamp in UTC. It returns "" if there is no timestamp.
func TimeText(ms int64) string {
	if ms < 0 {
		return ""
	}
	return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z")
}
