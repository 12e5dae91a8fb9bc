package mysql

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

const mariaDBClass, mySQLClass = "io.debezium.connector.mariadb.MariaDbConnector", "io.debezium.connector.mysql.MySqlConnector"

func init() {
	debezium.Describers[mariaDBClass] = describer("mariadb")
	debezium.Describers[mySQLClass] = describer("mysql")
}

func describer(connector string) debezium.Describer {
	return func(ctx context.Context, config connect.Config, choose func([]string) int) (*debezium.Example, error) {
		filter, err := debezium.NewFilter(config, "database")
		if err != nil {
			return nil, err
		}
		h := host.Of(ctx)
		s := &source{
			config: config, filter: filter, positions: debezium.NoPositions, host: h, logger: h.Logger,
			changes:  debezium.NewChanges(config, connector, originFields...),
			sessions: sqlwatch.New(h, debezium.SocketTimeout(config, time.Millisecond, h.Logger)),
		}
		s.changes.Placeholder = ""
		defer s.Close()
		example, err := s.example(ctx, choose)
		return example, explain(err)
	}
}

func (s *source) example(ctx context.Context, choose func([]string) int) (_ *debezium.Example, err error) {
	if s.catalog, err = s.openCatalog(ctx); err != nil {
		return nil, err
	}
	all, err := s.catalog.tables(ctx, s.follows)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, name := range all {
		names = append(names, name.String())
	}
	chosen := choose(names)
	if chosen < 0 {
		return nil, nil
	}
	columns, primary, err := s.catalog.columns(ctx, all[chosen])
	if err != nil {
		return nil, err
	}
	t, err := s.newTable(ctx, all[chosen], columns, primary)
	if err != nil {
		return nil, err
	}
	example := s.changes.Example(t.Table, s.origin(t, moment{time: time.Now(), snapshot: "false"}))
	_, err = s.orderOf(ctx, all[chosen], columns, primary)
	example.IsKeyUnique = err == nil
	return example, nil
}
