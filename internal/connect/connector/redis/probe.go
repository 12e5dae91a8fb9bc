package redis

import (
	"context"

	"github.com/gomodule/redigo/redis"

	"github.com/gregorhq/gregor/connect"
)

func probe(ctx context.Context, config connect.Config) (string, error) {
	opened, err := newSink(ctx, config)
	if err != nil {
		return "", err
	}
	defer opened.Close()
	// Without a password, the connection has not yet shown whether the server needs one. A user may lack the permission for PING.
	if _, err := redis.DoContext(opened.(*sink).conn, ctx, "PING"); err != nil && !hasCode(err, []string{"NOPERM"}) {
		return "", err
	}
	return "the server accepts the login", nil
}
