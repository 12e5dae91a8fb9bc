package search

import (
	"context"
	"maps"

	"github.com/gregorhq/gregor/connect"
)

// probe tries each node, because a task moves on to the next one after an error.
func probe(ctx context.Context, config connect.Config) (string, error) {
	one := maps.Clone(config)
	for _, address := range config.List("connection.url") {
		one["connection.url"] = address
		s, err := newSink(ctx, one)
		if err != nil {
			return "", err
		}
		_ = s.Close() // it has written nothing
	}
	return "each server in connection.url accepts the login", nil
}
