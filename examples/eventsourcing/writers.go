package main

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/eventstore"
	"github.com/gregorhq/gregor/examples/internal/demo"
)

const writerCount = 4

// writers turn commands into events. Any writer may get a command for any account.
type writers struct {
	s         *demo.Demo
	commands  <-chan Command
	conflicts atomic.Int64
}

func (w *writers) run(ctx context.Context) error {
	return w.s.RunAll(ctx, slices.Repeat([]func(context.Context) error{w.runOne}, writerCount)...)
}

// runOne is one writer. It has its own client, as it would on a machine of its own.
func (w *writers) runOne(ctx context.Context) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(w.s.Brokers...), kgo.ClientID("tellers"))
	if err != nil {
		return err
	}
	defer client.Close()
	store := eventstore.New(client, events.Name()).Strict()
	for {
		select {
		case <-ctx.Done():
			return nil
		case command, ok := <-w.commands:
			if !ok {
				return nil
			}
			var decisions int64
			if _, err := store.Update(ctx, command.Account, func(history []eventstore.Event) ([]eventstore.Event, error) {
				decisions++
				return handle(command, history)
			}); err != nil {
				return err
			}
			w.conflicts.Add(decisions - 1)
		}
	}
}

// handle returns a command's event, or nothing if the account's history has it already.
func handle(command Command, history []eventstore.Event) ([]eventstore.Event, error) {
	var account Account
	for _, stored := range history {
		if stored.Erased() {
			account = Account{}
			continue
		}
		var e Event
		if err := json.Unmarshal(stored.Value, &e); err != nil || e.Command == command.ID {
			return nil, err
		}
		account = account.apply(e)
	}
	value, err := json.Marshal(account.decide(command))
	return []eventstore.Event{{Value: value}}, err
}
