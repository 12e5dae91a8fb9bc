package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
)

// serveAccounts serves accounts over HTTP until ctx is done. GET /accounts/NAME is a query, and POST is a command.
func serveAccounts(ctx context.Context, s *demo.Demo, reader *streams.App) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.ClientID("tellers"))
	if err != nil {
		return err
	}
	defer client.Close()
	listener, err := net.Listen("tcp", *httpFlag)
	if err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /accounts/{name}", commandHandler(eventstore.New(client, events.Name()).Strict()))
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
	if *generateFlag {
		s.Printf("To query an account: curl http://%s/accounts/%s", listener.Addr(), accountName(7))
	} else {
		s.Printf("The bank is open at http://%s.", listener.Addr())
	}
	go func() {
		<-ctx.Done()
		_ = server.Close()
	}()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// commandHandler executes the command in a request's body, and responds with its event.
func commandHandler(store *eventstore.Store) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var command Command
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&command); err != nil || command.ID == "" {
			http.Error(w, `send a command such as {"id":"c1","kind":"deposit","cents":100}`, http.StatusBadRequest)
			return
		}
		command.Account = r.PathValue("name")
		switch e, err := execute(r.Context(), store, command); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		case e.Reason != "":
			fmt.Fprintf(w, "event %d: %s, %s\n", e.Number, e.Kind, e.Reason)
		case e.Cents != 0:
			fmt.Fprintf(w, "event %d: %s %s\n", e.Number, e.Kind, money(e.Cents))
		default:
			fmt.Fprintf(w, "event %d: %s\n", e.Number, e.Kind)
		}
	}
}

// execute appends a command's event, and returns it. For a repeated command, it returns the event of the first attempt.
func execute(ctx context.Context, store *eventstore.Store, command Command) (Event, error) {
	var all []eventstore.Event
	_, err := store.Update(ctx, command.Account, func(history []eventstore.Event) ([]eventstore.Event, error) {
		added, err := handle(command, history)
		all = slices.Concat(history, added)
		return added, err
	})
	if err != nil {
		return Event{}, err
	}
	for _, stored := range slices.Backward(all) {
		var e Event
		if json.Unmarshal(stored.Value, &e) == nil && e.Command == command.ID {
			return e, nil
		}
	}
	return Event{}, fmt.Errorf("command %q has no event", command.ID)
}
