package main

import (
	"context"
	"flag"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
)

var (
	httpFlag     = flag.String("http", "127.0.0.1:0", "HOST:PORT for commands and queries; port 0 picks a free one")
	generateFlag = flag.Bool("generate", true, "simulate customers; set it to false to send your own commands")
)

func main() {
	demo.Main("eventsourcing generates commands for accounts, turns them into events, answers queries, and replays all events at the end.",
		topics, run)
}

func run(ctx context.Context, s *demo.Demo) error {
	reader, err := app(s, "ledger-reader", readerTopology)
	if err != nil {
		return err
	}
	serve := func(ctx context.Context) error { return serveAccounts(ctx, s, reader) }
	if !*generateFlag {
		return s.RunAll(ctx, reader.Run, serve)
	}
	commands := make(chan Command)
	customers, writers := &customers{s, commands}, &writers{s: s, commands: commands}
	if err := s.RunAll(ctx, writers.run, reader.Run, customers.sendCommands, serve,
		func(ctx context.Context) error { return customers.showAccount(ctx, reader) }); err != nil {
		return err
	}
	s.Printf("%d writers decided again after %d conflicts.", writerCount, writers.conflicts.Load())
	return replay(context.WithoutCancel(ctx), s)
}

func app(s *demo.Demo, id string, build func() (*streams.Topology, error)) (*streams.App, error) {
	t, err := build()
	if err != nil {
		return nil, err
	}
	return streams.NewApp(t, streams.Config{ApplicationID: id, Brokers: s.Brokers})
}

// replay recomputes all accounts, starting from the first event as a new reader would, and compares them with the
// latest results that the reader has written to the balances topic.
func replay(ctx context.Context, s *demo.Demo) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	began := time.Now()
	allEvents, err := readAll(ctx, s, events)
	if err != nil {
		return err
	}
	again := map[string]Account{}
	for _, e := range allEvents {
		if a := again[e.key]; e.value.Number > a.Events {
			again[e.key] = a.apply(e.value)
		}
	}
	allBalances, err := readAll(ctx, s, balances)
	if err != nil {
		return err
	}
	last := map[string]Account{}
	for _, b := range allBalances {
		last[b.key] = b.value
	}
	differ, cents := 0, int64(0)
	for name, a := range last { // any order
		cents += a.Cents
		if again[name] != a && again[name].Events == a.Events {
			differ++
		}
	}
	s.Printf("Replayed %d events in %s: %d accounts with a total of %s; %d differ from the reader's results.",
		len(allEvents), time.Since(began).Round(time.Millisecond), len(last), money(cents), differ)
	if differ > 0 {
		return fmt.Errorf("%d accounts do not match their events", differ)
	}
	return nil
}
