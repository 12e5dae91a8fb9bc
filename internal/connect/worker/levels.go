package worker

// A task can move to any worker of the group, and an older one would ignore what it does not know. So a configuration that
// needs a higher wire.ConnectorLevel is refused until every worker has that level.

import (
	"context"
	"fmt"
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// refuseAboveLevel adds an error for each option that an older worker cannot run. It spares the values that are stored.
func (w *Worker) refuseAboveLevel(ctx context.Context, p *connect.Plugin, config connect.Config, raw map[string]string, found problems) error {
	stored := w.state.storedConfig(raw["name"])
	for _, option := range options(p) {
		name := option.Name
		if option.Level == nil || raw[name] == stored[name] || found[name] != nil || option.Level(config[name]) == 0 {
			continue
		}
		older, err := w.workersBelow(ctx, option.Level(config[name]))
		if err != nil {
			return fmt.Errorf("check that all workers can run %s: %w", name, err)
		}
		if len(older) > 0 {
			found[name] = []string{fmt.Sprintf("Configuration %s has a value that an older version cannot run: upgrade %s first.",
				name, strings.Join(older, " and "))}
		}
	}
	return nil
}

func (w *Worker) workersBelow(ctx context.Context, level int) (older []string, _ error) {
	if w.options.NodesBelow != nil {
		return w.options.NodesBelow(level), nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	members, err := w.awaitMembers(ctx)
	for _, m := range members {
		if m.before.Level < level {
			older = append(older, "the worker at "+m.before.URL)
		}
	}
	return older, err
}
