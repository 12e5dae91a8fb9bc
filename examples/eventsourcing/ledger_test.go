package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
)

func driver(t *testing.T, build func() (*streams.Topology, error)) *streamstest.Driver {
	t.Helper()
	built, err := build()
	if err != nil {
		t.Fatal(err)
	}
	return streamstest.NewDriver(t, built)
}

func TestEachCommandBecomesOneEvent(t *testing.T) {
	var account Account
	var got []string
	for _, c := range []Command{
		{Kind: "deposit", Cents: 5}, {Kind: "open"}, {Kind: "open"}, {Kind: "deposit", Cents: 100}, {Kind: "deposit"}, {Kind: "withdraw", Cents: 101},
		{Kind: "withdraw", Cents: 100}, {Kind: "burn", Cents: 1},
	} {
		e := account.decide(c)
		account, got = account.apply(e), append(got, fmt.Sprintf("%d %s %s", e.Number, e.Kind, e.Reason))
	}
	want := []string{
		"1 refused no such account", "2 opened ", "3 refused account is already open", "4 deposited ", "5 refused amount must be positive",
		"6 refused balance is only 1.00", "7 withdrawn ", "8 refused unknown command burn",
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%q\nwant %q", got, want)
	}
}

func TestReaderAppliesEachEventOnce(t *testing.T) {
	d := driver(t, readerTopology)
	in := streamstest.NewInput(d, events)
	for _, e := range []Event{{1, "", "opened", 0, ""}, {2, "", "deposited", 70, ""}, {2, "", "deposited", 70, ""}, {3, "", "refused", 900, "…"}, {4, "", "withdrawn", 50, ""}} {
		in.Send("ann", e, time.Now())
	}
	if got, _ := accounts.Open(d).Get("ann"); got != (Account{20, 4, true}) {
		t.Errorf("%+v", got)
	}
	last := Account{}
	for _, r := range streamstest.NewOutput(d, balances).Read() {
		last = r.Value
	}
	if last != (Account{20, 4, true}) {
		t.Errorf("got %+v from the balances topic", last)
	}
}

func TestHandlerAndReaderForgetAnErasedAccount(t *testing.T) {
	opened, err := handle(Command{ID: "2", Kind: "open"}, []eventstore.Event{{Value: []byte(`{"kind":"opened"}`)}, {Version: 1}})
	if err != nil || string(opened[0].Value) != `{"number":1,"command":"2","kind":"opened"}` {
		t.Errorf("got %v and %v", opened, err)
	}
	d := driver(t, readerTopology)
	in := streamstest.NewInput(d, events)
	in.Send("ann", Event{Number: 1, Kind: "opened"}, time.Now())
	in.SendRecord(streams.Record[string, Event]{Key: "ann", NullValue: true, Timestamp: time.Now()})
	if got, has := accounts.Open(d).Get("ann"); has {
		t.Errorf("the reader still has %+v", got)
	}
	if out := streamstest.NewOutput(d, balances).Read(); len(out) != 2 || !out[1].NullValue {
		t.Errorf("got %+v from the balances topic", out)
	}
}

// The writers race for more money than there is, and get each command twice. A reader that starts later computes the
// account from the events.
func TestRacingWritersSpendMoneyOnce(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := demo.New(ctx, []string{gregortest.Start(t).Addr()}, 7, topics)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, step := range []struct {
		kind  string
		count int
	}{{"open", 1}, {"deposit", 10}, {"withdraw", 20}} {
		commands := make(chan Command, 2*step.count)
		for n := range cap(commands) {
			commands <- Command{fmt.Sprint(step.kind, n/2), "ann", step.kind, 100}
		}
		close(commands)
		if err := (&writers{s: s, commands: commands}).run(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if all, err := readAll(ctx, s, events); err != nil || len(all) != 31 {
		t.Fatalf("got %d events: %v", len(all), err)
	}
	want := map[string]Account{"ann": {0, 31, true}}
	reader, err := app(s, "late-reader", readerTopology)
	if err != nil {
		t.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	got := map[string]Account{}
	if err := s.RunAll(running, reader.Run, func(ctx context.Context) error {
		defer stop()
		return demo.Consume(ctx, s, balances, func(name string, a Account, _ time.Time) bool {
			got[name] = a
			for name, a := range want { // the accounts arrive in any order
				if got[name].Events < a.Events {
					return true
				}
			}
			return false
		})
	}); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("%v\nwant %v", got, want)
	}
	if err := replay(ctx, s); err != nil {
		t.Error(err)
	}
}
