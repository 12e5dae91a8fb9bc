package main

import (
	"context"
	"fmt"
	"testing"
	"time"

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

func TestWriterAnswersEachCommandWithOneEvent(t *testing.T) {
	d := driver(t, writerTopology)
	in := streamstest.NewInput(d, commands)
	for n, c := range []Command{
		{Kind: "deposit", Cents: 5}, {Kind: "open"}, {Kind: "open"}, {Kind: "deposit", Cents: 100}, {Kind: "deposit"}, {Kind: "withdraw", Cents: 101},
		{Kind: "withdraw", Cents: 100}, {Kind: "burn", Cents: 1},
	} {
		c.Number = int64(n + 1)
		in.Send("ann", c, time.Now())
	}
	in.Send("ann", Command{Number: 4, Kind: "deposit", Cents: 100}, time.Now()) // the same command again, as after a crash
	var got []string
	for _, r := range streamstest.NewOutput(d, events).Read() {
		got = append(got, fmt.Sprintf("%d %s %s", r.Value.Command, r.Value.Kind, r.Value.Reason))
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
	for _, e := range []Event{{1, "opened", 0, ""}, {2, "deposited", 70, ""}, {2, "deposited", 70, ""}, {3, "refused", 900, "…"}, {4, "withdrawn", 50, ""}} {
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

// The commands are sent in three rounds, with a restart of the writer in between. Each command must take effect exactly
// once. A reader that starts later computes the same accounts from the events.
func TestCommandsTakeEffectOnceAcrossRestarts(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := demo.New(ctx, []string{gregortest.Start(t).Addr()}, 7, topics)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const rounds, each = 3, 40
	want := map[string]Account{}
	number := int64(0)
	for round := range rounds {
		for range each {
			number++
			for account := range accountCount {
				c := Command{Number: number, Kind: "deposit", Cents: number}
				if number == 1 {
					c.Kind = "open"
				}
				if err := demo.Produce(s, commands, accountName(account), c, time.Now()); err != nil {
					t.Fatal(err)
				}
				want[accountName(account)] = want[accountName(account)].apply(want[accountName(account)].decide(c))
			}
		}
		writer, err := app(s, "writer", writerTopology)
		if err != nil {
			t.Fatal(err)
		}
		running, stop := context.WithCancel(ctx)
		if err := s.RunAll(running, writer.Run, func(ctx context.Context) error {
			defer stop()
			seen := 0
			return demo.Consume(ctx, s, events, func(string, Event, time.Time) bool {
				seen++
				return seen < (round+1)*each*accountCount
			})
		}); err != nil {
			t.Fatal(err)
		}
		stop()
	}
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
