//go:build integration

package operations

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
)

func countPayments(t *testing.T) *streams.Topology {
	b := streams.NewBuilder()
	payments := streams.StreamFrom(b, streams.NewTopic("payments", serde.String, serde.String))
	streams.GroupBy(payments, func(_, value string) string { return value }).
		Count(streams.NewKVStore("n", serde.String, serde.Int64)).
		ToStream().To(streams.NewTopic("totals", serde.String, serde.Int64))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return topology
}

func TestStreamAppRunsWithTheManualsPermissions(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Add()
	startSecure(c)
	page, err := os.ReadFile("../../../docs/use/streams-operate.md")
	c.Check(err)
	commands := string(regexp.MustCompile("(?s)```sh\n(.*?)```").FindSubmatch(page)[1])
	withoutTransactions, _, _ := strings.Cut(commands, " --right 'write=transactional-id:") // the app has to print that one
	c.Run("%s", withoutTransactions)
	c.Run("gregor topic create payments -p 1 && gregor topic create totals && gregor produce payments a b a")

	var log strings.Builder
	config := streams.Config{ApplicationID: "orders", RepartitionPurgeInterval: time.Millisecond,
		SessionTimeout: 30 * time.Second, Logger: slog.New(slog.NewTextHandler(&log, nil))}
	config, err = config.WithClientSettings(c.Home + "/orders/java.properties")
	c.Check(err)
	topology := countPayments(t)
	app, err := streams.NewApp(topology, config)
	c.Check(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	denial := fmt.Sprint(app.Run(ctx))
	remedy := regexp.MustCompile(`run "gregor user allow USER (.*?)"`).FindStringSubmatch(denial)
	if remedy == nil || !strings.HasSuffix(commands, remedy[1]+"\n") {
		t.Fatalf("the error does not have the manual's ACL: %s", denial)
	}
	c.Run("gregor user allow orders %s", remedy[1])
	log.Reset()
	app, err = streams.NewApp(topology, config)
	c.Check(err)
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()

	client := kadm.NewClient(c.Client())
	defer client.Close()
	c.Eventually("the repartition topic is purged", func() bool {
		starts, _ := client.ListStartOffsets(ctx, "orders-n-repartition") // fails until the topic exists
		return len(ended) > 0 || starts["orders-n-repartition"][0].Offset >= 3
	})
	stop()
	c.Check(<-ended)
	if strings.Contains(log.String(), "AUTHORIZATION") {
		t.Error(log.String())
	}
}

func TestStreamAppRunsWithThePermissionsThatItPrints(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.Add()
	startSecure(c)
	c.Run("gregor user create orders && gregor topic create payments totals -p 1 && gregor produce payments a b a")
	config, err := streams.Config{ApplicationID: "orders"}.WithClientSettings(c.Home + "/orders/java.properties")
	c.Check(err)
	app, err := streams.NewApp(countPayments(t), config)
	c.Check(err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	denial := fmt.Sprint(app.Run(ctx))
	remedy := regexp.MustCompile(`run "gregor user allow USER (.*?)"`).FindStringSubmatch(denial)
	if remedy == nil {
		t.Fatalf("the error has no command: %s", denial)
	}
	c.Run("gregor user allow orders %s", remedy[1])
	app, err = streams.NewApp(countPayments(t), config)
	c.Check(err)
	ended := make(chan error, 1)
	go func() { ended <- app.Run(ctx) }()
	c.Run("gregor consume totals --count 1")
	stop()
	c.Check(<-ended)
}
