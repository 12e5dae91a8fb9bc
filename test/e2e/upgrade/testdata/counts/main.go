// Command counts is a stream application whose topology grows with each deploy. It also builds with the libraries of releases.
//
//	counts BROKER PROBE-ADDRESS PROTOCOL [filter|store|repartition]...
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

// count writes "FIRST LAST COUNT" for each key. The inputs of a key are numbered, so that shows whether the count is exact.
func count(in *streams.Stream[string, string], store string) {
	counted := streams.Aggregate(in.GroupByKey(), func() string { return "" }, func(_, number, row string) string {
		fields := strings.Fields(row)
		if len(fields) == 0 {
			return number + " " + number + " 1"
		}
		n, _ := strconv.Atoi(fields[2])
		return fmt.Sprintf("%s %s %d", fields[0], number, n+1)
	}, streams.NewKVStore(store, serde.String, serde.String))
	named := streams.SelectKey(counted.ToStream(), func(key, _ string) string { return store + " " + key })
	named.To(streams.NewTopic("counts", serde.String, serde.String))
}

func build(additions []string) (*streams.Topology, error) {
	b := streams.NewBuilder()
	in := streams.StreamFrom(b, streams.NewTopic("numbers", serde.String, serde.String))
	for _, addition := range additions {
		if addition == "filter" { // it shifts all generated names
			in = in.Filter(func(_, number string) bool { return number != "" })
		}
	}
	repartition := func() *streams.Stream[string, string] {
		return streams.SelectKey(in, func(key, _ string) string { return "moved-" + key }).Repartition()
	}
	moved := repartition()
	count(moved, "first")
	for i, addition := range additions {
		switch store := fmt.Sprint("added-", i); {
		case addition == "repartition":
			count(repartition(), store)
		case addition == "store" && i%2 == 0:
			count(in, store)
		case addition == "store":
			count(moved, store)
		}
	}
	return b.Build()
}

func probe(app *streams.App) http.Handler {
	if current, ok := any(app).(interface{ ReadyHandler() http.Handler }); ok {
		return current.ReadyHandler()
	}
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if app.State() != streams.StateRunning {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
}

func main() {
	topology, err := build(os.Args[4:])
	if err != nil {
		log.Fatal(err)
	}
	config := streams.Config{ApplicationID: "counter", Brokers: os.Args[1:2], ExactlyOnce: true}
	if os.Args[3] == "classic" {
		config.GroupProtocol = streams.ClassicProtocol
	}
	app, err := streams.NewApp(topology, config)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	go func() { log.Fatal(http.ListenAndServe(os.Args[2], probe(app))) }()
	if err := app.Run(ctx); err != nil {
		log.Fatal(err)
	}
}
