package main

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/debezium"
)

// joinWithPartitionedTable returns when each order has found its customer, or the application has failed.
func (c *cluster) joinWithPartitionedTable(keys serde.Serde[Key]) error {
	c.place(customerCount)
	b := streams.NewBuilder()
	customers := streams.TableFrom(b, streams.NewTopic(customersTopic, keys, c.customers.ValueSerde()))
	orders := streams.SelectKey(streams.StreamFrom(b, c.orders), func(_ Key, e debezium.Envelope[Order]) Key {
		return Key{e.After.CustomerID}
	})
	streams.JoinStreamTable(orders, customers, func(Key, debezium.Envelope[Order], debezium.Envelope[Customer]) Totals {
		return Totals{Orders: 1}
	}).To(c.totals)
	topology, err := b.Build()
	check(c.t, err)
	app, err := streams.NewApp(topology, streams.Config{ApplicationID: "join", Brokers: c.Brokers})
	check(c.t, err)
	ctx, stop := context.WithCancel(c.ctx)
	defer stop()
	joined := map[Key]bool{}
	err = c.RunAll(ctx, app.Run, func(ctx context.Context) error {
		defer stop()
		return demo.Consume(ctx, c.Demo, c.totals, func(key Key, _ Totals, _ time.Time) bool {
			joined[key] = true
			return len(joined) < customerCount
		})
	})
	check(c.t, c.ctx.Err())
	return err
}

func TestPartitionedTableNeedsTheWritersKeySchema(t *testing.T) {
	t.Parallel()
	same := startCluster(t)
	check(t, same.joinWithPartitionedTable(same.customers.KeySerde()))

	other := startCluster(t)
	err := other.joinWithPartitionedTable(other.totals.KeySerde())
	if err == nil || !strings.Contains(err.Error(), "schema") {
		t.Errorf("with another key schema: got %v", err)
	}
}
