package mongodb

import (
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// unavailable reports whether a field has Debezium's placeholder for an unchanged value.
func unavailable(e bson.E) bool {
	switch v := e.Value.(type) {
	case bson.A:
		return debezium.Unavailable([]any(v))
	case bson.D: // a decimal without a fixed scale, or a geometry, from JSON without a schema
		return debezium.Unavailable(lookup(v, "value")) && lookup(v, "scale") != nil || debezium.Unavailable(lookup(v, "wkb"))
	}
	return debezium.Unavailable(e.Value)
}

// available returns a row without the fields that have the placeholder, and the name of the first one, or "".
func available(row bson.D) (rest bson.D, missing string) {
	i := slices.IndexFunc(row, unavailable)
	if i < 0 {
		return row, ""
	}
	return slices.DeleteFunc(slices.Clone(row), unavailable), row[i].Key
}

// keeping turns the replacement of a document into an update if a field is missing, so that the field keeps its value.
func keeping(missing string, model mongo.WriteModel) (mongo.WriteModel, error) {
	m, ok := model.(*mongo.ReplaceOneModel)
	if !ok || missing == "" {
		return model, nil
	}
	fields := without(m.Replacement.(bson.D), "_id")
	for _, e := range fields {
		if strings.Contains(e.Key, ".") {
			return nil, debezium.Unsent(missing, "an update would read the name "+e.Key+" as a path")
		}
	}
	return update(m.Filter.(bson.D), bson.D{{Key: "$set", Value: fields}}), nil
}
