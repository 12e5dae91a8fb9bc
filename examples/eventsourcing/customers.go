package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/streams"
)

const accountCount = 50

func accountName(n int) string { return fmt.Sprintf("account-%02d", n) }

// customers generate commands: they open accounts, deposit money and withdraw it. Some withdrawals exceed the balance.
type customers struct {
	s        *demo.Demo
	commands chan<- Command
}

func (c *customers) sendCommands(ctx context.Context) error {
	return c.s.Repeat(ctx, func(n int) error {
		account := n
		if n >= accountCount {
			account = c.s.Rand.IntN(accountCount)
		}
		command := Command{ID: rand.Text(), Account: accountName(account), Kind: "deposit", Cents: 1 + c.s.Rand.Int64N(100_00)}
		switch chance := c.s.Rand.IntN(100); {
		case n < accountCount:
			command.Kind, command.Cents = "open", 0
		case chance < 45:
			command.Kind = "withdraw"
		case chance == 99:
			command.Kind, command.Cents = "open", 0
		}
		c.send(ctx, command)
		if n%10 == 0 { // a double click: two writers race for the same account
			c.send(ctx, command)
		}
		return nil
	})
}

func (c *customers) send(ctx context.Context, command Command) {
	select {
	case c.commands <- command:
	case <-ctx.Done():
	}
}

// showAccount prints one account from the reader's store every two seconds.
func (c *customers) showAccount(ctx context.Context, reader *streams.App) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(2 * time.Second):
		}
		account, ok, err := accounts.Query(reader, accountName(7))
		switch {
		case errors.Is(err, streams.ErrStoreUnavailable):
		case err != nil:
			return err
		case ok:
			c.s.Printf("%s has %s after %d events", accountName(7), money(account.Cents), account.Events)
		}
	}
}

// row is a decoded record.
type row[V any] struct {
	key   string
	value V
}

// readAll reads a topic from the beginning to its current end.
func readAll[V any](ctx context.Context, s *demo.Demo, topic streams.Topic[string, V]) (rows []row[V], err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...), kgo.ClientID("tellers"),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return nil, err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, topic.Name())
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, err
	}
	left := map[int32]int64{}
	from := map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left[o.Partition], from[o.Partition] = o.Offset, kgo.NewOffset().AtStart()
		}
	})
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic.Name(): from})
	for len(left) > 0 {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		for it := fetches.RecordIter(); !it.Done(); {
			r := it.Next()
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
			if r.Attrs.IsControl() { // a transaction's marker, which can be the last record
				continue
			}
			if r.Value == nil { // the key was erased
				rows = slices.DeleteFunc(rows, func(old row[V]) bool { return old.key == string(r.Key) })
				continue
			}
			value, err := topic.ValueSerde().Decode(r.Value)
			if err != nil {
				return nil, err
			}
			rows = append(rows, row[V]{string(r.Key), value})
		}
	}
	return rows, nil
}
