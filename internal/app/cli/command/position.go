package command

import (
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// Partitions parses arguments of the form TOPIC[:PARTITION,…] and returns the partitions that they name. The topics
// keep their order, and the partitions of each topic are sorted by number.
func (s *Session) Partitions(words []string) ([]admin.TopicPartition, error) {
	chosen, names := map[string][]int32{}, []string(nil)
	for _, word := range words {
		topic, list, some := strings.Cut(word, ":")
		if _, twice := chosen[topic]; topic == "" || twice {
			return nil, WrongUsage("invalid partitions %q: use TOPIC or TOPIC:0,2, and name each topic only once", word)
		}
		chosen[topic] = nil
		names = append(names, topic)
		if some {
			numbers, err := browse.ParsePartitions(list)
			if err != nil {
				return nil, UsageError{Err: err}
			}
			chosen[topic] = numbers
		}
	}
	topics, err := s.Admin.Topics(s.Ctx, names...)
	if err != nil {
		return nil, err
	}
	var partitions []admin.TopicPartition
	for _, t := range topics {
		some, err := browse.ChoosePartitions(t, chosen[t.Name])
		if err != nil {
			return nil, err
		}
		partitions = append(partitions, some...)
	}
	return partitions, nil
}
