package mongodb

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func init() { host.Samplers["com.mongodb.kafka.connect.MongoSourceConnector"] = sampleChanges }

// rowOperations are the types of the events that change a document.
var rowOperations = []string{"insert", "update", "replace", "delete"}

// sampleChanges is the source's host.Sampler.
func sampleChanges(config connect.Config, table host.SampleTable) (host.Sample, error) {
	s := &source{config: config, key: newEncoder(config, "key"), value: newEncoder(config, "value"), topics: &topics{}}
	stages, failure := parsePipeline(config["pipeline"])
	isDropped := func(operation string) bool {
		return slices.ContainsFunc(stages, func(stage bson.D) bool { return dropsAll(operation, stage) })
	}
	change := func(operation string, id int32) []connect.SourceRecord {
		event, err := bson.Marshal(sampleEvent(config, table, operation, id))
		r, recordErr := s.record(event, nil)
		failure = errors.Join(failure, err, recordErr, r.Err)
		if r.Topic == "" || isDropped(operation) {
			return nil
		}
		return []connect.SourceRecord{r}
	}
	prefix := cmp.Or(config["topic.prefix"], "copy") + "_2"
	result := host.Sample{
		Insert: change("insert", 0), OtherInsert: change("insert", 1), Update: change("update", 0), Delete: change("delete", 0),
		Settings: []string{
			"publish.full.document.only=true", "publish.full.document.only.tombstone.on.delete=true",
			"change.stream.document.key.as.key=true",
		},
		Refill: []string{"topic.prefix=" + prefix, "offset.partition.name=" + prefix, "startup.mode=copy_existing"},
	}
	if len(stages) > 0 {
		result.Unchecked = "the source's option pipeline, which runs in the database"
	}
	if isDropped("replace") {
		result.Update = nil
	}
	if slices.ContainsFunc(rowOperations, isDropped) {
		result.Settings = append(result.Settings, "pipeline="+withAllOperations(stages))
	}
	if rest, hadFilter := withoutContentFilters(stages); hadFilter {
		result.Unfiltered = "pipeline=" + withAllOperations(rest)
	}
	return result, failure
}

func sampleEvent(config connect.Config, table host.SampleTable, operation string, id int32) bson.M {
	event := bson.M{
		"_id": bson.M{"_data": bson.NewObjectID().Hex()}, "operationType": operation,
		"ns": bson.M{"db": host.SampleDatabase, "coll": "sample"}, "documentKey": bson.M{"_id": id},
	}
	looksUp := config.Bool("publish.full.document.only") || cmp.Or(config["change.stream.full.document"], "default") != "default"
	if operation == "insert" || operation == "update" && looksUp {
		document := bson.M{"_id": id}
		for _, name := range slices.Concat(table.Key, table.Others) {
			document[name] = id
		}
		event["fullDocument"] = document
	}
	return event
}

// dropsAll reports whether a stage, or a query in it, is sure to match no event of a type.
func dropsAll(operation string, query bson.D) bool {
	drops := func(inner any) bool {
		query, _ := inner.(bson.D)
		return dropsAll(operation, query)
	}
	return slices.ContainsFunc(query, func(e bson.E) bool {
		list, _ := e.Value.(bson.A)
		switch field, _, _ := strings.Cut(e.Key, "."); field {
		case "$match":
			return drops(e.Value)
		case "$and":
			return slices.ContainsFunc(list, drops)
		case "$or":
			return !slices.ContainsFunc(list, func(inner any) bool { return !drops(inner) })
		case "operationType":
			return excludes(e.Value, operation)
		case "fullDocument", "updateDescription":
			return operation == "delete" && excludes(e.Value, nil)
		}
		return false
	})
}

// excludes reports whether a field's condition is sure not to match a string, or nil for a missing field.
func excludes(condition, value any) bool {
	operators, hasOperators := condition.(bson.D)
	if !hasOperators {
		_, isPattern := condition.(bson.Regex)
		return value == nil && isPattern || !isPattern && condition != value
	}
	return slices.ContainsFunc(operators, func(e bson.E) bool {
		list, _ := e.Value.(bson.A)
		switch e.Key {
		case "$eq":
			return e.Value != value
		case "$ne":
			return e.Value == value
		case "$in":
			return !slices.ContainsFunc(list, func(item any) bool { return !excludes(item, value) })
		case "$nin":
			return slices.Contains(list, value)
		case "$exists":
			return e.Value == (value == nil)
		case "$gt", "$gte", "$lt", "$lte", "$regex":
			return value == nil && e.Value != nil
		}
		return false
	})
}

// contentPath matches the paths, in JSON, of what an update can change.
var contentPath = regexp.MustCompile(`"\$?(fullDocument(BeforeChange)?\.|updateDescription)[^".]*`)

func readsContent(condition bson.E) bool {
	text, _ := bson.MarshalExtJSON(bson.D{condition}, false, false) // it was parsed from such text
	canChange := func(path string) bool { return !strings.HasSuffix(path, "._id") }
	return slices.ContainsFunc(contentPath.FindAllString(string(text), -1), canChange)
}

// withoutContentFilters removes the conditions that a document can meet before an update, and fail after it.
func withoutContentFilters(stages []bson.D) (rest []bson.D, hadFilter bool) {
	for _, stage := range stages {
		if len(stage) == 0 || stage[0].Key != "$match" || !readsContent(stage[0]) {
			rest = append(rest, stage)
			continue
		}
		hadFilter = true
		query, _ := stage[0].Value.(bson.D)
		if others := slices.DeleteFunc(slices.Clone(query), readsContent); len(others) > 0 {
			rest = append(rest, bson.D{{Key: "$match", Value: others}})
		}
	}
	return rest, hadFilter
}

// withAllOperations returns the text of a pipeline whose filters also pass the types of events that they dropped.
func withAllOperations(stages []bson.D) string {
	var texts []string
	for _, stage := range stages {
		var dropped bson.A
		for _, operation := range rowOperations {
			if dropsAll(operation, stage) {
				ofType := bson.D{{Key: "operationType", Value: operation}}
				dropped = append(dropped, append(ofType, stillRequired(operation, stage)...))
			}
		}
		if len(dropped) > 0 {
			stage = bson.D{{Key: "$match", Value: bson.M{"$or": append(dropped, stage[0].Value)}}}
		}
		text, _ := bson.MarshalExtJSON(stage, false, false) // it was parsed from such text
		texts = append(texts, string(text))
	}
	return "[" + strings.Join(texts, ",") + "]"
}

// stillRequired returns the conditions of a filter that events of a type can meet, such as one on their collection.
func stillRequired(operation string, stage bson.D) bson.D {
	query, _ := stage[0].Value.(bson.D)
	return slices.DeleteFunc(slices.Clone(query), func(e bson.E) bool {
		return e.Key == "operationType" || dropsAll(operation, bson.D{e})
	})
}
