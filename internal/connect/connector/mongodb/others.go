package mongodb

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// commonOthers are the remaining options that MongoDB's own connectors share.
var commonOthers = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "Gregor does not declare an API version to the server", Names: []string{"server.api.version", "server.api.deprecation.errors", "server.api.strict"}},
	{Treatment: connect.Harmless, Reason: "Gregor does not report where it runs to the server", Names: []string{"provider"}},
	{Treatment: connect.Harmless, Reason: "errors.log.enable decides which errors are logged", Names: []string{"mongo.errors.log.enable"}},
	{Treatment: connect.Refused, Reason: "errors.tolerance decides whether a task skips records", Names: []string{"mongo.errors.tolerance=none"}},
	{Treatment: connect.Refused, Reason: "Gregor runs no Java classes; put the credentials into connection.uri", Names: []string{
		"mongo.custom.auth.mechanism.enable=false", "mongo.custom.auth.mechanism.providerClass",
	}},
}

var sourceOthers = slices.Concat(commonOthers, []connect.OtherOptions{
	{Treatment: connect.Protective, Reason: "Gregor infers the schema from each document and publishes all its fields; select fields with the pipeline option", Names: []string{"output.schema.value"}},
	{Treatment: connect.Refused, Reason: "Gregor infers the schema from each document", Names: []string{"output.schema.key", "output.schema.infer.value=true"}},
	{Treatment: connect.Harmless, Reason: "poll.max.batch.size limits what Gregor reads at a time", Names: []string{
		"batch.size", "startup.mode.copy.existing.max.threads", "startup.mode.copy.existing.queue.size", "copy.existing.max.threads", "copy.existing.queue.size",
	}},
	{Treatment: connect.Harmless, Reason: "the server's allowDiskUseByDefault decides", Names: []string{"startup.mode.copy.existing.allow.disk.use", "copy.existing.allow.disk.use"}},
	{Treatment: connect.Harmless, Reason: "Gregor stores its position every 10 seconds, without a heartbeat topic", Names: []string{"heartbeat.interval.ms", "heartbeat.topic.name"}},
	{Treatment: connect.Refused, Reason: "Gregor runs no Java classes; use topic.namespace.map", Names: []string{"topic.mapper=com.mongodb.kafka.connect.source.topic.mapping.DefaultTopicMapper"}},
	{Treatment: connect.Refused, Reason: "the pipeline compares strings byte by byte", Names: []string{"collation"}},
	{Treatment: connect.Refused, Reason: "Gregor does not ask for events about indexes and other definitions", Names: []string{"change.stream.show.expanded.events=false"}},
	{Treatment: connect.Refused, Reason: "a source logs the records that it skips, and has no dead letter queue", Names: []string{
		"errors.deadletterqueue.topic.name", "mongo.errors.deadletterqueue.topic.name",
	}},
})

// topicOthers are the remaining options of the sink that a topic can override.
var topicOthers = []connect.OtherOptions{
	{Treatment: connect.Protective, Reason: "Gregor has no post processors; remove fields with the ReplaceField transformation", Names: []string{"key.projection.list", "value.projection.list"}},
	{Treatment: connect.Refused, Reason: "Gregor has no post processors; use transformations such as ReplaceField", Names: []string{
		"post.processor.chain=com.mongodb.kafka.connect.sink.processor.DocumentIdAdder", "key.projection.type=none", "value.projection.type=none",
		"field.renamer.mapping=[]", "field.renamer.regexp=[]",
	}},
	{Treatment: connect.Refused, Reason: "the options database and collection, or the topic, choose the collection", Names: []string{
		"namespace.mapper=com.mongodb.kafka.connect.sink.namespace.mapping.DefaultNamespaceMapper", "namespace.mapper.key.*", "namespace.mapper.value.*", "namespace.mapper.error.if.invalid=false",
	}},
	{Treatment: connect.Refused, Reason: "a record without a value deletes the document by its id", Names: []string{
		"delete.writemodel.strategy=com.mongodb.kafka.connect.sink.writemodel.strategy.DeleteOneDefaultStrategy",
	}},
	{Treatment: connect.Refused, Reason: "Gregor does not write to time series collections", Names: []string{
		"timeseries.expire.after.seconds=0", "timeseries.timefield.auto.convert=false", "timeseries.*",
	}},
	{Treatment: connect.Harmless, Reason: "Gregor has no strategies for UUIDs", Names: []string{"document.id.strategy.uuid.format"}},
	{Treatment: connect.Harmless, Reason: "Gregor writes as fast as the server accepts documents", Names: []string{"rate.limiting.timeout", "rate.limiting.every.n"}},
	{Treatment: connect.Harmless, Reason: "Gregor retries temporary errors until they end", Names: []string{"max.num.retries", "retries.defer.timeout"}},
}

// sinkOthers returns the remaining options of the sink, including their overrides for a topic.
func sinkOthers() []connect.OtherOptions {
	const override = overridePrefix + "*."
	implemented := connect.OtherOptions{Treatment: connect.Implemented, Reason: "it sets the option for one topic"}
	for _, o := range sinkOptions {
		if o.Name != "writemodel.strategy" {
			implemented.Names = append(implemented.Names, override+o.Name)
		}
	}
	// The first match decides. The implemented names come first, because ….partial.key.projection.list ends with
	// key.projection.list. But writemodel.strategy comes last, because delete.writemodel.strategy ends with it.
	all := append(slices.Clone(commonOthers), implemented)
	for _, group := range topicOthers {
		names := slices.Clone(group.Names)
		for _, name := range group.Names {
			names = append(names, override+name)
		}
		group.Names = names
		all = append(all, group)
	}
	implemented.Names = []string{override + "writemodel.strategy"}
	return append(all, implemented)
}
