package mongodb

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/connect"
)

// message is a record whose key and value have been decoded into documents.
type message struct {
	record     *connect.Record
	key, value bson.D // nil if the record has none
	keyError   error  // why the key is not a document
}

// keyDocument returns the key for strategies that need its fields.
func (m *message) keyDocument() (bson.D, error) {
	if m.key == nil && m.keyError == nil {
		return nil, errors.New("the record has no key")
	}
	if m.keyError != nil {
		return nil, fmt.Errorf("record key: %w", m.keyError)
	}
	return m.key, nil
}

var (
	errNoID    = errors.New("it has no _id field")
	errNoValue = errors.New("the record has no value; to delete its document, set delete.on.null.values=true")
)

// idStrategies contains a function for each Java class that document.id.strategy can name. The function returns the id
// of a record's document.
var idStrategies = map[string]func(*settings, *message) (any, error){
	"BsonOidStrategy":       func(_ *settings, m *message) (any, error) { return objectID(m.record), nil },
	"KafkaMetaDataStrategy": func(_ *settings, m *message) (any, error) { return place(m.record), nil },
	"FullKeyStrategy": func(s *settings, m *message) (any, error) {
		if errors.Is(m.keyError, errNoFields) { // the key is not a document, but a string or a number
			return s.decoder(true).element(m.record.KeySchema, m.record.Key)
		}
		return m.keyDocument()
	},
	"ProvidedInKeyStrategy": func(_ *settings, m *message) (any, error) {
		key, err := m.keyDocument()
		if err != nil {
			return nil, err
		}
		return provided(key, "key")
	},
	"ProvidedInValueStrategy": func(_ *settings, m *message) (any, error) { return provided(m.value, "value") },
	"PartialKeyStrategy": func(s *settings, m *message) (any, error) {
		key, err := m.keyDocument()
		if err != nil {
			return nil, err
		}
		return s.partialID(key, keyProjection)
	},
	"PartialValueStrategy": func(s *settings, m *message) (any, error) {
		return s.partialID(m.value, valueProjection)
	},
}

// partialID returns the fields of a document that a projection selects. If there were none, all such records would
// replace the same document.
func (s *settings) partialID(document bson.D, projection string) (any, error) {
	id := project(document, s.List(projection+"list"), s.keeps(projection))
	if len(id) == 0 {
		return nil, fmt.Errorf("the record has no field for the document id; %slist is %q", projection, s.Config[projection+"list"])
	}
	return id, nil
}

// keyStrategies lists the id strategies that need only the key. Only these strategies can find the document for a
// record without a value.
var keyStrategies = []string{"FullKeyStrategy", "ProvidedInKeyStrategy", "PartialKeyStrategy"}

func provided(document bson.D, part string) (any, error) {
	if id := lookup(document, "_id"); id != nil {
		return id, nil
	}
	return nil, fmt.Errorf("record %s: %w", part, errNoID)
}

// place returns a string that uniquely identifies a record.
func place(r *connect.Record) string {
	return fmt.Sprintf("%s#%d#%d", r.Origin, *r.Partition, *r.Offset)
}

// objectID returns a deterministic id for a record, so that rewriting the record after a crash does not create a second
// document. Like any ObjectID, the id begins with a timestamp.
func objectID(r *connect.Record) (id bson.ObjectID) {
	hash := sha256.Sum256([]byte(place(r)))
	binary.BigEndian.PutUint32(id[:4], uint32(r.Timestamp.Unix()))
	copy(id[4:], hash[:])
	return id
}

// equals returns a filter for documents whose named field equals value. The value is never interpreted as an operator.
func equals(name string, value any) bson.E {
	return bson.E{Key: name, Value: bson.D{{Key: "$eq", Value: value}}}
}

// byID returns a filter for the document with the given id.
func byID(id any) bson.D { return bson.D{equals("_id", id)} }

// byFields returns a filter for the document whose fields match the fields of id.
func byFields(id any) (bson.D, error) {
	fields, ok := id.(bson.D)
	if !ok || len(fields) == 0 {
		return nil, errors.New("the document id has no fields; choose some with document.id.strategy=PartialValueStrategy and document.id.strategy.overwrite.existing=true")
	}
	return appendFields(nil, "", fields)
}

func appendFields(filter bson.D, prefix string, fields bson.D) (_ bson.D, err error) {
	for _, e := range fields {
		if strings.HasPrefix(e.Key, "$") {
			return nil, fmt.Errorf("invalid field %q: it begins with a dollar sign", e.Key)
		}
		if inner, ok := e.Value.(bson.D); ok && len(inner) > 0 {
			if filter, err = appendFields(filter, prefix+e.Key+".", inner); err != nil {
				return nil, err
			}
		} else {
			filter = append(filter, equals(prefix+e.Key, e.Value))
		}
	}
	return filter, nil
}

// writeModels contains a function for each Java class that writemodel.strategy can name. The function returns the write
// operation for a document. The function's value argument has no _id field.
var writeModels = map[string]func(id any, value bson.D) (mongo.WriteModel, error){
	"DefaultWriteModelStrategy": replaceByID,
	"ReplaceOneDefaultStrategy": replaceByID,
	"ReplaceOneBusinessKeyStrategy": func(id any, value bson.D) (mongo.WriteModel, error) {
		filter, err := byFields(id)
		return replace(filter, value), err
	},
	"UpdateOneDefaultStrategy": func(id any, value bson.D) (mongo.WriteModel, error) {
		return update(byID(id), bson.D{{Key: "$set", Value: value}}), nil
	},
	"UpdateOneTimestampsStrategy": func(id any, value bson.D) (mongo.WriteModel, error) {
		return update(byID(id), withTimes(value)), nil
	},
	"UpdateOneBusinessKeyTimestampStrategy": func(id any, value bson.D) (mongo.WriteModel, error) {
		filter, err := byFields(id)
		return update(filter, withTimes(value)), err
	},
	"DeleteOneDefaultStrategy": func(id any, _ bson.D) (mongo.WriteModel, error) { return remove(byID(id)), nil },
	"DeleteOneBusinessKeyStrategy": func(id any, _ bson.D) (mongo.WriteModel, error) {
		filter, err := byFields(id)
		return remove(filter), err
	},
}

func replaceByID(id any, value bson.D) (mongo.WriteModel, error) {
	return replace(byID(id), append(bson.D{{Key: "_id", Value: id}}, value...)), nil
}

func replace(filter, document bson.D) mongo.WriteModel {
	return mongo.NewReplaceOneModel().SetFilter(filter).SetReplacement(document).SetUpsert(true)
}

func update(filter, changes bson.D) mongo.WriteModel {
	return mongo.NewUpdateOneModel().SetFilter(filter).SetUpdate(changes).SetUpsert(true)
}

func remove(filter bson.D) mongo.WriteModel { return mongo.NewDeleteOneModel().SetFilter(filter) }

// withTimes returns an update that sets the fields in value, and also records when the document was inserted and last
// modified.
func withTimes(value bson.D) bson.D {
	now := bson.NewDateTimeFromTime(time.Now())
	return bson.D{
		{Key: "$set", Value: append(value[:len(value):len(value)], bson.E{Key: "_modifiedTS", Value: now})},
		{Key: "$setOnInsert", Value: bson.D{{Key: "_insertedTS", Value: now}}},
	}
}
