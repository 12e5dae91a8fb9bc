package mirror

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// delayedOn returns the pending records of the topics that have timed delivery on the source. A fetch does not show them until they
// are due. A topic's map lacks the partitions whose leaders do not know their number.
func (t *task) delayedOn(ctx context.Context, topics map[string]admin.Topic) (map[string]map[int32]admin.Delayed, error) {
	all := map[string]map[int32]admin.Delayed{}
	for chunk := range slices.Chunk(slices.Collect(maps.Keys(topics)), maxDescribed) {
		described, err := kadm.NewClient(t.source).DescribeTopicConfigs(ctx, chunk...)
		if err != nil {
			return nil, err
		}
		for _, topic := range described {
			if slices.ContainsFunc(topic.Configs, isTimed) {
				all[topic.Name] = admin.New(t.source, requestTimeout).Delayed(ctx, topics[topic.Name])
			}
		}
	}
	return all, nil
}

func isTimed(c kadm.Config) bool {
	return c.Key == config.TimedDelivery && strings.EqualFold(c.MaybeValue(), "true")
}
