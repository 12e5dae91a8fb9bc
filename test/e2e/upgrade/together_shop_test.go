//go:build integration && connectors

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/test/harness"
)

const (
	tick      = 250 * time.Millisecond // of event time between two orders
	window    = 10 * time.Second       // of the join and of all windows
	customers = 11
)

// shop writes the input of TestFeaturesRunTogether, and computes the right results from it as a batch job would.
//
// Event time advances by one tick for each order, and not with the clock. So the windows and joins that are open when the main
// cluster is lost are still open on the standby, and their results need the state that the link has copied. Event time is faster than the
// clock, so that rows expire soon, and starts early enough to stay in the past.
type shop struct {
	now      time.Time
	orders   []order
	payments map[int]time.Time // by order
	changes  int               // of the table stock
}

type order struct {
	id, cents int
	customer  string
	at        time.Time
}

func (o order) value() string {
	return fmt.Sprintf(`{"id":%d,"customer":%q,"cents":%d}`, o.id, o.customer, o.cents)
}

func newShop() *shop {
	return &shop{now: time.Now().Add(-3 * time.Hour).Truncate(time.Second), payments: map[int]time.Time{}}
}

// open writes orders and payments, and changes the table stock, until stop is called. Only then may the caller use the shop again.
func (s *shop) open(c *harness.Cluster, postgres *connecttest.Postgres) (stop func()) {
	client := c.Client(kgo.ProducerLinger(0))
	ctx, cancel := context.WithCancel(c.Context())
	var writers sync.WaitGroup
	repeat := func(pause time.Duration, write func() error) {
		for ctx.Err() == nil {
			if err := write(); err != nil {
				c.Errorf("write the input: %v", err)
				return
			}
			time.Sleep(pause)
		}
	}
	writers.Go(func() {
		defer client.Close()
		repeat(40*time.Millisecond, func() error { return produce(client, s.next()) })
	})
	writers.Go(func() {
		repeat(300*time.Millisecond, func() error { return s.changeStock(postgres) })
	})
	return func() {
		cancel()
		writers.Wait()
	}
}

func (s *shop) changeStock(postgres *connecttest.Postgres) error {
	s.changes++
	_, err := postgres.Query(fmt.Sprintf(`INSERT INTO stock SELECT %[1]d * 3 + i, 0 FROM generate_series(0, 2) i;
		UPDATE stock SET n = n + 1 WHERE id %% 97 = %[1]d %% 97; DELETE FROM stock WHERE id = %[1]d * 2 - 7`, s.changes))
	return err
}

func produce(client *kgo.Client, records []*kgo.Record) error {
	ctx, cancel := context.WithTimeout(context.Background(), harness.Patience)
	defer cancel()
	defer context.AfterFunc(ctx, client.Close)() // an idempotent producer ignores the context of a record that it has sent
	return client.ProduceSync(ctx, records...).FirstErr()
}

// paymentDelays has the ticks between an order and its payment, by the order's id in turn. 0 is for none, and 60 is too late for the join.
var paymentDelays = []int{1, 30, 0, 39, 15, 60, 35}

// next returns the next order, and the payments that are due with it.
func (s *shop) next() []*kgo.Record {
	id := len(s.orders)
	records := []*kgo.Record{s.order()}
	for i, delay := range paymentDelays {
		if paid := id - delay; delay > 0 && paid >= 0 && paid%len(paymentDelays) == i {
			records = append(records, s.pay(paid))
		}
	}
	return records
}

func (s *shop) order() *kgo.Record {
	s.now = s.now.Add(tick)
	id := len(s.orders)
	o := order{id: id, cents: 1 + id*37%500, customer: fmt.Sprint("c", id%customers), at: s.now}
	s.orders = append(s.orders, o)
	return &kgo.Record{Topic: "orders", Key: fmt.Append(nil, id), Value: []byte(o.value()), Timestamp: s.now}
}

func (s *shop) pay(id int) *kgo.Record {
	s.payments[id] = s.now
	return &kgo.Record{Topic: "payments", Key: fmt.Append(nil, id), Value: []byte("paid"), Timestamp: s.now}
}

// lastOrders close all earlier windows. They are enough to reach each partition, and few enough to close none of their own.
const lastOrders = 3 * customers

// finish continues the input where it has stopped, and then ends it with the last orders, which are paid at once.
func (s *shop) finish(c *harness.Cluster, postgres *connecttest.Postgres) {
	for range 10 {
		c.Check(s.changeStock(postgres))
	}
	client := c.Client(kgo.ProducerLinger(0))
	defer client.Close()
	for range 200 {
		c.Check(produce(client, s.next()))
	}
	s.now = s.now.Add(2 * time.Minute)
	for range lastOrders {
		c.Check(produce(client, []*kgo.Record{s.order(), s.pay(len(s.orders) - 1)}))
	}
}

func (s *shop) orderValues() (rows []string) {
	for _, o := range s.orders {
		rows = append(rows, o.value())
	}
	return rows
}

func (s *shop) settled() (rows []string) {
	for _, o := range s.orders {
		if at, isPaid := s.payments[o.id]; isPaid && at.Sub(o.at) <= window {
			rows = append(rows, fmt.Sprint(o.id, " paid"))
		} else {
			rows = append(rows, fmt.Sprint(o.id, " unpaid"))
		}
	}
	return rows
}

type customerWindow struct{ customer, start string }

func (s *shop) closedWindows() map[customerWindow][]order {
	windows := map[customerWindow][]order{}
	for _, o := range s.orders[:len(s.orders)-lastOrders] {
		w := customerWindow{o.customer, o.at.Truncate(window).UTC().Format(time.RFC3339)}
		windows[w] = append(windows[w], o)
	}
	return windows
}

func (s *shop) counted() (rows []string) {
	for w, orders := range s.closedWindows() {
		rows = append(rows, fmt.Sprint(w.customer, " ", w.start, " ", len(orders)))
	}
	return rows
}

func (s *shop) revenue() (rows []string) {
	for w, orders := range s.closedWindows() {
		cents := 0
		for _, o := range orders {
			cents += o.cents
		}
		rows = append(rows, fmt.Sprintf(`{"customer":%q,"window_start":%q,"cents":%d}`, w.customer, w.start, cents))
	}
	return rows
}

func (s *shop) totals() (rows []string) {
	totals := map[string]int{}
	for _, o := range s.orders {
		totals[o.customer] += o.cents
	}
	for customer, cents := range totals {
		rows = append(rows, fmt.Sprintf(`{"customer":%q,"cents":%d}`, customer, cents))
	}
	return rows
}

// committedRecords is like Cluster.Read, but leaves out aborted records and the markers of transactions.
func committedRecords(c *harness.Cluster, topic string) (records []*kgo.Record) {
	client := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.Close()
	ctx, cancel := context.WithTimeout(c.Context(), harness.Patience)
	defer cancel()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic)
	c.Check(errors.Join(err, ends.Error()))
	unread := ends[topic]
	maps.DeleteFunc(unread, func(_ int32, end kadm.ListedOffset) bool { return end.Offset == 0 })
	for len(unread) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			c.Fatalf("cannot read %s up to the offsets %v: %v", topic, unread, fetches.Err())
		}
		for r := range fetches.RecordsAll() {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return records
}

func committedValues(c *harness.Cluster, topic string) (values []string) {
	for _, r := range committedRecords(c, topic) {
		values = append(values, string(r.Value))
	}
	return values
}

// latestValues returns the last committed value of each key.
func latestValues(c *harness.Cluster, topic string) []string {
	values := map[string]string{}
	for _, r := range committedRecords(c, topic) {
		values[string(r.Key)] = string(r.Value)
	}
	return slices.Collect(maps.Values(values))
}

// without returns the sorted rows that remain if each of the others cancels one that equals it.
func without(rows, others []string) (rest []string) {
	counts := map[string]int{}
	for _, row := range others {
		counts[row]++
	}
	for _, row := range rows {
		if counts[row]--; counts[row] < 0 {
			rest = append(rest, row)
		}
	}
	slices.Sort(rest)
	return rest
}
