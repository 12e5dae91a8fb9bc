// Package tally is a stream application that counts the values of the topic votes. A release has run it to write its
// sample, so the topology must not change.
package tally

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// Store is the name of the store in the sample.
const Store = "totals"

// Run runs the application until the context ends. It keeps the counts in a store with the given serde.
func Run(ctx context.Context, broker string, counts serde.Serde[int64]) error {
	b := streams.NewBuilder()
	votes := streams.StreamFrom(b, streams.NewTopic("votes", serde.String, serde.String))
	byChoice := streams.GroupBy(votes, func(_, choice string) string { return choice })
	byChoice.Count(streams.NewKVStore(Store, serde.String, counts)).ToStream().To(streams.NewTopic("results", serde.String, serde.JSON[int64]()))
	topology, err := b.Build()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "tally", Brokers: []string{broker}, CommitInterval: 100 * time.Millisecond})
	if err != nil {
		return err
	}
	return app.Run(ctx)
}
