package s3

import (
	"context"
	"maps"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// prober returns connect.Plugin.Probe for the sink or the source.
func prober(isSink bool) func(context.Context, connect.Config) (string, error) {
	return func(ctx context.Context, config connect.Config) (string, error) {
		config = maps.Clone(config)
		config["s3.part.retries"] = "0"
		s, err := newStore(host.Of(ctx), config)
		if err != nil {
			return "", err
		}
		err = s.listOne(ctx)
		if isSink && isDenied(err) {
			return "the store answers, but forbids listing the bucket, so only a write can show whether the access key works", nil
		} else if err != nil {
			return "", s.Explain(err)
		}
		return "the store lets the connector list the bucket " + s.Bucket, ctx.Err() // a listing that is cut off looks empty
	}
}
