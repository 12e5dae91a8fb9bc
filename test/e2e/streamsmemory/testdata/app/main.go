// Command app filters orders, or joins them with their customers. An order's value begins with the six bytes of its customer's key.
package main

import (
	"context"
	"flag"
	"log"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func main() {
	broker := flag.String("broker", "", "the address of a broker")
	id := flag.String("id", "", "the application's id, and its output")
	input := flag.String("input", "orders", "the topic of the orders")
	joins := flag.Bool("join", false, "join instead of filtering")
	atLeastOnce := flag.Bool("at-least-once", false, "run without transactions")
	pool := flag.Int64("pool", 32<<20, "the size of the buffer pool, or 0")
	flag.Parse()

	b := streams.NewBuilder()
	orders := streams.StreamFrom(b, topic(*input))
	if *joins {
		byCustomer := streams.SelectKey(orders, func(_, order string) string { return order[:6] })
		customers := streams.TableFrom(b, topic("customers"), streams.WithRepartition(4))
		streams.JoinStreamTable(byCustomer, customers, func(_, order, row string) string { return row + order }).To(topic(*id))
	} else {
		orders.Filter(func(_, order string) bool { return order[5]%2 == 0 }).To(topic(*id))
	}
	topology, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	config := streams.Config{ApplicationID: *id, Brokers: []string{*broker}, AtLeastOnce: *atLeastOnce}
	if *pool > 0 {
		config.BufferPool = streams.NewBufferPool(*pool)
	}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(app.Run(context.Background()))
}

func topic(name string) streams.Topic[string, string] {
	return streams.NewTopic(name, serde.String, serde.String)
}
