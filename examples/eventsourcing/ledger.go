// Command eventsourcing manages bank accounts with event sourcing. Commands are turned into events, and everything
// else, such as the balances, is computed from the events.
//
//	go run ./examples/eventsourcing
package main

import (
	"fmt"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// A Command requests a change to an account.
type Command struct {
	ID      string // unique, so that a writer recognizes a repeated command
	Account string
	Kind    string // open, deposit or withdraw
	Cents   int64
}

// An Event is the result of a command. Events never change.
type Event struct {
	Number  int64  `json:"number"`  // position among the account's events, starting at 1
	Command string `json:"command"` // the command's ID
	Kind    string `json:"kind"`    // opened, deposited, withdrawn or refused
	Cents   int64  `json:"cents,omitempty"`
	Reason  string `json:"why,omitempty"` // why the command was refused
}

// An Account is the state of an account after its events have been applied.
type Account struct {
	Cents  int64 `json:"cents"`
	Events int64 `json:"events"` // number of events so far
	Opened bool  `json:"opened"`
}

// apply returns the account after an event. It is the only place that defines how an event changes an account.
func (a Account) apply(e Event) Account {
	a.Events++
	switch e.Kind {
	case "opened":
		a.Opened = true
	case "deposited":
		a.Cents += e.Cents
	case "withdrawn":
		a.Cents -= e.Cents
	}
	return a
}

// decide returns the event that results from a command.
func (a Account) decide(c Command) Event {
	refuse := func(why string) Event { return Event{a.Events + 1, c.ID, "refused", c.Cents, why} }
	switch {
	case c.Kind == "open" && a.Opened:
		return refuse("account is already open")
	case c.Kind == "open":
		return Event{a.Events + 1, c.ID, "opened", 0, ""}
	case !a.Opened:
		return refuse("no such account")
	case c.Cents <= 0:
		return refuse("amount must be positive")
	case c.Kind == "deposit":
		return Event{a.Events + 1, c.ID, "deposited", c.Cents, ""}
	case c.Kind == "withdraw" && c.Cents > a.Cents:
		return refuse(fmt.Sprintf("balance is only %s", money(a.Cents)))
	case c.Kind == "withdraw":
		return Event{a.Events + 1, c.ID, "withdrawn", c.Cents, ""}
	}
	return refuse("unknown command " + c.Kind)
}

func money(cents int64) string { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }

var (
	events   = streams.NewTopic("events", serde.String, serde.JSON[Event]())
	balances = streams.NewTopic("balances", serde.String, serde.JSON[Account]())

	accounts = streams.NewKVStore("accounts", serde.String, serde.JSON[Account]()) // the reader's state

	topics = []demo.Topic{
		{Name: "events", Partitions: 3, Configs: map[string]string{"key.index.enable": "true"}},
		{Name: "balances", Partitions: 3, Compacted: true},
	}
)

// readerTopology turns events into accounts: a table for queries, and a compacted topic with the latest state of each
// account. The reader is a separate application. There can be any number of readers, and a new one starts with the
// first event.
func readerTopology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	newProjection := func() streams.Processor[string, Event, string, Account] { return new(projection) }
	streams.ProcessValues(streams.StreamFrom(b, events), newProjection, streams.WithStores(accounts)).To(balances)
	return b.Build()
}

// projection applies events to accounts. Unlike streams.Aggregate, it sees tombstones, and so forgets an erased account.
type projection struct {
	context  *streams.ProcessorContext[string, Account]
	accounts *streams.KVState[string, Account]
}

func (p *projection) Init(c *streams.ProcessorContext[string, Account]) error {
	p.context, p.accounts = c, accounts.Open(c)
	return nil
}

func (p *projection) Process(r streams.Record[string, Event]) error {
	result := streams.Record[string, Account]{Key: r.Key, Timestamp: r.Timestamp, NullValue: r.NullValue}
	if r.NullValue {
		p.accounts.Delete(r.Key)
		return p.context.Forward(result)
	}
	result.Value, _ = p.accounts.Get(r.Key)
	if r.Value.Number > result.Value.Events { // a copy of the topic can repeat an event
		result.Value = result.Value.apply(r.Value)
		p.accounts.Put(r.Key, result.Value)
	}
	return p.context.Forward(result)
}
