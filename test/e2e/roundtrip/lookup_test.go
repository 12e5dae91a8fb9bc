//go:build integration

package roundtrip

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mysql"
	"github.com/gregorhq/gregor/internal/connect/connector/postgres"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/test/harness"
)

// An application commits a change, and then produces the order that needs it. For the last orders, the source is paused.
func TestLookupsFindWhatWasCommittedBeforeTheirRecords(t *testing.T) {
	for name, start := range map[string]func(*testing.T) server{"PostgreSQL": startPostgres, "MySQL": startMySQL, "MariaDB": startMariaDB} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkLookups(t, unmanaged(start(t)))
		})
	}
}

func checkLookups(t *testing.T, s server) {
	const orders = 100
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	g, broker := &group{server: s, name: "shop", zone: "UTC"}, gregortest.Start(t).Addr()
	db := s.create(t, g)
	execute(t, db, "CREATE TABLE customers (id int PRIMARY KEY, level int)", "INSERT INTO customers VALUES (0, 0)")
	url, _ := workertest.StartWith(t, broker, func(o *worker.Options) {
		o.Plugins = append(mysql.Plugins(), postgres.Plugin(), queries.Plugin("1", 1<<30))
		o.Access, o.NodesBelow = kit.AccessThrough(broker, nil), func(int) []string { return nil }
	})
	config := s.capture(g)
	maps.Copy(config, map[string]string{"topic.prefix": "db", "key.converter": "JsonConverter", "value.converter": "JsonConverter",
		"key.converter.schemas.enable": "false", "value.converter.schemas.enable": "false"})
	connecttest.Create(t, url, "shop", config)

	table := "db." + s.schema(g) + ".customers"
	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	must(err)
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, nil, "orders")
	must(err)
	order := func(id int) {
		must(client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: fmt.Appendf(nil, `{"id":%d}`, id)}).FirstErr())
	}
	read := func(topic string, count int) (values []string) {
		reader, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
			kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(time.Second))
		must(err)
		defer reader.Close()
		ctx, cancel := context.WithTimeout(t.Context(), harness.Patience)
		defer cancel()
		for len(values) < count && ctx.Err() == nil {
			reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
		}
		if len(values) < count {
			t.Fatalf("%s has %d records, want %d", topic, len(values), count)
		}
		return values
	}
	awaitStatus := func(name, text string) {
		harness.Retry(t, func() error {
			var status struct {
				Tasks []struct{ State, Progress string }
			}
			must(workertest.Call("GET", url+"/connectors/"+name+"/status", nil, &status))
			if !strings.Contains(fmt.Sprint(status), text) {
				return fmt.Errorf("%s has the status %v", name, status)
			}
			return nil
		})
	}
	read(table, 1)
	order(0)
	joins := map[string]string{"newest": "", "versioned": "FOR SYSTEM_TIME AS OF o._timestamp"}
	for name, asOf := range joins {
		script := fmt.Sprintf("CREATE TABLE %s AS SELECT o.id, c.level FROM orders o JOIN %s %s c ON c.id = o.id",
			name, tables.QuoteTopic(table), asOf)
		connecttest.Create(t, url, name, map[string]string{"connector.class": wire.QueryClass, wire.QueryOption: script})
	}
	read("newest", 1)

	var want []string
	for id := range orders + 1 {
		want = append(want, fmt.Sprintf(`{"id":%d,"level":%[1]d}`, id))
	}
	for id := 1; id <= orders; id++ {
		if id == orders/2 {
			read(table, id) // a pause in mid-write can leave a transaction open, which the lookups would wait for instead
			must(workertest.Call("PUT", url+"/connectors/shop/pause", nil, nil))
			awaitStatus("shop", "PAUSED")
		}
		execute(t, db, fmt.Sprintf("INSERT INTO customers VALUES (%d, %[1]d)", id))
		order(id)
	}
	for name := range joins {
		awaitStatus(name, " wait for ")
	}
	must(workertest.Call("PUT", url+"/connectors/shop/resume", nil, nil))
	slices.Sort(want)
	for name := range joins {
		got := read(name, orders+1)
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%s has %s", name, got)
		}
	}
}
