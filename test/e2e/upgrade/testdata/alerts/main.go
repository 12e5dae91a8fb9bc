// Command alerts is a stream application that TestLiveProgramEmitsTheSame builds with the library of a release, and with
// today's. Its arguments are a broker's address and the application's id, which is also its output topic.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"reflect"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func main() { log.Fatal(run(os.Args[1], os.Args[2])) }

var text = serde.String

func run(broker, id string) error {
	b, out := streams.NewBuilder(), streams.NewTopic(id, text, text)
	payments := streams.StreamFrom(b, streams.NewTopic("payments", text, text))
	byCustomer := streams.Map(payments, func(payment, customer string) (string, string) { return customer, payment }).WithSerdes(text, text)

	countWindows("alert", byCustomer.Filter(func(customer, _ string) bool { return customer == "thief" })).To(out)
	countWindows("window", byCustomer.Filter(func(customer, _ string) bool { return customer != "thief" })).To(out)

	customers := streams.TableFrom(b, streams.NewTopic("customers", text, text))
	joined := streams.LeftJoinStreamTable(byCustomer, customers, func(_, payment string, _ *string) string { return payment })
	streams.Map(joined, func(_, payment string) (string, string) { return "join", payment }).To(out)

	// These few rows change all the time, so their updates count the flushes.
	cached := streams.NewKVStore("cached", text, serde.Int64).WithCaching()
	beats := payments.Filter(func(payment, _ string) bool { return len(payment) == 1 }).GroupByKey().Count(cached)
	streams.Map(beats.ToStream(), func(key string, n int64) (string, string) { return "cached", fmt.Sprint(key, n) }).To(out)

	topology, err := b.Build()
	if err != nil {
		return err
	}
	config := streams.Config{ApplicationID: id, Brokers: []string{broker}, IdleTimeout: 3 * time.Second,
		CommitInterval: 10 * time.Second, OnStateChange: func(_, to streams.State) { log.Println(to) }}
	if setting := reflect.ValueOf(&config).Elem().FieldByName("AtLeastOnce"); setting.IsValid() { // the default where it is missing
		setting.SetBool(true)
	}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		return err
	}
	return app.Run(context.Background())
}

func countWindows(kind string, s *streams.Stream[string, string]) *streams.Stream[string, string] {
	windows := s.GroupByKey().WindowedBy(streams.Tumbling(2 * time.Second).WithGrace(time.Second)).EmitOnWindowClose()
	counted := streams.CountByWindow(windows, streams.NewWindowStore(kind, text, serde.Int64))
	return streams.Map(counted.ToStream(), func(w streams.Windowed[string], n int64) (string, string) {
		return kind, fmt.Sprint(w.Key, " ", w.Start.Unix(), " ", n)
	})
}
