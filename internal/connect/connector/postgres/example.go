package postgres

import (
	"context"
	"slices"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

const class = "io.debezium.connector.postgresql.PostgresConnector"

func init() { debezium.Describers[class] = describeTable }

// describeTable is the source's debezium.Describer.
func describeTable(ctx context.Context, config connect.Config, choose func([]string) int) (*debezium.Example, error) {
	filter, err := debezium.NewFilter(config, "schema")
	if err != nil {
		return nil, err
	}
	h := host.Of(ctx)
	s := &source{
		config: config, database: config["database.dbname"], filter: filter, positions: debezium.NoPositions, logger: h.Logger,
		changes: debezium.NewChanges(config, "postgresql", originFields...), snapshotOnly: config["snapshot.mode"] == "initial_only",
		sessions: sqlwatch.New(h, debezium.SocketTimeout(config, time.Second, h.Logger)),
	}
	defer s.Close()
	example, err := s.example(ctx, choose)
	return example, explain(err)
}

func (s *source) example(ctx context.Context, choose func([]string) int) (*debezium.Example, error) {
	if err := s.openCatalog(ctx); err != nil {
		return nil, err
	}
	if err := s.pinSettings(ctx); err != nil {
		return nil, err
	}
	all, err := s.tables(ctx)
	if err != nil {
		return nil, err
	}
	// A partitioned table has records of its own only if it is published as a whole. The publication may not exist yet.
	all = slices.DeleteFunc(all, func(l listed) bool {
		return !l.published && (l.covered || l.partitioned && !s.config.Bool("publish.via.partition.root"))
	})
	var names []string
	for _, l := range all {
		names = append(names, l.String())
	}
	chosen := choose(names)
	if chosen < 0 {
		return nil, nil
	}
	l := all[chosen]
	if l.ancestors, err = s.catalog.ancestors(ctx, l.id); err != nil {
		return nil, err
	}
	columns, primary, err := s.sentColumns(ctx, l)
	if err != nil {
		return nil, err
	}
	t, err := s.newTable(ctx, l.relation, columns, primary)
	if err != nil {
		return nil, err
	}
	example := s.changes.Example(t.Table, s.origin(t, moment{time: time.Now(), snapshot: "false"}))
	_, err = debezium.ChunkIndex(l.String(), t.key, primary, func() ([][]string, error) { return s.catalog.uniqueIndexes(ctx, l.id) })
	example.IsKeyUnique = err == nil
	return example, nil
}
