// Command fraud detects fraud in a stream of card payments, within milliseconds of the payment.
//
//	go run ./examples/fraud
package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// A Payment is a card payment. The record key is the account.
type Payment struct {
	ID      string `json:"id"`
	Account string `json:"account"`
	Cents   int64  `json:"cents"`
	Country string `json:"country"`
	AtMs    int64  `json:"at_ms"` // time of the payment
}

// An Account is what the bank knows about a customer.
type Account struct {
	Owner      string `json:"owner"`
	LimitCents int64  `json:"limit_cents"` // limit for a single payment
}

// An Alert reports a payment that may be fraudulent.
type Alert struct {
	Rule    string `json:"rule"`
	Account string `json:"account"`
	Payment string `json:"payment"`
	Reason  string `json:"why"`
}

const (
	maxPayments = 10 // more payments than this from one account within a minute raise an alert
	travelTime  = 30 * time.Minute
	grace       = time.Minute // a payment still counts if it is out of order by this much
)

var (
	payments = streams.NewTopic("payments", serde.String, serde.JSON[Payment]())
	accounts = streams.NewTopic("accounts", serde.String, serde.JSON[Account]())
	alerts   = streams.NewTopic("alerts", serde.String, serde.JSON[Alert]())

	perMinute = streams.NewWindowStore("payments-per-minute", serde.String, serde.Int64)
	raised    = streams.NewKVStore("alerts-raised", serde.String, serde.Int64)

	topics = []demo.Topic{{Name: "payments", Partitions: 4}, {Name: "accounts", Partitions: 4, Compacted: true}, {Name: "alerts", Partitions: 4}}
)

// topology creates a stream of alerts for each rule, and merges these streams.
func topology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	paid := streams.StreamFrom(b, payments)
	known := streams.TableFrom(b, accounts)

	// Limit: join each payment with its account.
	above := streams.JoinStreamTable(paid, known, func(_ string, p Payment, a Account) Alert {
		if p.Cents <= a.LimitCents {
			return Alert{}
		}
		return Alert{"limit", p.Account, p.ID, fmt.Sprintf("%s pays %s, but the limit is %s", a.Owner, money(p.Cents), money(a.LimitCents))}
	})

	// Velocity: count each account's payments in one-minute windows that start every ten seconds.
	minutes := streams.Hopping(time.Minute, 10*time.Second).WithGrace(grace)
	counts := streams.CountByWindow(paid.GroupByKey().WindowedBy(minutes), perMinute)
	many := streams.Map(counts.ToStream(), func(w streams.Windowed[string], n int64) (string, Alert) {
		if n <= maxPayments {
			return w.Key, Alert{}
		}
		return w.Key, Alert{"velocity", w.Key, "", fmt.Sprintf("%d payments within a minute", n)}
	})

	// Travel: join the payments with themselves to find accounts that pay in two countries within half an hour.
	apart := streams.JoinStreams(paid, paid, streams.Within(travelTime).WithGrace(grace), func(_ string, a, b Payment) Alert {
		if a.Country == b.Country || a.AtMs >= b.AtMs {
			return Alert{}
		}
		return Alert{"travel", b.Account, b.ID, fmt.Sprintf("paid in %s, and %s later in %s", a.Country, time.Duration(b.AtMs-a.AtMs)*time.Millisecond, b.Country)}
	})

	all := above.Merge(many).Merge(apart).Filter(func(_ string, a Alert) bool { return a.Rule != "" })
	streams.Process(all, func() streams.Processor[string, Alert, string, Alert] { return &deduplicator{} }, streams.WithStores(raised)).To(alerts)
	return b.Build()
}

// deduplicator forwards only one alert per minute for each account and rule.
type deduplicator struct {
	c    *streams.ProcessorContext[string, Alert]
	last *streams.KVState[string, int64]
}

// Init opens the store that holds the time of the last alert.
func (o *deduplicator) Init(c *streams.ProcessorContext[string, Alert]) error {
	o.c, o.last = c, raised.Open(c)
	return nil
}

// Process forwards an alert unless another alert for the same account and rule was forwarded within the last minute.
func (o *deduplicator) Process(r streams.Record[string, Alert]) error {
	key := r.Key + "/" + r.Value.Rule
	if before, ok := o.last.Get(key); ok && r.Timestamp.UnixMilli()-before < time.Minute.Milliseconds() {
		return nil
	}
	o.last.Put(key, r.Timestamp.UnixMilli())
	return o.c.Forward(r)
}

func money(cents int64) string { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }

var generateFlag = flag.Bool("generate", true, "write accounts and payments; set it to false to write your own")

func main() {
	demo.Main("fraud generates card payments, some of them fraudulent, and prints the alerts and their delays.", topics, run)
}

func run(ctx context.Context, s *demo.Demo) error {
	t, err := topology()
	if err != nil {
		return err
	}
	app, err := streams.NewApp(t, streams.Config{ApplicationID: "fraud", Brokers: s.Brokers})
	if err != nil {
		return err
	}
	bank := newBank(s)
	if !*generateFlag {
		s.Printf("Waiting for payments.")
		return s.RunAll(ctx, app.Run, bank.showAlerts)
	}
	if err := bank.openAccounts(ctx); err != nil {
		return err
	}
	defer bank.report()
	return s.RunAll(ctx, app.Run, bank.pay, bank.showAlerts)
}
