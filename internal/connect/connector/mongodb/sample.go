package mongodb

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func init() { host.Samplers["com.mongodb.kafka.connect.MongoSourceConnector"] = sampleChanges }

// sampleChanges is the source's host.Sampler.
func sampleChanges(config connect.Config, table host.SampleTable) (host.Sample, error) {
	s := &source{config: config, key: newEncoder(config, "key"), value: newEncoder(config, "value"), topics: &topics{}}
	stages, failure := parsePipeline(config["pipeline"])
	change := func(operation string, id int32) []connect.SourceRecord {
		event, err := bson.Marshal(sampleEvent(config, table, operation, id))
		r, recordErr := s.record(event, nil)
		failure = errors.Join(failure, err, recordErr, r.Err)
		if r.Topic == "" {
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
	if slices.ContainsFunc(stages, dropsDeletions) {
		result.Delete = nil
		result.Settings = append(result.Settings, "pipeline="+withDeletions(stages))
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

// dropsDeletions reports whether a stage, or a query in it, is sure to match no deletion.
func dropsDeletions(query bson.D) bool {
	drops := func(inner any) bool {
		query, _ := inner.(bson.D)
		return dropsDeletions(query)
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
			return excludes(e.Value, "delete")
		case "fullDocument", "updateDescription":
			return excludes(e.Value, nil)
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

// withDeletions returns the text of a pipeline whose filters also pass all deletions.
func withDeletions(stages []bson.D) string {
	var texts []string
	for _, stage := range stages {
		if dropsDeletions(stage) {
			stage = bson.D{{Key: "$match", Value: bson.M{"$or": bson.A{bson.M{"operationType": "delete"}, stage[0].Value}}}}
		}
		text, _ := bson.MarshalExtJSON(stage, false, false) // it was parsed from such text
		texts = append(texts, string(text))
	}
	return "[" + strings.Join(texts, ",") + "]"
}
