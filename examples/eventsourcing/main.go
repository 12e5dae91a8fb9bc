package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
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
	commands := make(chan Command)
	customers, writers := &customers{s, commands}, &writers{s: s, commands: commands}
	if err := s.RunAll(ctx, writers.run, reader.Run, customers.sendCommands,
		func(ctx context.Context) error { return customers.showAccount(ctx, reader) },
		func(ctx context.Context) error { return serveAccounts(ctx, s, reader) }); err != nil {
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
	return streams.NewApp(t, streams.Config{ApplicationID: id, Brokers: s.Brokers, CommitInterval: time.Second})
}

// serveAccounts serves accounts over HTTP until ctx is done: GET /accounts/NAME.
func serveAccounts(ctx context.Context, s *demo.Demo, reader *streams.App) error {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /accounts/{name}", func(w http.ResponseWriter, r *http.Request) {
		account, ok, err := accounts.Query(reader, r.PathValue("name"))
		switch {
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case !ok:
			http.Error(w, "no such account", http.StatusNotFound)
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(account)
		}
	})
	server := &http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}
	s.Printf("To query an account: curl http://%s/accounts/%s", listener.Addr(), accountName(7))
	go func() {
		<-ctx.Done()
		_ = server.Close()
	}()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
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
