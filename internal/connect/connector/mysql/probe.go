package mysql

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

// probe does not ask for the binary log, because the server would then disconnect a running task with the same server id.
func probe(ctx context.Context, config connect.Config) (string, error) {
	h := host.Of(ctx)
	timeout := debezium.SocketTimeout(config, time.Millisecond, cmp.Or(h.Logger, slog.Default()))
	s := &source{config: config, sessions: sqlwatch.New(h, timeout)}
	catalog, err := s.openCatalog(ctx)
	if err != nil {
		return "", s.sessions.Explain(err)
	}
	return "the database at " + s.address() + " accepts the login, and its binary log has the right format", catalog.db.Close()
}
