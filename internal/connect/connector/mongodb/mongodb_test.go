package mongodb

import (
	"context"
	"errors"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

func TestTopics(t *testing.T) {
	config := connect.Config{"topic.separator": "-", "topic.namespace.map": `{"shop.orders": "one", "shop": "two", "/log[0-9]*(?:\\..*)?": "logs{sep_coll}", "*": "rest"}`}
	for names, want := range map[[2]string]string{{"shop", "orders"}: "one", {"shop", "users"}: "two-users", {"shop", ""}: "two", {"log7", "a"}: "logs-a", {"log7", ""}: "logs", {"other", "a"}: "rest"} {
		mapped, err := newTopics(config)
		if err != nil {
			t.Fatal(err)
		}
		if got := mapped.of(names[0], names[1]); got != want {
			t.Errorf("%v: got %s, want %s", names, got, want)
		}
	}
	plain, _ := newTopics(connect.Config{"topic.separator": ".", "topic.prefix": "a", "topic.suffix": "z"})
	if got := plain.of("shop", "orders"); got != "a.shop.orders.z" {
		t.Errorf("got %s", got)
	}
}

func TestPartition(t *testing.T) {
	for uri, want := range map[string]string{
		"mongodb://a:1,b:2/?replicaSet=r": "mongodb://a:1,b:2/shop.orders", "mongodb://user:p%40ss@a/admin": "mongodb://a/shop.orders", "mongodb+srv://u:p@example.org": "mongodb+srv://example.org/shop.orders",
	} {
		if got := partition(connect.Config{"connection.uri": uri, "database": "shop", "collection": "orders"})["ns"]; got != want {
			t.Errorf("%s: got %s, want %s", uri, got, want)
		}
	}
	if checkURI("mongodb://a/?tlsCAFile=/etc/passwd") == nil || checkURI("mongodb://a/?%74lsCAFile=/etc/passwd") == nil || checkURI("http://a") == nil {
		t.Error("an invalid address is accepted")
	}
}

func TestStartTimeMustFitTheServersClock(t *testing.T) {
	const option = "startup.mode.timestamp.start.at.operation.time"
	for text, want := range map[string]string{
		"1798761600": "", "0": "", "2027-01-31T12:00:00Z": "",
		"1798761600000": "seconds", "1969-12-31T00:00:00Z": "1970", "2200-01-01T00:00:00Z": "2106",
	} {
		var problems map[string]string
		if check := Plugins("1")[0].Check; check != nil {
			problems, _ = check(t.Context(), connect.Config{"startup.mode": "timestamp", option: text})
		}
		if got := problems[option]; (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

// sample returns a document with a value of each type that documents usually contain.
func sample(t *testing.T) bson.Raw {
	t.Helper()
	id, _ := bson.ObjectIDFromHex("0123456789abcdef01234567")
	decimal, _ := bson.ParseDecimal128("1.50")
	document, err := bson.Marshal(bson.D{
		{Key: "_id", Value: id}, {Key: "int", Value: int32(1)}, {Key: "long", Value: int64(2)}, {Key: "double", Value: 3.0}, {Key: "decimal", Value: decimal}, {Key: "text", Value: "<\"é\">"},
		{Key: "time", Value: bson.DateTime(1500)}, {Key: "bytes", Value: bson.Binary{Data: []byte{1}}}, {Key: "none", Value: nil}, {Key: "yes", Value: true},
		{Key: "inner", Value: bson.D{{Key: "a", Value: int32(1)}}}, {Key: "list", Value: bson.A{int32(1), int32(2)}}, {Key: "mixed", Value: bson.A{int32(1), "x"}}, {Key: "at", Value: bson.Timestamp{T: 1, I: 2}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return document
}

func TestJSON(t *testing.T) {
	for formatter, want := range map[string]string{
		"DefaultJson": `{"_id": {"$oid": "0123456789abcdef01234567"}, "int": 1, "long": {"$numberLong": "2"}, "double": 3.0, "decimal": {"$numberDecimal": "1.50"}, "text": "<\"é\">", ` +
			`"time": {"$date": 1500}, "bytes": {"$binary": "AQ==", "$type": "00"}, "none": null, "yes": true, "inner": {"a": 1}, "list": [1, 2], "mixed": [1, "x"], "at": {"$timestamp":{"t":1,"i":2}}}`,
		"SimplifiedJson": `{"_id": "0123456789abcdef01234567", "int": 1, "long": 2, "double": 3.0, "decimal": "1.50", "text": "<\"é\">", ` +
			`"time": "1970-01-01T00:00:01.5Z", "bytes": "AQ==", "none": null, "yes": true, "inner": {"a": 1}, "list": [1, 2], "mixed": [1, "x"], "at": {"$timestamp":{"t":1,"i":2}}}`,
	} {
		e := newEncoder(connect.Config{"output.format.value": "json", "output.json.formatter": formatterPackage + formatter}, "value")
		_, got, err := e.encode(sample(t))
		if err != nil || got != want {
			t.Errorf("%s: %v\n got %s\nwant %s", formatter, err, got, want)
		}
	}
	// The sink understands what the source writes.
	e := newEncoder(connect.Config{"output.format.value": "json"}, "value")
	_, text, _ := e.encode(sample(t))
	again, err := decoder{}.decode(nil, text)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := bson.Marshal(again); err != nil || !reflect.DeepEqual(bson.Raw(got), sample(t)) {
		t.Errorf("got %s, %v", bson.Raw(got), err)
	}
}

func TestFieldsWithSchema(t *testing.T) {
	e := newEncoder(connect.Config{"output.format.value": "schema"}, "value")
	schema, value, err := e.encode(sample(t))
	if err != nil {
		t.Fatal(err)
	}
	s := value.(*connect.Struct)
	for name, want := range map[string]any{
		"_id": "0123456789abcdef01234567", "int": int32(1), "long": int64(2), "double": 3.0, "decimal": "1.50", "time": time.UnixMilli(1500).UTC(), "none": nil,
		"list": []any{int32(1), int32(2)}, "mixed": []any{"1", `"x"`},
	} {
		if got := s.Get(name); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
	if s.Get("inner").(*connect.Struct).Get("a") != int32(1) {
		t.Errorf("got %v", s.Get("inner"))
	}
	if again, _, _ := e.encode(sample(t)); again != schema {
		t.Error("the same fields produced a different schema")
	}
}

// record returns a record at offset 7 in topic t.
func record(key, value any) *connect.Record {
	partition, offset := int32(0), int64(7)
	return &connect.Record{Topic: "t", Origin: "t", Partition: &partition, Offset: &offset, Key: key, Value: value, Timestamp: time.Unix(1, 0)}
}

// modelOf returns what the sink writes for a record, as strings: the filter, and the new document or the changes.
func modelOf(t *testing.T, r *connect.Record, options connect.Config) (filter, document string, err error) {
	t.Helper()
	config := connect.Config{}
	for _, o := range sinkOptions {
		config[o.Name] = o.Default
	}
	for name, value := range options {
		config[name] = value
	}
	model, err := (&settings{Config: config}).model(r)
	text := func(v any) string {
		encoded, err := bson.MarshalExtJSON(v, false, false)
		if err != nil {
			t.Fatal(err)
		}
		return string(encoded)
	}
	switch m := model.(type) {
	case *mongo.ReplaceOneModel:
		return text(m.Filter), text(m.Replacement), err
	case *mongo.UpdateOneModel:
		return text(m.Filter), text(m.Update), err
	case *mongo.DeleteOneModel:
		return text(m.Filter), "", err
	}
	return "", "", err
}

func TestModels(t *testing.T) {
	row := &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "id", Schema: &connect.Schema{Type: connect.TypeInt64}}}}
	key := connect.NewStruct(row).Set("id", int64(5))
	for name, test := range map[string]struct {
		key, value       any
		options          connect.Config
		filter, document string
	}{
		"new id":          {"k", `{"a": 1}`, nil, `{"_id":{"$eq":{"$oid":"00000001ID"}}}`, `{"_id":{"$oid":"00000001ID"},"a":1}`},
		"id in value":     {nil, `{"a": 1, "_id": 2}`, nil, `{"_id":{"$eq":2}}`, `{"_id":2,"a":1}`},
		"offset":          {nil, map[string]any{"a": int64(1)}, connect.Config{"document.id.strategy": "KafkaMetaDataStrategy"}, `{"_id":{"$eq":"t#0#7"}}`, `{"_id":"t#0#7","a":1}`},
		"plain key":       {"k", `{"a": 1}`, connect.Config{"document.id.strategy": "FullKeyStrategy"}, `{"_id":{"$eq":"k"}}`, `{"_id":"k","a":1}`},
		"key with braces": {"{user}:1", `{"a": 1}`, connect.Config{"document.id.strategy": "FullKeyStrategy"}, `{"_id":{"$eq":"{user}:1"}}`, `{"_id":"{user}:1","a":1}`},
		"key":             {key, `{"a": 1}`, connect.Config{"document.id.strategy": "FullKeyStrategy"}, `{"_id":{"$eq":{"id":5}}}`, `{"_id":{"id":5},"a":1}`},
		"operator in key": {`{"$gt": ""}`, nil, connect.Config{"document.id.strategy": "FullKeyStrategy", "delete.on.null.values": "true"}, `{"_id":{"$eq":{"$gt":""}}}`, ``},
		"business key": {nil, `{"a": {"b": 1, "c": 2}, "d": 3}`, connect.Config{
			"document.id.strategy": "PartialValueStrategy", valueProjection + "type": "allowlist", valueProjection + "list": "a.b,d", "writemodel.strategy": "ReplaceOneBusinessKeyStrategy",
		}, `{"a.b":{"$eq":1},"d":{"$eq":3}}`, `{"a":{"b":1,"c":2},"d":3}`},
		"update": {nil, `{"_id": 1, "a": 2}`, connect.Config{"writemodel.strategy": "UpdateOneDefaultStrategy"}, `{"_id":{"$eq":1}}`, `{"$set":{"a":2}}`},
		"inserted row": {`{"id": 5}`, `{"op": "c", "before": null, "after": {"id": 5, "a": 1}}`, connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"},
			`{"_id":{"$eq":{"id":5}}}`, `{"_id":{"id":5},"a":1}`},
		"deleted row": {`{"schema": null, "payload": {"id": 5}}`, `{"schema": null, "payload": {"op": "d", "before": {"id": 5}, "after": null}}`,
			connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"}, `{"_id":{"$eq":{"id":5}}}`, ``},
		"changed row without a key": {nil, `{"op": "u", "before": {"a": 1}, "after": {"a": 2}}`, connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"}, `{"a":{"$eq":1}}`, `{"a":2}`},
		"tombstone":                 {`{"id": 5}`, nil, connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler"}, ``, ``},
		"Debezium's document": {`{"id": "{\"$oid\": \"0123456789abcdef01234567\"}"}`, `{"op": "u", "after": "{\"_id\": {\"$oid\": \"0123456789abcdef01234567\"}, \"a\": 1}"}`,
			connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.mongodb.MongoDbHandler"}, `{"_id":{"$eq":{"$oid":"0123456789abcdef01234567"}}}`, `{"_id":{"$oid":"0123456789abcdef01234567"},"a":1}`},
		"event": {nil, `{"operationType": "update", "documentKey": {"_id": 1}, "updateDescription": {"updatedFields": {"a.b": 2}, "removedFields": ["c"], "truncatedArrays": []}}`,
			connect.Config{"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler"}, `{"_id":{"$eq":1}}`, `{"$set":{"a.b":2},"$unset":{"c":""}}`},
	} {
		filter, document, err := modelOf(t, record(test.key, test.value), test.options)
		id := objectID(record(nil, nil)).Hex()[8:]
		if want := strings.ReplaceAll(test.filter, "ID", id); err != nil || filter != want {
			t.Errorf("%s: got filter %s, %v; want %s", name, filter, err, want)
		}
		if want := strings.ReplaceAll(test.document, "ID", id); document != want {
			t.Errorf("%s: got %s, want %s", name, document, want)
		}
	}
}

func TestInvalidRecords(t *testing.T) {
	for name, test := range map[string]struct {
		key, value any
		options    connect.Config
	}{
		"no value":  {"k", nil, nil},
		"plain":     {"k", "text", nil},
		"no fields": {"k", int64(1), nil},
		"too large": {"k", map[string]any{"a": make([]byte, largestDocument)}, nil},
		"no id":     {`{"a": 1}`, `{"a": 1}`, connect.Config{"document.id.strategy": "ProvidedInKeyStrategy"}},
		"NUL":       {`{"a\u0000": 1}`, nil, connect.Config{"document.id.strategy": "FullKeyStrategy", "delete.on.null.values": "true"}},
		"dollar": {nil, `{"$schema": "x", "a": 1}`, connect.Config{
			"document.id.strategy": "PartialValueStrategy", valueProjection + "list": "a", "writemodel.strategy": "ReplaceOneBusinessKeyStrategy",
		}},
		"operator": {nil, `{"_id": {"$where": "true"}}`, connect.Config{"writemodel.strategy": "DeleteOneBusinessKeyStrategy"}},
	} {
		if filter, document, err := modelOf(t, record(test.key, test.value), test.options); err == nil {
			t.Errorf("%s: got %s %s", name, filter, document)
		}
	}
}

func TestCheckSink(t *testing.T) {
	found, err := checkSink(t.Context(), connect.Config{"document.id.strategy": "BsonOidStrategy", "delete.on.null.values": "true", "topic.override.a.b.document.id.strategy": "x"})
	if err != nil || found["delete.on.null.values"] == "" || found["topic.override.a.b.document.id.strategy"] == "" {
		t.Errorf("got %v, %v", found, err)
	}
}

func TestCopyPipeline(t *testing.T) {
	config := connect.Config{"pipeline": `[{"$match": {"operationType": "insert"}}]`, "startup.mode.copy.existing.pipeline": `[{"$match": {"a": 1}}]`}
	stages, err := collection{"shop", "$cmd"}.pipeline(config, []string{"_id"})
	if err != nil || len(stages) != 3 || stages[0][0].Key != "$match" || stages[1][0].Key != "$replaceRoot" || stages[2][0].Key != "$match" {
		t.Errorf("got %v, %v", stages, err)
	}
	if _, err := parsePipeline(`{"$match": {}}`); err == nil {
		t.Error("a pipeline that is not an array is accepted")
	}
}

func TestLostHistoryStopsTask(t *testing.T) {
	var retry *connect.RetryError
	if err := explain(mongo.CommandError{Code: codeHistoryLost, Message: "lost"}); errors.As(err, &retry) || !strings.Contains(err.Error(), "copy_existing") {
		t.Errorf("got %T: %[1]v", err)
	}
	for _, temporary := range []error{
		mongo.CommandError{Code: 91, Message: "shutdown"},
		mongo.BulkWriteException{WriteConcernError: &mongo.WriteConcernError{Code: 64, Message: "waiting for replication timed out"}},
		mongo.CommandError{Code: 237, Message: "an administrator has ended the cursor"},
	} {
		if err := explain(temporary); !errors.As(err, &retry) {
			t.Errorf("got %T: %[1]v", err)
		}
	}
}

func TestInterruptedLoginIsRetried(t *testing.T) {
	const login = "connection() error occurred during connection handshake: auth error: sasl conversation error: "
	for _, test := range []struct {
		err   error
		retry bool
	}{
		{mongo.CommandError{Message: login + "EOF", Labels: []string{"NetworkError"}}, true},
		{mongo.CommandError{Message: login + "interrupted at shutdown", Code: 11600}, true},
		{mongo.CommandError{Message: login + "Authentication failed.", Code: codeAuthenticationFailed}, false},
		{errors.New(login + "the mechanism is not supported"), false},
	} {
		var retry *connect.RetryError
		if err := explain(test.err); errors.As(err, &retry) != test.retry {
			t.Errorf("got %T: %[1]v", err)
		}
	}
}

// TestRetryWithoutDNS starts a task while no DNS server is available.
func TestRetryWithoutDNS(t *testing.T) {
	original := net.DefaultResolver
	defer func() { net.DefaultResolver = original }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("network is down") }}
	_, err := newSink(t.Context(), connect.Config{"connection.uri": "mongodb+srv://gregor:secret@db.example.org/?w=majority"})
	var retry *connect.RetryError
	if !errors.As(err, &retry) || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %T: %[1]v", err)
	}
}

// TestSlowServer writes to a server that can only write 300 documents within the timeout.
func TestSlowServer(t *testing.T) {
	written, largest := 0, 0
	s := &settings{Config: connect.Config{"bulk.write.ordered": "true"}}
	s.send = func(_ context.Context, models []mongo.WriteModel, _ ...options.Lister[options.BulkWriteOptions]) (*mongo.BulkWriteResult, error) {
		largest = max(largest, len(models))
		if len(models) > 300 {
			return nil, mongo.CommandError{Code: 50, Name: "MaxTimeMSExpired"}
		}
		written += len(models)
		return nil, nil
	}
	attempts := 1
	for ; s.write(t.Context(), make([]write, 2000), nil) != nil; attempts++ {
		if attempts == 10 {
			t.Fatal("the sink makes no progress")
		}
	}
	if written != 2000 || attempts != 4 {
		t.Errorf("wrote %d documents in %d attempts", written, attempts)
	}
	for range 10 {
		_ = s.write(t.Context(), make([]write, 300), nil)
	}
	if largest = 0; s.write(t.Context(), make([]write, 300), nil) != nil || largest != 300 {
		t.Errorf("the largest request has %d documents", largest)
	}
}

func TestParsePosition(t *testing.T) {
	for _, test := range []struct {
		position map[string]any
		resume   string
		valid    bool
	}{
		{nil, "", true},
		{map[string]any{"_id": `{"_data": "82"}`}, `{"_data": "82"}`, true},
		{map[string]any{"_id": `{"_data": "82"}`, "copy": "true"}, `{"_data": "82"}`, true},
		{map[string]any{"_id": `{"_id": 5, "copyingData": true}`, "copy": "true"}, "", true},
		{map[string]any{"_id": "82"}, "", false},
		{map[string]any{"_id": map[string]any{"_data": "82"}}, "", false},
	} {
		resume, err := parsePosition(test.position)
		if (err == nil) != test.valid || resume == nil != (test.resume == "") || resume != nil && resume.String() != test.resume {
			t.Errorf("%v: got %s, %v", test.position, resume, err)
		}
	}
}

func TestOverridesAreTreatedLikeTheirOptions(t *testing.T) {
	for option, want := range map[string]connect.Treatment{
		"collection": connect.Implemented, "writemodel.strategy": connect.Implemented, valueProjection + "list": connect.Implemented,
		"value.projection.list": connect.Protective, "delete.writemodel.strategy": connect.Refused, "rate.limiting.timeout": connect.Harmless,
	} {
		if got, _, _ := worker.Treat(sinkOthers(), "topic.override.a.b."+option, "x"); got != want {
			t.Errorf("%s is %s, want %s", option, got, want)
		}
	}
}
