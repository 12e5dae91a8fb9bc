// Command orders reads a shop's change events in Avro, has a slow service check each new order, and writes each
// customer's totals in Avro, exactly once.
//
//	go run ./examples/orders
package main

import (
	"context"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

// A Key is the primary key of a row.
type Key struct {
	ID int64 `avro:"id"`
}

// An Order has the columns that the application needs from the table "orders".
type Order struct {
	CustomerID int64           `avro:"customer_id"`
	Total      decimal.Decimal `avro:"total"`
	Placed     time.Time       `avro:"placed"`
}

// A Customer has the columns that the application needs from the table "customers".
type Customer struct {
	CreditLimit *decimal.Decimal `avro:"credit_limit"` // nil if there is no limit
}

// A Sale is an order with its customer, and the verdict of the credit check.
type Sale struct {
	Order    Order     `avro:"order"`
	Customer *Customer `avro:"customer"` // nil if the customer is unknown
	Approved bool      `avro:"approved"`
}

// Totals sums up the orders of a customer.
type Totals struct {
	Orders   int64           `avro:"orders"`
	Declined int64           `avro:"declined"`
	Revenue  decimal.Decimal `avro:"revenue,precision=18,scale=2"`
}

const (
	applicationID  = "sales"
	ordersTopic    = "shop.public.orders"
	customersTopic = "shop.public.customers"
	totalsTopic    = "customer-totals"
)

// shop has the topics, whose serdes need a registry.
type shop struct {
	schemas   *registry.Client
	orders    streams.Topic[Key, debezium.Envelope[Order]]
	customers streams.Topic[Key, debezium.Envelope[Customer]]
	totals    streams.Topic[Key, Totals]
}

func newShop(schemas *registry.Client) shop {
	keys := avro.Must[Key](schemas)
	return shop{
		schemas:   schemas,
		orders:    streams.NewTopic(ordersTopic, keys, avro.Must[debezium.Envelope[Order]](schemas)),
		customers: streams.NewTopic(customersTopic, keys, avro.Must[debezium.Envelope[Customer]](schemas)),
		totals:    streams.NewTopic(totalsTopic, keys, avro.Must[Totals](schemas)),
	}
}

// A service decides whether to approve a sale.
type service func(context.Context, Key, Sale) (Sale, error)

// topology makes up to limit calls of check at once.
func (s shop) topology(check service, limit int) (*streams.Topology, error) {
	b := streams.NewBuilder()
	placed := streams.StreamFrom(b, s.orders).Filter(func(_ Key, e debezium.Envelope[Order]) bool { return e.IsNew() })

	// The connector's keys have another schema id than ours, and so other partitions. A global table has all of them.
	customers := streams.GlobalTableFrom(b, s.customers, streams.WithStoreName("customers"))
	sales := streams.LeftJoinStreamGlobalTable(placed, customers, customerOf, newSale)

	checked := streams.MapValuesConcurrently(sales, limit, check)

	byCustomer := streams.GroupBy(checked, func(_ Key, sale Sale) Key { return Key{sale.Order.CustomerID} }).
		WithSerdes(s.totals.KeySerde(), avro.Must[Sale](s.schemas))
	store := streams.NewKVStore("totals", s.totals.KeySerde(), s.totals.ValueSerde())
	streams.Aggregate(byCustomer, func() Totals { return Totals{} }, addSale, store).ToStream().To(s.totals)
	return b.Build()
}

func customerOf(_ Key, order debezium.Envelope[Order]) (Key, bool) {
	return Key{order.After.CustomerID}, true
}

func newSale(_ Key, order debezium.Envelope[Order], customer *debezium.Envelope[Customer]) Sale {
	sale := Sale{Order: *order.After}
	if customer != nil {
		sale.Customer = customer.After
	}
	return sale
}

func addSale(_ Key, sale Sale, totals Totals) Totals {
	totals.Orders++
	if sale.Approved {
		totals.Revenue = totals.Revenue.Add(sale.Order.Total)
	} else {
		totals.Declined++
	}
	return totals
}

// checkCredit stands for a request to another service, which takes 20 milliseconds.
func checkCredit(ctx context.Context, _ Key, sale Sale) (Sale, error) {
	select {
	case <-ctx.Done():
		return sale, ctx.Err()
	case <-time.After(20 * time.Millisecond):
	}
	if customer := sale.Customer; customer != nil {
		sale.Approved = customer.CreditLimit == nil || sale.Order.Total.LessThanOrEqual(*customer.CreditLimit)
	}
	return sale, nil
}

// process runs the application until ctx ends.
func process(ctx context.Context, config streams.Config, registryURL string, check service, limit int) error {
	schemas, err := registry.NewClient(ctx, registry.Config{URL: registryURL, ApplicationID: applicationID})
	if err != nil {
		return err
	}
	topology, err := newShop(schemas).topology(check, limit)
	if err != nil {
		return err
	}
	config.ApplicationID = applicationID
	app, err := streams.NewApp(topology, config)
	if err != nil {
		return err
	}
	return app.Run(ctx)
}
