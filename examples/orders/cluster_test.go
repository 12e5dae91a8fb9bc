package main

import (
	"context"
	"maps"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/registry"
	"github.com/gregorhq/gregor/test/harness"
)

const deadLetterTopic = "dead-letters"

// cluster is a broker and a registry, with the totals that the orders so far must have.
type cluster struct {
	simulation
	t        testing.TB
	ctx      context.Context // ends if the application does
	cancel   context.CancelCauseFunc
	registry *httptest.Server
	placed   int64
	want     map[Key]Totals
}

func startCluster(t testing.TB) *cluster {
	broker := gregortest.Start(t, gregortest.With("group.min.session.timeout.ms", "1000"))
	handler, stop := embeddedRegistry(broker.Addr())
	t.Cleanup(stop)
	web := httptest.NewServer(handler)
	t.Cleanup(web.Close)
	c := connect(t, broker.Addr(), web.URL)
	c.registry = web
	// Like a connector's keys, these have another schema than the application's.
	keys := avro.Must[Key](c.schemas, avro.WithName("shop.public.customers.Key"))
	c.customers = streams.NewTopic(customersTopic, keys, c.customers.ValueSerde())
	check(t, c.addCustomers(c.ctx))
	return c
}

func connect(t testing.TB, broker, registryURL string) *cluster {
	limited, stop := context.WithTimeout(t.Context(), harness.Patience)
	t.Cleanup(stop)
	ctx, cancel := context.WithCancelCause(limited)
	d, err := demo.New(ctx, []string{broker}, 1, append([]demo.Topic{{Name: deadLetterTopic, Partitions: 1}}, topics...))
	check(t, err)
	t.Cleanup(d.Close)
	schemas, err := registry.NewClient(ctx, registry.Config{URL: registryURL, ApplicationID: "test"})
	check(t, err)
	return &cluster{simulation: simulation{newShop(schemas), d}, t: t, ctx: ctx, cancel: cancel, want: map[Key]Totals{}}
}

// start runs the application in this process.
func (c *cluster) start(config streams.Config, registryURL string, check service, limit int) (stop func()) {
	config.Brokers = c.Brokers
	ctx, cancel := context.WithCancel(c.ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := process(ctx, config, registryURL, check, limit); ctx.Err() == nil {
			c.cancel(err)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// place writes orders. Their amounts are random, so that a repeated order cannot make up for a lost one.
func (c *cluster) place(count int) {
	for range count {
		c.placed++
		customer, cents := Key{c.placed % customerCount}, c.Rand.Int64N(1000_00)
		check(c.t, c.placeOrder(c.placed, customer.ID, cents))
		sale := Sale{Order: Order{Total: decimal.New(cents, -2)}, Approved: cents <= 900_00}
		c.want[customer] = addSale(customer, sale, c.want[customer])
	}
	check(c.t, c.Flush(c.ctx))
}

// awaitTotals reads the committed results until each customer has all orders, and compares the totals.
func (c *cluster) awaitTotals() {
	c.t.Helper()
	pending := maps.Clone(c.want)
	err := demo.Consume(c.ctx, c.Demo, c.totals, func(key Key, got Totals, _ time.Time) bool {
		want := c.want[key]
		if got.Orders < want.Orders {
			return true
		}
		if got.Orders != want.Orders || got.Declined != want.Declined || !got.Revenue.Equal(want.Revenue) {
			c.t.Fatalf("customer %d has %v, want %v", key.ID, got, want)
		}
		delete(pending, key)
		return len(pending) > 0
	})
	if err != nil {
		c.t.Fatalf("%d customers lack orders: %v (%v)", len(pending), err, context.Cause(c.ctx))
	}
}
