//go:build integration

package mongodb_test

import (
	"bytes"
	"encoding/base64"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/mongodb"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var seeds = flag.Int("seeds", 30, "the number of random schemas, and a tenth of the number of random documents")

func TestValues(t *testing.T) {
	server := connecttest.StartMongoDB(t)
	t.Run("generated records", func(t *testing.T) { testGeneratedRecords(t, server) })
	t.Run("generated documents", func(t *testing.T) { testGeneratedDocuments(t, server) })
	t.Run("sink", func(t *testing.T) { testOutcomes(t, server) })
	t.Run("source", func(t *testing.T) { testEvents(t, server) })
}

func openSink(t *testing.T, server *connecttest.MongoDB, config connect.Config) connect.Sink {
	config["database"] = "shop"
	if config["connection.uri"] == "" {
		config["connection.uri"] = server.URI()
	}
	return connecttest.OpenSink(t, mongodb.Plugins("1")[1], config)
}

// find returns a stored document, or nil.
func find(t *testing.T, server *connecttest.MongoDB, collection string, id any) bson.Raw {
	document, _ := server.Database("shop").Collection(collection).FindOne(t.Context(), bson.D{{Key: "_id", Value: id}}).Raw()
	return document
}

// generic returns a stored value in the form that connecttest.Judge compares.
func generic(value any) any {
	switch v := value.(type) {
	case bson.D:
		object := map[string]any{}
		for _, e := range v {
			if e.Key != "_id" {
				object[e.Key] = generic(e.Value)
			}
		}
		return object
	case bson.A:
		list := []any{}
		for _, item := range v {
			list = append(list, generic(item))
		}
		return list
	case bson.Binary:
		return base64.StdEncoding.EncodeToString(v.Data)
	case bson.DateTime:
		return v.Time()
	}
	return value
}

func testGeneratedRecords(t *testing.T, server *connecttest.MongoDB) {
	for mode, more := range map[string]string{"reject": "|count milliseconds", "string": ""} {
		judge := connecttest.Judge{Refusals: "have 34 digits|without NUL" + more}
		sink := openSink(t, server, connect.Config{"collection": mode, "document.id.strategy": "KafkaMetaDataStrategy", "submillisecond.handling.mode": mode})
		for seed := range *seeds {
			records := connecttest.Generated(fmt.Sprint("seed", seed), seed, 20)
			written, stored := sink.Put(t.Context(), records), map[any]any{}
			var documents []bson.D
			cursor, err := server.Database("shop").Collection(mode).Find(t.Context(), bson.D{{Key: "_id", Value: bson.Regex{Pattern: "^" + records[0].Topic + "#"}}})
			if err == nil {
				err = cursor.All(t.Context(), &documents)
			}
			if err != nil {
				t.Fatal(err)
			}
			for _, document := range documents {
				stored[document[0].Value] = generic(document)
			}
			judge.Check(t, records, written, func(i int) any { return stored[fmt.Sprintf("seed%d#0#%d", seed, i)] })
		}
		judge.Finish(t)
	}
}

func pick[T any](r *rand.Rand, all ...T) T { return all[r.IntN(len(all))] }

// randomValue returns a value of any BSON type, often at the edge of its range.
func randomValue(r *rand.Rand, depth int) any {
	text := pick(r, "", "null", "a\x00b", "\"\\\n\\ud800", "\U0001F600\uFFFD\u2028", "$field", "1e400")
	long := pick(r, 0, -1, math.MinInt64, math.MaxInt64, 1<<53+1, r.Int64())
	decimal, _ := bson.ParseDecimal128(pick(r, "0", "-0", "1.50", "NaN", "-Infinity", "1E-6176", "9.999999999999999999999999999999999E+6144"))
	if depth > 0 && r.IntN(4) == 0 {
		document, array := bson.D{}, bson.A{}
		for i := range r.IntN(4) {
			document = append(document, bson.E{Key: pick(r, "", "a.b", "é", "$x", " ") + strings.Repeat("_", i), Value: randomValue(r, depth-1)})
			array = append(array, randomValue(r, depth-1))
		}
		return pick[any](r, document, array)
	}
	return pick[any](r, nil, true, text, int32(long), long, decimal, bson.DateTime(long), bson.ObjectID{byte(long)}, bson.Timestamp{T: uint32(long), I: math.MaxUint32},
		pick(r, 0, math.Copysign(0, -1), 3, 1e21, math.Inf(-1), math.MaxFloat64, math.SmallestNonzeroFloat64), math.Float64frombits(r.Uint64()&^(1<<52)),
		bson.Binary{Subtype: pick[byte](r, 0, 0x80), Data: []byte(text)}, bson.Binary{Subtype: 4, Data: bytes.Repeat([]byte{0xff}, 16)},
		bson.Regex{Pattern: `^a\.`, Options: "im"}, bson.JavaScript(text), bson.Symbol(text), bson.Undefined{}, bson.MinKey{}, bson.MaxKey{})
}

// testGeneratedDocuments copies a collection through the source and the sink in each format that keeps all types. Half of
// the documents exist before the source starts. The server compares the collections.
func testGeneratedDocuments(t *testing.T, server *connecttest.MongoDB) {
	r, half := rand.New(rand.NewPCG(1, 0)), 5**seeds
	write := func(first int) {
		var documents []any
		for id := range half {
			documents = append(documents, bson.D{{Key: "_id", Value: first + id}, {Key: "a", Value: randomValue(r, 3)}, {Key: "b", Value: randomValue(r, 3)}})
		}
		if _, err := server.Database("shop").Collection("random").InsertMany(t.Context(), documents); err != nil {
			t.Fatal(err)
		}
	}
	write(0)
	sources := map[string]connect.Source{}
	for _, format := range []string{"json DefaultJson", "json ExtendedJson", "bson DefaultJson"} {
		kind, formatter, _ := strings.Cut(format, " ")
		source, _, err := open(t, server, "MongoSourceConnector", connect.Config{
			"collection": "random", "startup.mode": "copy_existing", "output.format.value": kind, "output.json.formatter": formatter, "poll.await.time.ms": "50",
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer source.Close()
		sources[format] = source
	}
	for round := range 2 {
		for format, source := range sources {
			var records []*connect.Record
			for _, polled := range take(t, source, half) {
				records = append(records, connecttest.Record(format, 0, polled.Key, polled.Value))
			}
			sink := openSink(t, server, connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler"})
			if err := sink.Put(t.Context(), records); err != nil {
				t.Errorf("%s: %v", format, err)
			}
		}
		if round == 0 {
			write(half)
		}
	}
	var hashes struct{ Collections map[string]string }
	if err := server.Database("shop").RunCommand(t.Context(), bson.D{{Key: "dbHash", Value: 1}}).Decode(&hashes); err != nil {
		t.Fatal(err)
	}
	for format := range sources {
		if hashes.Collections[format] != "" && hashes.Collections[format] == hashes.Collections["random"] {
			continue
		}
		t.Errorf("%s: the collections differ", format)
		for id := range 2 * half {
			if want, got := find(t, server, "random", id), find(t, server, format, id); !bytes.Equal(want, got) {
				t.Logf("got %s, want %s", got, want)
			}
		}
	}
}

// take returns at least the given number of records that have a topic.
func take(t *testing.T, source connect.Source, count int) (all []connect.SourceRecord) {
	t.Helper()
	connecttest.Eventually(t, func() bool {
		records, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range records {
			if r.Topic != "" {
				all = append(all, r)
			}
		}
		return len(all) >= count
	}, "records are missing")
	return all
}

func testOutcomes(t *testing.T, server *connecttest.MongoDB) {
	for _, command := range []string{`{"create": "view", "viewOn": "outcomes"}`, `{"create": "outcomes", "validator": {"forbidden": {"$exists": false}}}`} {
		var parsed bson.D
		_ = bson.UnmarshalExtJSON([]byte(command), false, &parsed)
		if err := server.Database("shop").RunCommand(t.Context(), parsed).Err(); err != nil {
			t.Fatal(err)
		}
	}
	text, micros := &connect.Schema{Type: connect.TypeString}, debezium.Named(connect.TypeInt64, "time.MicroTimestamp")
	unsent := connecttest.Row("a", text, "new", "large", debezium.VariableScaleSchema, debezium.DefaultPlaceholder.Value(debezium.VariableScaleSchema))
	const rdbms, kept = "change.data.capture.handler=com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler", `"a":"new","large":"kept"`
	for _, test := range []struct {
		option        string
		value         any
		outcome, want string // want is a part of the error, or else the stored fields
	}{
		{"", `{"n": 12345678901234567890123, "f": 0.10000000000000001, "s": "12345678901234567890123"}`, "written", `"n":{"$numberDecimal":"12345678901234567890123"},"f":0.1,"s":"12345678901234567890123"`},
		{"", `{"n": 1.2345678901234567890123456789012345678}`, "rejected", "n: the number"},
		{"", `{"a": 1}{"a": 2}`, "rejected", "followed by"},
		{"", `{"a": "\ud800"}`, "rejected", "invalid Unicode"},
		{"", map[string]any{"a": "\xff"}, "rejected", "a: the string"},
		{"", `{"a": ` + strings.Repeat("[", 300) + strings.Repeat("]", 300) + `}`, "rejected", "a: it is nested"},
		{"", `{"a": {"$timestamp": {"t": 0, "i": 0}}}`, "rejected", "a: the server would"},
		{"", connecttest.Row("at", micros, int64(1500)), "rejected", "at: the server's dates"},
		{"submillisecond.handling.mode=truncate", connecttest.Row("at", micros, int64(1500)), "written", `"at":{"$date":"1970-01-01T00:00:00.001Z"}`},
		{"submillisecond.handling.mode=truncate", connecttest.Row("at", micros, int64(debezium.InfiniteTimestamp)), "rejected", "infinity"},
		{"", connecttest.Row("at", debezium.Named(connect.TypeInt64, "time.MicroTime"), int64(443045e6)), "written", `"at":{"$date":"1970-01-06T03:04:05Z"}`},
		{"", unsent, "written", kept},
		{"writemodel.strategy=UpdateOneDefaultStrategy", unsent, "written", kept},
		{rdbms, connecttest.Envelope("u", unsent), "written", kept},
		{rdbms, `{"op": "u", "after": {"a": "new", "large": ["__debezium_unavailable_value"]}}`, "written", kept},
		{rdbms, connecttest.Envelope("c", unsent), "rejected", "large: the database"},
		{"document.id.strategy=PartialValueStrategy", `{"a": 1}`, "rejected", "no field for the document id"},
		{"connection.uri=" + server.URI() + "&w=0", `{"forbidden": 1}`, "rejected", "forbidden"},
		{"connection.uri=" + server.URI() + "&w=5", `{"a": 1}`, "failed", "nodes"},
		{"collection=view", `{"a": 1}`, "failed", "view"},
	} {
		config := connect.Config{"document.id.strategy": "FullKeyStrategy"}
		put := func(value any) error {
			sink := openSink(t, server, config)
			defer sink.Close()
			return sink.Put(t.Context(), []*connect.Record{connecttest.Record("outcomes", 0, `{"id": 1}`, value)})
		}
		if err := put(`{"a": "old", "large": "kept"}`); err != nil {
			t.Fatal(err)
		}
		name, value, _ := strings.Cut(test.option, "=")
		config[name] = value
		err := put(test.value)
		stored, _ := bson.MarshalExtJSON(find(t, server, "outcomes", bson.D{{Key: "id", Value: 1}}), false, false)
		if connecttest.Outcome(err) != test.outcome || err != nil && !strings.Contains(err.Error(), test.want) || err == nil && string(stored) != `{"_id":{"id":1},`+test.want+`}` {
			t.Errorf("%s, %.80v: %s (%v), stored %s; want %s and %s", test.option, fmt.Sprint(test.value), connecttest.Outcome(err), err, stored, test.outcome, test.want)
		}
	}
}

func testEvents(t *testing.T, server *connecttest.MongoDB) {
	start := func(config connect.Config) connect.Source {
		config["poll.await.time.ms"] = "50"
		source, _, err := open(t, server, "MongoSourceConnector", config, nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { source.Close() })
		return source
	}
	events := server.Database("shop").Collection("events")
	var sources []connect.Source
	for _, config := range []connect.Config{
		{}, {"output.json.formatter": "ExtendedJson"}, {"output.format.value": "schema"},
		{"pipeline": `[{"$match": {"operationType": "insert"}}, {"$project": {"fullDocument": 1, "documentKey": 1}}]`},
	} {
		config["collection"], config["publish.full.document.only"], config["publish.full.document.only.tombstone.on.delete"] = "events", "true", "true"
		sources = append(sources, start(config))
	}
	mistaken := []connect.Source{start(connect.Config{"pipeline": `[{"$project": {"ns": 0}}]`}), start(connect.Config{"pipeline": `[{"$project": {"_id": 0}}]`})}
	if _, err := events.InsertOne(t.Context(), bson.D{{Key: "_id", Value: 7}, {Key: "name", Value: "\xff"}}); err != nil {
		t.Fatal(err)
	}
	if err := events.Drop(t.Context()); err != nil {
		t.Fatal(err)
	}
	insert(t, server, "events", 8, 9)
	for i, source := range sources {
		got := take(t, source, 2)
		if reason := fmt.Sprint(got[0].Err); !strings.Contains(reason, `"7"`) || !strings.Contains(reason, "name: ") || got[1].Err != nil || got[1].Key != `{"_id": 8}` && i != 1 || got[1].Topic != "shop.events" {
			t.Errorf("source %d: got %v", i, got)
		}
	}
	for _, source := range mistaken {
		var err error
		connecttest.Eventually(t, func() bool { _, err = source.Poll(t.Context()); return err != nil }, "the source drops events")
		if connecttest.Outcome(err) != "failed" || !strings.Contains(err.Error(), "the pipeline must keep") {
			t.Errorf("got %v", err)
		}
	}
}
