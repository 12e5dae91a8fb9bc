package main

import (
	"fmt"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/streams/serde/debezium"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
	"github.com/gregorhq/gregor/streams/streamstest"
)

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// This test needs no broker.
func TestOnlyNewOrdersAreCheckedAndCounted(t *testing.T) {
	s := newShop(registrytest.Start(t).Client)
	topology, err := s.topology(checkCredit, 100)
	check(t, err)
	d := streamstest.NewDriver(t, topology)
	customers, orders := streamstest.NewInput(d, s.customers), streamstest.NewInput(d, s.orders)
	now := time.Unix(1_700_000_000, 0)
	small := Order{CustomerID: 7, Total: decimal.New(9_99, -2)}
	large := Order{CustomerID: 7, Total: decimal.New(10_01, -2)}

	customers.Send(Key{7}, created(Customer{CreditLimit: new(decimal.NewFromInt(10))}), now)
	orders.Send(Key{1}, created(small), now)
	orders.Send(Key{2}, created(large), now)
	orders.Send(Key{2}, debezium.Envelope[Order]{Op: debezium.Update, After: &small}, now)
	orders.Send(Key{2}, debezium.Envelope[Order]{Op: debezium.Delete, Before: &small}, now)
	orders.SendNull(Key{2}, now)
	customers.SendNull(Key{7}, now)
	orders.Send(Key{3}, created(small), now)

	var got []Totals
	for _, r := range streamstest.NewOutput(d, s.totals).Read() {
		got = append(got, r.Value)
	}
	if want := "[{1 0 9.99} {2 1 9.99} {3 2 9.99}]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
