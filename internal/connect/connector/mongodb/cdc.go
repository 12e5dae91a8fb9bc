package mongodb

import (
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// handlers contains a function for each Java class that change.data.capture.handler can name. Each function returns
// what to write for a change record, or nil if the record changes nothing.
var handlers = map[string]func(*message) (mongo.WriteModel, error){
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler":             changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.postgres.PostgresHandler": changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.mysql.MysqlHandler":       changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.mongodb.MongoDbHandler":         changeOfDocument,
	"com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler":             changeEvent,
}

// ignored is the error of a handler for a record that is not about a single document, such as the truncation of a table.
// It contains the operation. The sink skips such a record.
type ignored string

func (i ignored) Error() string {
	return fmt.Sprintf("change.data.capture.handler does not apply records with the operation %q", string(i))
}

// payload returns a document without the schema that JsonConverter may have written.
func payload(document bson.D) bson.D {
	if inner, ok := lookup(document, "payload").(bson.D); ok && len(document) == 2 {
		return inner
	}
	return document
}

// changeOfRow handles records from Debezium's relational database connectors. A row's primary key becomes the document
// id.
func changeOfRow(m *message) (mongo.WriteModel, error) {
	if m.keyError != nil && !errors.Is(m.keyError, errNoFields) {
		return nil, fmt.Errorf("record key: %w", m.keyError)
	}
	change := payload(m.value)
	row, _ := lookup(change, "after").(bson.D)
	op, _ := lookup(change, "op").(string)
	var id any = payload(m.key)
	if len(m.key) == 0 { // the table has no primary key
		id = objectID(m.record)
	}
	filter := byID(id)
	if len(m.key) == 0 && (op == "u" || op == "d") {
		before, _ := lookup(change, "before").(bson.D)
		before, _ = available(before)
		var err error
		if filter, err = byFields(before); err != nil {
			return nil, errors.New("the table has no primary key, and the change record has no old row in its before field")
		}
		id = nil // the document keeps its own id
	}
	switch op {
	case "c", "r", "u":
		if row == nil {
			return nil, errors.New("the change record has no new row in its after field")
		}
		for _, e := range payload(m.key) {
			row = without(row, e.Key)
		}
		if id != nil {
			row = append(bson.D{{Key: "_id", Value: id}}, row...)
		}
		row, missing := available(row)
		if missing != "" && op == "c" {
			return nil, debezium.Unsent(missing, "its primary key changed")
		}
		return keeping(missing, replace(filter, row))
	case "d":
		return remove(filter), nil
	}
	return nil, ignored(op)
}

// changeOfDocument handles records from Debezium's MongoDB connector, which contain documents as JSON strings.
func changeOfDocument(m *message) (mongo.WriteModel, error) {
	text, _ := lookup(payload(m.key), "id").(string)
	filter, err := parseJSON([]byte(`{"_id": ` + text + `}`))
	if err != nil {
		return nil, fmt.Errorf("the id field in the record key: %w", err)
	}
	change := payload(m.value)
	op, _ := lookup(change, "op").(string)
	switch op {
	case "c", "r", "u":
		after, ok := lookup(change, "after").(string)
		if !ok {
			return nil, errors.New("the change record has no new document in its after field; configure Debezium with capture.mode=change_streams_update_full")
		}
		document, err := parseJSON([]byte(after))
		return replace(byID(lookup(filter, "_id")), document), err
	case "d":
		return remove(byID(lookup(filter, "_id"))), nil
	}
	return nil, ignored(op)
}

// changeEvent handles MongoDB change stream events, which MongoSourceConnector writes.
func changeEvent(m *message) (mongo.WriteModel, error) {
	key, _ := lookup(m.value, "documentKey").(bson.D)
	kind, _ := lookup(m.value, "operationType").(string)
	if key == nil { // the event is not about a document
		return nil, ignored(kind)
	}
	var filter bson.D
	for _, e := range key { // in a sharded collection, the key also includes the shard key
		filter = append(filter, equals(e.Key, e.Value))
	}
	document, whole := lookup(m.value, "fullDocument").(bson.D)
	switch {
	case kind == "delete":
		return remove(filter), nil
	case whole:
		return replace(filter, document), nil
	}
	description, ok := lookup(m.value, "updateDescription").(bson.D)
	if !ok {
		return nil, fmt.Errorf("the %s event has neither the field fullDocument nor updateDescription", kind)
	}
	if cut, _ := lookup(description, "truncatedArrays").(bson.A); len(cut) > 0 {
		return nil, errors.New("the event truncates an array but does not contain the whole document; set change.stream.full.document=updateLookup in the source")
	}
	if model, err := updateByPipeline(filter, description); model != nil || err != nil {
		return model, err
	}
	changes := bson.D{}
	if updated, _ := lookup(description, "updatedFields").(bson.D); len(updated) > 0 {
		changes = append(changes, bson.E{Key: "$set", Value: updated})
	}
	removed := bson.D{}
	fields, _ := lookup(description, "removedFields").(bson.A)
	for _, field := range fields {
		removed = append(removed, bson.E{Key: fmt.Sprint(field), Value: ""})
	}
	if len(removed) > 0 {
		changes = append(changes, bson.E{Key: "$unset", Value: removed})
	}
	if len(changes) == 0 {
		return nil, nil
	}
	return mongo.NewUpdateOneModel().SetFilter(filter).SetUpdate(changes), nil
}
