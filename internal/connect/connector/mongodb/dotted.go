package mongodb

// An update event names the changed fields by paths such as "a.b", which can also be the name of one field. The server tells
// the two apart in disambiguatedPaths, but only among its "expanded events". The source asks for those, and removes all else
// that they add. The sink applies such an event with a pipeline, because $set cannot name a field with a dot.

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
)

// disambiguatingVersion is the wire version of MongoDB 6.1.
const disambiguatingVersion = 18

// onlyPaths is the pipeline that leaves only disambiguatedPaths of the expanded events, and only if it has an entry.
const onlyPaths = `[
	{"$match": {"operationType": {"$in": ["insert", "update", "replace", "delete", "drop", "rename", "dropDatabase", "invalidate"]}}},
	{"$unset": ["collectionUUID", "operationDescription"]},
	{"$set": {"updateDescription": {"$cond": [{"$eq": ["$updateDescription.disambiguatedPaths", {"$literal": {}}]},
		{"$unsetField": {"field": "disambiguatedPaths", "input": "$updateDescription"}}, "$updateDescription"]}}}]`

// needsPaths reports whether consumers have only the paths of an update, and the server can explain them.
func (s *source) needsPaths() bool {
	mode := s.config["change.stream.full.document"]
	hasDocuments := s.config.Bool("publish.full.document.only") || mode == "updateLookup" || mode == "required"
	return !hasDocuments && s.server.MaxWireVersion >= disambiguatingVersion
}

// fieldChange sets a field to an expression, which is $$REMOVE to remove it.
type fieldChange struct {
	path  []any // names, and indexes of arrays
	value any
}

// isPlain reports whether $set and $unset can name the field.
func (c fieldChange) isPlain() bool {
	return !slices.ContainsFunc(c.path, func(part any) bool {
		name, _ := part.(string)
		return strings.Contains(name, ".") || strings.HasPrefix(name, "$")
	})
}

// updateByPipeline returns the update for an event that changes a field whose name has a dot or begins with "$". For other
// events, it returns nil.
func updateByPipeline(filter, description bson.D) (mongo.WriteModel, error) {
	explained, _ := lookup(description, "disambiguatedPaths").(bson.D)
	updated, _ := lookup(description, "updatedFields").(bson.D)
	removed, _ := lookup(description, "removedFields").(bson.A)
	var changes []fieldChange
	var names []string
	add := func(name string, value any) {
		path, isExplained := lookup(explained, name).(bson.A)
		if !isExplained {
			path = splitPath(name)
		}
		changes, names = append(changes, fieldChange{path, value}), append(names, name)
	}
	for _, e := range updated {
		add(e.Key, bson.D{{Key: "$literal", Value: e.Value}})
	}
	for _, name := range removed {
		add(fmt.Sprint(name), "$$REMOVE")
	}
	if !slices.ContainsFunc(changes, func(c fieldChange) bool { return !c.isPlain() }) {
		return nil, nil
	}
	if slices.Sort(names); len(slices.Compact(names)) < len(changes) {
		return nil, errors.New("two changed fields have the same path; set change.stream.full.document=updateLookup in the source")
	}
	var pipeline bson.A
	for _, c := range changes {
		pipeline = append(pipeline, bson.D{{Key: "$replaceWith", Value: withValue("$$ROOT", c.path, c.value)}})
	}
	return mongo.NewUpdateOneModel().SetFilter(filter).SetUpdate(pipeline), nil
}

// splitPath splits a path that needs no explanation, so a number in it is an index.
func splitPath(path string) (parts []any) {
	for name := range strings.SplitSeq(path, ".") {
		if index, err := strconv.ParseInt(name, 10, 32); err == nil && len(parts) > 0 && name[0] != '-' && name[0] != '+' {
			parts = append(parts, int32(index))
		} else {
			parts = append(parts, name)
		}
	}
	return parts
}

// withValue returns the expression for a document or an array with a new value at a path.
func withValue(input any, path []any, value any) any {
	if len(path) == 0 {
		return value
	}
	type object = bson.M
	var changed object
	if name, isName := path[0].(string); isName {
		field := object{"$literal": name}
		inner := withValue(object{"$getField": object{"field": field, "input": "$$old"}}, path[1:], value)
		changed = object{"$setField": object{"field": field, "input": "$$old", "value": inner}}
	} else {
		index, element := path[0], object{"$arrayElemAt": bson.A{"$$old", "$$at"}}
		size := object{"$max": bson.A{object{"$size": "$$old"}, object{"$add": bson.A{index, 1}}}}
		chosen := object{"$cond": bson.A{object{"$eq": bson.A{"$$at", index}}, withValue(element, path[1:], value), element}}
		changed = object{"$map": object{"input": object{"$range": bson.A{0, size}}, "as": "at", "in": chosen}}
	}
	return object{"$let": object{"vars": object{"old": input}, "in": changed}}
}
