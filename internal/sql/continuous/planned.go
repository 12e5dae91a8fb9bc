package continuous

import (
	"context"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// PlannedTopics returns the value of tables.Cluster.Planned.
func PlannedTopics(ctx context.Context, planned wire.Planned) map[string]tables.PlannedTopic {
	topics := map[string]tables.PlannedTopic{}
	for name, isCompacted := range planned.Topics {
		topics[name] = tables.PlannedTopic{IsCompacted: isCompacted}
	}
	var queries []map[string]string
	for _, name := range slices.Sorted(maps.Keys(planned.Connectors)) {
		queries = append(queries, planned.Connectors[name])
	}
	for _, config := range queries {
		name := config[wire.QueryOutputOption]
		t := Expected(queries, name)
		if t == nil {
			continue
		}
		p, err := Load(ctx, config)
		if err != nil {
			continue // its readers then report what the cluster has now
		}
		topic := p.PlannedOutput(t)
		if inFiles, isInFiles := topics[name]; isInFiles {
			topic.IsCompacted = inFiles.IsCompacted
		}
		topics[name] = topic
	}
	return topics
}

// PlannedOutput returns the output as it will be once the query runs. t has the columns of all its writers.
func (p *Plan) PlannedOutput(t *tables.Table) tables.PlannedTopic {
	o := &p.Output
	return tables.PlannedTopic{Table: t, IsCompacted: o.IsUpdating || o.HasPrimaryKey, IsReplaced: o.IsUpdating && !p.Create.IsInsert}
}
