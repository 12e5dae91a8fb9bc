package admin

import (
	"context"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// KeyIndexRules explains an INVALID_RECORD from a topic with a key index. The Kafka client drops the broker's message.
const KeyIndexRules = "with " + config.KeyIndex + ", a record needs a key, must go to that key's partition, " +
	"and is rejected if its header expected-offset is not the key's version"

func isTrue(value *string) bool {
	return value != nil && strings.EqualFold(strings.TrimSpace(*value), "true")
}

// HasKeyIndex is like kit.HasKeyIndex, with the client's timeout.
func (c *Client) HasKeyIndex(ctx context.Context, topic string) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	return kit.HasKeyIndex(ctx, c.kafka, topic)
}

// HistoryLoss returns the configs by which a topic with a key index drops old records, as KEY=VALUE.
func HistoryLoss(configs map[string]*string) (limits []string) {
	if policy := configs["cleanup.policy"]; !isTrue(configs[config.KeyIndex]) || policy != nil && !strings.Contains(*policy, "delete") {
		return nil
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		if value := configs[key]; value != nil && !strings.HasPrefix(*value, "-") {
			limits = append(limits, key+"="+*value)
		}
	}
	return limits
}
