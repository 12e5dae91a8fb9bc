package mongodb

import (
	"errors"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// handlers contains a function for each Java class that change.data.capture.handler can name. Each function returns
// what to write for a change record, or nil if there is nothing to write.
var handlers = map[string]func(*message) (mongo.WriteModel, error){
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.RdbmsHandler":             changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.postgres.PostgresHandler": changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.rdbms.mysql.MysqlHandler":       changeOfRow,
	"com.mongodb.kafka.connect.sink.cdc.debezium.mongodb.MongoDbHandler":         changeOfDocument,
	"com.mongodb.kafka.connect.sink.cdc.mongodb.ChangeStreamHandler":             changeEvent,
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
		return replace(filter, row), nil
	case "d":
		return remove(filter), nil
	}
	return nil, nil
}

// changeOfDocument handles records from Debezium's MongoDB connector, which contain documents as JSON strings.
func changeOfDocument(m *message) (mongo.WriteModel, error) {
	text, _ := lookup(payload(m.key), "id").(string)
	filter, err := decode(`{"_id": ` + text + `}`)
	if err != nil {
		return nil, fmt.Errorf("the id field in the record key: %w", err)
	}
	change := payload(m.value)
	switch op, _ := lookup(change, "op").(string); op {
	case "c", "r", "u":
		after, ok := lookup(change, "after").(string)
		if !ok {
			return nil, errors.New("the change record has no new document in its after field; configure Debezium with capture.mode=change_streams_update_full")
		}
		document, err := decode(after)
		return replace(byID(lookup(filter, "_id")), document), err
	case "d":
		return remove(byID(lookup(filter, "_id"))), nil
	}
	return nil, nil
}

// changeEvent handles MongoDB change stream events, which MongoSourceConnector writes.
func changeEvent(m *message) (mongo.WriteModel, error) {
	key, _ := lookup(m.value, "documentKey").(bson.D)
	kind, _ := lookup(m.value, "operationType").(string)
	if key == nil { // the event is not about a document
		return nil, nil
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
	case kind != "update":
		return nil, nil
	}
	description, _ := lookup(m.value, "updateDescription").(bson.D)
	if cut, _ := lookup(description, "truncatedArrays").(bson.A); len(cut) > 0 {
		return nil, errors.New("the event truncates an array but does not contain the whole document; set change.stream.full.document=updateLookup in the source")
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
