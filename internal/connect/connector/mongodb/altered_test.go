//go:build integration

package mongodb_test

import (
	"fmt"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// TestCopySurvivesChange copies a collection by its change events.
func TestCopySurvivesChange(t *testing.T) {
	server, broker := connecttest.StartMongoDB(t), gregortest.Start(t)
	url, _ := workertest.Start(t, broker.Addr(), mongodb.Plugins("1")...)
	follow := func(address string) {
		connecttest.Create(t, url, "in", map[string]string{
			"connector.class": "MongoSourceConnector", "connection.uri": strings.Replace(server.URI(), "127.0.0.1", address, 1),
			"database":   "shop",
			"collection": "orders", "startup.mode": "timestamp", "poll.await.time.ms": "100",
		})
	}
	call := func(action string) {
		if err := connecttest.Call("PUT", url+"/connectors/in/"+action, nil); err != nil {
			t.Fatal(err)
		}
	}
	offsets := func() (partitions []string) {
		var stored struct {
			Offsets []struct{ Partition struct{ NS string } }
		}
		_ = workertest.Call("GET", url+"/connectors/in/offsets", nil, &stored)
		for _, o := range stored.Offsets {
			if o.Partition.NS != "" {
				partitions = append(partitions, o.Partition.NS)
			}
		}
		return partitions
	}
	follow("127.0.0.1")
	connecttest.Create(t, url, "out", map[string]string{
		"connector.class": "MongoSinkConnector", "connection.uri": server.URI(),
		"database": "shop", "collection": "copy", "topics": "shop.orders",
		"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler",
	})
	connecttest.Eventually(t, func() bool { return len(offsets()) == 1 }, "the source stores no position")

	t.Run("new address", func(t *testing.T) {
		for n, address := range []string{"localhost", "127.0.0.1"} {
			call("stop")
			connecttest.Eventually(t, func() bool {
				var status struct{ Tasks []any }
				return workertest.Call("GET", url+"/connectors/in/status", nil, &status) == nil && len(status.Tasks) == 0
			}, "the source does not stop")
			insert(t, server, "orders", n, n+1)
			follow(address)
			call("resume")
			connecttest.Eventually(t, func() bool { return count(server, "copy", bson.D{}) == int64(n+1) }, "the insert is lost")
			if got := offsets(); len(got) != 1 || !strings.Contains(got[0], address) {
				t.Errorf("got offsets for %q, want one for %s", got, address)
			}
		}
	})

	t.Run("names with dots", func(t *testing.T) {
		orders, pad := server.Database("shop").Collection("orders"), strings.Repeat("x", 500)
		set := func(input, field, value string) string {
			return fmt.Sprintf(`{"$setField": {"input": %s, "field": {"$literal": %q}, "value": %s}}`, input, field, value)
		}
		const root = `"$$ROOT"`
		for i, change := range []string{
			set(root, "a.b", "2"), set(root, "a.b", `"$$REMOVE"`), set(root, "a.c", `{"$literal": "$text"}`),
			set(root, "$x", "2"),
			set(set(root, "a.b", "3"), "a", set(`"$a"`, "0", "4")), set(root, "a", set(`"$a"`, "b", "5")),
			set(root, "l", `[`+set(`{"$first": "$l"}`, "c.d", "6")+`, 7, 8]`),
		} {
			id, inner := 100+i, bson.D{{Key: "b", Value: 1}, {Key: "0", Value: 1}, {Key: "pad", Value: pad}}
			document := bson.D{{Key: "_id", Value: id}, {Key: "a.b", Value: 1}, {Key: "a", Value: inner}, {Key: "l", Value: bson.A{inner, 7}}}
			var stage bson.D
			if err := bson.UnmarshalExtJSON([]byte(`{"$replaceWith": `+change+`}`), false, &stage); err != nil {
				t.Fatal(err)
			}
			if _, err := orders.InsertOne(t.Context(), document); err != nil {
				t.Fatal(err)
			}
			if _, err := orders.UpdateByID(t.Context(), id, mongo.Pipeline{stage}); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := orders.Indexes().CreateOne(t.Context(), mongo.IndexModel{Keys: bson.D{{Key: "n", Value: 1}}}); err != nil {
			t.Fatal(err)
		}
		insert(t, server, "orders", 999, 1000)
		connecttest.Eventually(t, func() bool { return count(server, "copy", bson.D{{Key: "_id", Value: 999}}) == 1 }, "the sink stops")
		for id := 100; id < 107; id++ {
			read := func(collection string) string {
				document, _ := server.Database("shop").Collection(collection).FindOne(t.Context(), bson.D{{Key: "_id", Value: id}}).Raw()
				return strings.ReplaceAll(document.String(), pad, "")
			}
			if got, want := read("copy"), read("orders"); got != want {
				t.Errorf("\n got %s\nwant %s", got, want)
			}
		}
	})
}
