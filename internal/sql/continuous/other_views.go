package continuous

import (
	"context"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// checkOtherViews rejects a view that moves into the topic of another one. Flink's tables can have several writers, as in Flink.
func (c *Completion) checkOtherViews(ctx context.Context) error {
	p, o := c.plan, &c.plan.Output
	if !o.IsUpdating || !p.Create.IsInsert || o.Sink != nil || c.Stored[wire.QueryOutputOption] == o.Topic {
		return nil
	}
	for _, config := range c.Others {
		if config[wire.QueryOutputOption] != o.Topic {
			continue
		}
		if other, err := Load(ctx, config); err != nil || other.Output.IsUpdating {
			return syntax.Errorf(p.Create.Output.Span,
				"the query %s also writes to %s, so rows with equal keys would replace and delete each other",
				config["name"], o.Topic).Try("give each its own topic, or unite their rows in one query")
		}
	}
	return nil
}
