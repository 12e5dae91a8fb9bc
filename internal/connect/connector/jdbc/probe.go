package jdbc

import (
	"context"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// prober returns connect.Plugin.Probe for the sink or the source.
func prober(isSink bool) func(context.Context, connect.Config) (string, error) {
	return func(ctx context.Context, config connect.Config) (string, error) {
		d, a, err := parseURL(config["connection.url"])
		if err != nil {
			return "", err
		}
		if d.name() == sqliteName { // opening the database would create its file
			return host.ProbeFile(a.database)
		}
		db, err := open(ctx, config, isSink)
		if err != nil {
			return "", err
		}
		return a.place() + " accepts the login", db.Close()
	}
}
