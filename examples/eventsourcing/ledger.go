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

// A Command requests a change to an account. The record key is the account name.
type Command struct {
	Number int64  `json:"number"` // position among the account's commands, starting at 1
	Kind   string `json:"kind"`   // open, deposit or withdraw
	Cents  int64  `json:"cents,omitempty"`
}

// An Event is the result of a command. Events never change.
type Event struct {
	Command int64  `json:"command"` // the command's Number
	Kind    string `json:"kind"`    // opened, deposited, withdrawn or refused
	Cents   int64  `json:"cents,omitempty"`
	Reason  string `json:"why,omitempty"` // why the command was refused
}

// An Account is the state of an account after its events have been applied.
type Account struct {
	Cents  int64 `json:"cents"`
	Events int64 `json:"events"` // number of events so far, which equals the last command number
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
	refuse := func(why string) Event { return Event{c.Number, "refused", c.Cents, why} }
	switch {
	case c.Kind == "open" && a.Opened:
		return refuse("account is already open")
	case c.Kind == "open":
		return Event{c.Number, "opened", 0, ""}
	case !a.Opened:
		return refuse("no such account")
	case c.Cents <= 0:
		return refuse("amount must be positive")
	case c.Kind == "deposit":
		return Event{c.Number, "deposited", c.Cents, ""}
	case c.Kind == "withdraw" && c.Cents > a.Cents:
		return refuse(fmt.Sprintf("balance is only %s", money(a.Cents)))
	case c.Kind == "withdraw":
		return Event{c.Number, "withdrawn", c.Cents, ""}
	}
	return refuse("unknown command " + c.Kind)
}

func money(cents int64) string { return fmt.Sprintf("%d.%02d", cents/100, cents%100) }

var (
	commands = streams.NewTopic("commands", serde.String, serde.JSON[Command]())
	events   = streams.NewTopic("events", serde.String, serde.JSON[Event]())
	balances = streams.NewTopic("balances", serde.String, serde.JSON[Account]())

	writerAccounts = streams.NewKVStore("writer-accounts", serde.String, serde.JSON[Account]()) // the writer's state
	accounts       = streams.NewKVStore("accounts", serde.String, serde.JSON[Account]())        // the reader's state

	topics = []demo.Topic{{Name: "commands", Partitions: 3}, {Name: "events", Partitions: 3}, {Name: "balances", Partitions: 3, Compacted: true}}
)

// writerTopology is the topology of the writer, the application that turns commands into events. The writer has its own
// copy of the accounts, so that each command sees the effects of the previous ones.
func writerTopology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	streams.Process(streams.StreamFrom(b, commands), func() streams.Processor[string, Command, string, Event] { return &decider{} },
		streams.WithStores(writerAccounts)).To(events)
	return b.Build()
}

// readerTopology turns events into accounts: a table for queries, and a compacted topic with the latest state of each
// account. The reader is a separate application. There can be any number of readers, and a new one starts with the
// first event.
func readerTopology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	streams.Aggregate(streams.StreamFrom(b, events).GroupByKey(),
		func() Account { return Account{} },
		func(_ string, e Event, agg Account) Account {
			if e.Command <= agg.Events {
				return agg // this event was already applied; after a crash, the reader can see it again
			}
			return agg.apply(e)
		}, accounts).ToStream().To(balances)
	return b.Build()
}

// decider is the writer's processor.
type decider struct {
	c     *streams.ProcessorContext[string, Event]
	state *streams.KVState[string, Account]
}

// Init opens the account store.
func (d *decider) Init(c *streams.ProcessorContext[string, Event]) error {
	d.c, d.state = c, writerAccounts.Open(c)
	return nil
}

// Process turns a command into an event. After a crash it may see a command again. It recognizes the command by its
// number and ignores it, so that no command takes effect twice.
func (d *decider) Process(r streams.Record[string, Command]) error {
	a, _ := d.state.Get(r.Key)
	if r.Value.Number <= a.Events {
		return nil
	}
	e := a.decide(r.Value)
	d.state.Put(r.Key, a.apply(e))
	return d.c.Forward(streams.Record[string, Event]{Key: r.Key, Value: e, Timestamp: r.Timestamp})
}
