package main

import (
	"context"
	"errors"
	"flag"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/internal/service/kit"
	server "github.com/gregorhq/gregor/internal/service/registry"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/streams/serde/registry"
)

const customerCount = 200

var (
	registryFlag = flag.String("registry", "", "URL of the schema registry; required with -brokers")
	callsFlag    = flag.Int("calls", 100, "how many calls of the slow service run at once")
	generateFlag = flag.Bool("generate", true, "write change events; set it to false if a connector writes them")

	topics = []demo.Topic{
		{Name: ordersTopic, Partitions: 4},
		{Name: customersTopic, Partitions: 4, Compacted: true},
		{Name: totalsTopic, Partitions: 4, Compacted: true},
	}
)

func main() {
	demo.Main("orders generates change events in Avro, has a slow service check each order, and prints totals.", topics, run)
}

func run(ctx context.Context, d *demo.Demo) error {
	url := *registryFlag
	if url == "" && flag.Lookup("brokers").Value.String() != "" {
		return errors.New("-brokers needs -registry, such as -registry http://127.0.0.1:8081")
	}
	if url == "" {
		handler, stop := embeddedRegistry(d.Brokers[0])
		defer stop()
		web := httptest.NewServer(handler)
		defer web.Close()
		url = web.URL
	}
	schemas, err := registry.NewClient(ctx, registry.Config{URL: url, ApplicationID: applicationID})
	if err != nil {
		return err
	}
	s := simulation{newShop(schemas), d}
	app := func(ctx context.Context) error {
		return process(ctx, streams.Config{Brokers: d.Brokers}, url, checkCredit, *callsFlag)
	}
	if !*generateFlag {
		return d.RunAll(ctx, app, s.showTotals)
	}
	if err := s.addCustomers(ctx); err != nil {
		return err
	}
	return d.RunAll(ctx, app, s.showTotals, s.placeOrders)
}

// embeddedRegistry returns a registry for the embedded broker, which has no HTTP port.
func embeddedRegistry(broker string) (handler http.HandlerFunc, stop func()) {
	g := server.New(server.Options{Client: kit.Clients(broker, nil), Logger: slog.New(slog.DiscardHandler)})
	return func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), nil) }, g.Close
}

// simulation writes the input in place of a connector, and reads the output.
type simulation struct {
	shop
	*demo.Demo
}

func created[Row any](row Row) debezium.Envelope[Row] {
	return debezium.Envelope[Row]{Op: debezium.Create, After: &row}
}

func (s simulation) addCustomers(ctx context.Context) error {
	customer := Customer{CreditLimit: new(decimal.NewFromInt(900))}
	for id := range int64(customerCount) {
		if err := demo.Produce(s.Demo, s.customers, Key{id}, created(customer), time.Now()); err != nil {
			return err
		}
	}
	return s.Flush(ctx)
}

func (s simulation) placeOrder(id, customer, cents int64) error {
	order := Order{CustomerID: customer, Total: decimal.New(cents, -2), Placed: time.Now()}
	return demo.Produce(s.Demo, s.orders, Key{id}, created(order), order.Placed)
}

func (s simulation) placeOrders(ctx context.Context) error {
	return s.Repeat(ctx, func(n int) error {
		return s.placeOrder(int64(n), s.Rand.Int64N(customerCount), s.Rand.Int64N(1000_00))
	})
}

// showTotals prints at most one result per second.
func (s simulation) showTotals(ctx context.Context) error {
	var all int64
	var shown time.Time
	orders := map[Key]int64{}
	defer func() { s.Printf("Checked %d orders of %d customers.", all, len(orders)) }()
	return demo.Consume(ctx, s.Demo, s.totals, func(key Key, t Totals, _ time.Time) bool {
		all += t.Orders - orders[key]
		orders[key] = t.Orders
		if time.Since(shown) >= time.Second {
			revenue := t.Revenue.StringFixed(2)
			s.Printf("customer %3d  orders %3d  declined %2d  revenue %9s", key.ID, t.Orders, t.Declined, revenue)
			shown = time.Now()
		}
		return true
	})
}
