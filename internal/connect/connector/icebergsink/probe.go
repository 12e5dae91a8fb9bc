package icebergsink

import (
	"context"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

func probe(ctx context.Context, config connect.Config) (string, error) {
	catalog, err := iceberg.Connect(ctx, host.Of(ctx), config)
	if err != nil {
		return "", err
	}
	defer catalog.Close()
	if catalog.Directory() != "" { // there is no server, and the sink creates the directory
		return "", nil
	}
	return "the catalog accepts the login, but only a write can show whether its storage does", nil
}
