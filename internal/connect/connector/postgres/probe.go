package postgres

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/sqlwatch"
)

// unconnected returns a source that has only what it needs to log in.
func unconnected(ctx context.Context, config connect.Config) *source {
	s := &source{config: config, database: config["database.dbname"], logger: cmp.Or(host.Of(ctx).Logger, slog.Default())}
	s.sessions = sqlwatch.New(host.Of(ctx), debezium.SocketTimeout(config, time.Second, s.logger))
	return s
}

func probe(ctx context.Context, config connect.Config) (string, error) {
	s := unconnected(ctx, config)
	defer s.Close()
	if err := s.logIn(ctx); err != nil {
		return "", s.sessions.Explain(err)
	}
	return "PostgreSQL at " + s.address() + " accepts the login, also for replication, and has wal_level=logical", nil
}
