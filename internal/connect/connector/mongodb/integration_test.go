//go:build integration

package mongodb_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// insert inserts the documents with ids in [first, last).
func insert(t *testing.T, server *connecttest.MongoDB, collection string, first, last int) {
	t.Helper()
	var documents []any
	for n := first; n < last; n++ {
		documents = append(documents, bson.D{{Key: "_id", Value: n}, {Key: "n", Value: n}})
	}
	if _, err := server.Database("shop").Collection(collection).InsertMany(t.Context(), documents); err != nil {
		t.Fatal(err)
	}
}

// count returns how many documents in a collection match a filter.
func count(server *connecttest.MongoDB, collection string, filter bson.D) int64 {
	n, _ := server.Database("shop").Collection(collection).CountDocuments(context.Background(), filter)
	return n
}

// TestServerCrashes copies a collection to a topic, and the topic to another collection, and kills the server along the
// way. The second collection must end up equal to the first.
//
// The collection is small, because a server that competes for the cores writes only a few dozen documents a second.
func TestServerCrashes(t *testing.T) {
	server, broker := connecttest.StartMongoDB(t), gregortest.Start(t)
	url, _ := workertest.Start(t, broker.Addr(), mongodb.Plugins("1")...)
	insert(t, server, "orders", 0, 1000)
	connecttest.Create(t, url, "in", map[string]string{
		"connector.class": "com.mongodb.kafka.connect.MongoSourceConnector", "connection.uri": server.URI(), "database": "shop", "collection": "orders", "startup.mode": "copy_existing",
		"change.stream.full.document": "updateLookup",
	})
	connecttest.Create(t, url, "out", map[string]string{
		"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": server.URI(), "database": "shop", "collection": "copy", "topics": "shop.orders",
		"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler",
	})
	// It looks up one id, because counting would scan the collection again and again, and take the server's time from the sink.
	awaitCopyOf := func(id int) {
		t.Helper()
		isCopied := func() bool { return count(server, "copy", bson.D{{Key: "_id", Value: id}}) == 1 }
		connecttest.Eventually(t, isCopied, fmt.Sprintf("the copy has not reached document %d", id))
	}
	awaitCopyOf(999)
	insert(t, server, "orders", 1000, 2000)
	server.Kill()
	server.Start()
	orders := server.Database("shop").Collection("orders")
	if _, err := orders.UpdateMany(t.Context(), bson.D{{Key: "_id", Value: bson.D{{Key: "$lt", Value: 100}}}}, bson.D{{Key: "$set", Value: bson.D{{Key: "n", Value: -1}}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := orders.DeleteMany(t.Context(), bson.D{{Key: "_id", Value: bson.D{{Key: "$gte", Value: 1800}}}}); err != nil {
		t.Fatal(err)
	}
	// Changes arrive in order. So once the last one is there, anything that is missing has been lost.
	insert(t, server, "orders", 2000, 2001)
	awaitCopyOf(2000)
	if all, updated := count(server, "copy", bson.D{}), count(server, "copy", bson.D{{Key: "n", Value: -1}}); all != 1801 || updated != 100 {
		t.Errorf("changes are lost: the copy has %d documents, of which %d are updated; want 1801 and 100", all, updated)
	}
}

// open starts a task. Options that are not in config get their default values.
func open(t *testing.T, server *connecttest.MongoDB, class string, config connect.Config, positions map[string]any) (connect.Source, connect.Sink, error) {
	t.Helper()
	complete := connect.Config{"name": "m", "connection.uri": server.URI(), "database": "shop"}
	for _, p := range mongodb.Plugins("1") {
		if !strings.HasSuffix(p.Class, class) {
			continue
		}
		for _, o := range p.Options {
			if complete[o.Name] == "" {
				complete[o.Name] = o.Default
			}
		}
		for key, value := range config {
			complete[key] = value
		}
		if p.Sink != nil {
			sink, err := p.Sink(t.Context(), complete)
			return nil, sink, err
		}
		source, err := p.Source(t.Context(), complete, func(map[string]any) map[string]any { return positions })
		return source, nil, err
	}
	t.Fatal("there is no such connector")
	return nil, nil, nil
}

// next returns the values of the next records, and updates position.
func next(t *testing.T, source connect.Source, position *map[string]any) string {
	t.Helper()
	for {
		records, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		values := ""
		for _, r := range records {
			if r.Source != nil {
				*position = r.Position
			}
			if r.Value != nil {
				values += r.Value.(string)
			}
		}
		if values != "" {
			return values
		}
	}
}

// TestRestartDuringCopy stops the source in the middle of its initial copy, and then deletes a document that it has
// already copied. After the restart, the source has to return the deletion.
func TestRestartDuringCopy(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	config := connect.Config{"collection": "orders", "startup.mode": "copy_existing", "poll.max.batch.size": "1", "poll.await.time.ms": "100"}
	insert(t, server, "orders", 0, 3)
	var position map[string]any
	for range 2 { // the second run starts from the position that the first run returned
		source, _, err := open(t, server, "MongoSourceConnector", config, position)
		if err != nil {
			t.Fatal(err)
		}
		next(t, source, &position)
		source.Close()
	}
	orders := server.Database("shop").Collection("orders")
	if _, err := orders.DeleteOne(t.Context(), bson.D{{Key: "_id", Value: 0}}); err != nil {
		t.Fatal(err)
	}
	source, _, err := open(t, server, "MongoSourceConnector", config, position)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	if _, err := orders.UpdateOne(t.Context(), bson.D{{Key: "_id", Value: 1}}, bson.D{{Key: "$set", Value: bson.D{{Key: "n", Value: 5}}}}); err != nil {
		t.Fatal(err)
	}
	events := ""
	for !strings.Contains(events, `"operationType": "update"`) {
		events += next(t, source, &position)
	}
	if !strings.Contains(events, `"operationType": "delete"`) {
		t.Errorf("the deletion is missing from %s", events)
	}
}

// TestRestartBeforeFirstChange restarts a new source before its first change is in Kafka. The source has to return this change again.
func TestRestartBeforeFirstChange(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	config := connect.Config{"collection": "orders", "poll.await.time.ms": "100"}
	source, _, err := open(t, server, "MongoSourceConnector", config, nil)
	if err != nil {
		t.Fatal(err)
	}
	insert(t, server, "orders", 1, 2)
	first, err := source.Poll(t.Context())
	source.Close()
	if err != nil || len(first) != 2 || first[1].Topic != "" || first[1].Position == nil {
		t.Fatalf("got %v, %v; want only the partition's name and a position", first, err)
	}
	if source, _, err = open(t, server, "MongoSourceConnector", config, first[1].Position); err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var position map[string]any
	if got := next(t, source, &position); !strings.Contains(got, `"operationType": "insert"`) {
		t.Errorf("got %s", got)
	}
}

// TestDroppedCollection drops and recreates the collection that a source follows. The source must keep working, even
// after a restart.
func TestDroppedCollection(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	config := connect.Config{"collection": "orders", "poll.await.time.ms": "100", "publish.full.document.only": "true"}
	insert(t, server, "orders", 0, 1)
	source, _, err := open(t, server, "MongoSourceConnector", config, nil)
	if err != nil {
		t.Fatal(err)
	}
	var position map[string]any
	insert(t, server, "orders", 1, 2)
	if got := next(t, source, &position); got != `{"_id": 1, "n": 1}` {
		t.Errorf("got %s", got)
	}
	if err := server.Database("shop").Collection("orders").Drop(t.Context()); err != nil {
		t.Fatal(err)
	}
	insert(t, server, "orders", 2, 3)
	if got := next(t, source, &position); got != `{"_id": 2, "n": 2}` {
		t.Errorf("got %s", got)
	}
	source.Close()
	insert(t, server, "orders", 3, 4)
	if source, _, err = open(t, server, "MongoSourceConnector", config, position); err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	if got := next(t, source, &position); got != `{"_id": 3, "n": 3}` {
		t.Errorf("got %s", got)
	}
}

// TestRefusedDocuments writes to a collection with a unique index.
func TestRefusedDocuments(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	index := bson.D{{Key: "createIndexes", Value: "users"}, {Key: "indexes", Value: bson.A{bson.D{{Key: "key", Value: bson.D{{Key: "mail", Value: 1}}}, {Key: "name", Value: "mail"}, {Key: "unique", Value: true}}}}}
	if err := server.Database("shop").RunCommand(t.Context(), index).Err(); err != nil {
		t.Fatal(err)
	}
	for _, ordered := range []string{"true", "false"} {
		_, sink, err := open(t, server, "MongoSinkConnector", connect.Config{"collection": "users", "bulk.write.ordered": ordered}, nil)
		if err != nil {
			t.Fatal(err)
		}
		err = sink.Put(t.Context(), []*connect.Record{
			{Topic: "t", Value: `{"_id": 1, "mail": "a"}`}, {Topic: "t", Value: `{"_id": 2, "mail": "a"}`}, {Topic: "t", Value: "text"}, {Topic: "t", Value: `{"_id": 3, "mail": "b"}`},
		})
		if rejected, ok := err.(connect.Rejected); !ok || len(rejected) != 2 || rejected[1] == nil || rejected[2] == nil || count(server, "users", bson.D{}) != 2 {
			t.Errorf("ordered=%s: got %v", ordered, err)
		}
		sink.Close()
	}
}

func TestNewCopyStopsIfItsTopicHasLostRows(t *testing.T) {
	server, broker := connecttest.StartMongoDB(t), gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const event = `{"op": "c", "source": {"db": "shop", "table": "t"}, "after": {"id": 1}}`
	err = client.ProduceSync(t.Context(), kgo.KeyStringRecord(`{"id": 0}`, event), kgo.KeyStringRecord(`{"id": 1}`, event)).FirstErr()
	if err == nil {
		_, err = kadm.NewClient(client).DeleteRecords(t.Context(), kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	url, _ := workertest.Start(t, broker.Addr(), mongodb.Plugins("1")...)
	connecttest.Create(t, url, "out", map[string]string{
		"connector.class": "MongoSinkConnector", "connection.uri": server.URI(), "database": "shop", "topics": "t",
		"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler",
	})
	connecttest.Eventually(t, func() bool {
		var status any
		_ = workertest.Call("GET", url+"/connectors/out/status", nil, &status) // a new connector has none
		return strings.Contains(fmt.Sprint(status), "has lost its oldest records")
	}, "the sink does not stop")
	if n := count(server, "t", bson.D{}); n > 0 {
		t.Errorf("the sink has written %d documents", n)
	}
}

// TestMistakesStopTask checks that the connectors do not retry forever on errors that the user has to fix.
func TestMistakesStopTask(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	for class, config := range map[string]connect.Config{
		"MongoSinkConnector":   {"connection.uri": strings.Replace(server.URI(), "mongodb://", "mongodb://nobody:secret@", 1)},
		"MongoSourceConnector": {"pipeline": `[{"$group": {"_id": 1}}]`},
	} {
		_, _, err := open(t, server, class, config, nil)
		var retry *connect.RetryError
		if err == nil || errors.As(err, &retry) {
			t.Errorf("%s: got %T: %[2]v", class, err)
		}
	}
}

// TestValuesWithSchema writes documents with a schema to a topic.
func TestValuesWithSchema(t *testing.T) {
	server, broker := connecttest.StartMongoDB(t), gregortest.Start(t)
	url, _ := workertest.Start(t, broker.Addr(), mongodb.Plugins("1")...)
	insert(t, server, "orders", 7, 8)
	connecttest.Create(t, url, "in", map[string]string{
		"connector.class": "MongoSourceConnector", "connection.uri": server.URI(), "database": "shop", "startup.mode": "copy_existing", "publish.full.document.only": "true",
		"output.format.value": "schema", "value.converter": "JsonConverter",
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.ConsumeTopics("shop.orders"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	limit, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	records := client.PollFetches(limit).Records()
	if len(records) == 0 {
		t.Fatal("no record arrived")
	}
	var value struct{ Payload map[string]any }
	if err := json.Unmarshal(records[0].Value, &value); err != nil || fmt.Sprint(value.Payload) != "map[_id:7 n:7]" || string(records[0].Key) != `{"_id": 7}` {
		t.Errorf("got %s: %s, %v", records[0].Key, records[0].Value, err)
	}
}

func TestSourceReachesATimeOnlyAfterItsChanges(t *testing.T) {
	const documents = 20
	server := connecttest.StartMongoDB(t)
	config := connect.Config{"collection": "orders", "poll.await.time.ms": "100", "poll.max.batch.size": "3"}
	source, _, err := open(t, server, "MongoSourceConnector", config, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	insert(t, server, "orders", 0, documents)
	var reached int64
	ctx := host.With(t.Context(), host.Host{OnReach: func(ms int64) bool {
		reached = ms
		return true
	}})
	returned := 0
	for committedAt := time.Now().UnixMilli(); ; {
		records, err := source.Poll(ctx)
		if err != nil {
			t.Fatal(err)
		} else if reached >= committedAt {
			break
		}
		for _, r := range records {
			if r.Topic != "" {
				returned++
			}
		}
	}
	if returned != documents {
		t.Errorf("the source has returned %d of %d changes", returned, documents)
	}
}
