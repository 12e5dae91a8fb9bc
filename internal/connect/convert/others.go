package convert

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// Others returns all options of the Java converter with the given class, including those that Gregor implements. The
// names have no prefix such as "value.converter.". Others returns nil if the class is unknown.
func Others(class string) []connect.OtherOptions {
	class = Class(class)
	if converters[class] == nil && registryConverters[class] == nil {
		return nil
	}
	all := []connect.OtherOptions{{Treatment: connect.Harmless, Reason: "the worker knows what each converter converts", Names: []string{"converter.type"}}}
	all = append(all, connect.OtherOptions{Treatment: connect.Implemented, Names: []string{ExactOption}})
	if registryConverters[class] != nil {
		all = append(all, registryOptions...)
	}
	if class != "org.apache.kafka.connect.json.JsonConverter" {
		all = append(all, connect.OtherOptions{Treatment: connect.Harmless, Reason: "only JsonConverter has this option", Names: []string{"schemas.enable"}})
	}
	return slices.Concat(all, ownOptions[class])
}

const ownCaches = "Gregor limits its caches by their memory use"

// registryOptions are the options that all converters with a schema registry have.
var registryOptions = []connect.OtherOptions{
	{Treatment: connect.Implemented, Names: []string{
		"schema.registry.url", "auto.register.schemas", "use.latest.version", "normalize.schemas", "key.subject.name.strategy", "value.subject.name.strategy",
		"basic.auth.user.info", "bearer.auth.token", "schema.context",
	}},
	{Treatment: connect.Harmless, Reason: ownCaches, Names: []string{"max.schemas.per.subject", "schemas.cache.config", "latest.cache.size", "missing.*.cache.ttl.sec", "missing.cache.size"}},
	{Treatment: connect.Harmless, Reason: "the worker retries until the registry responds", Names: []string{
		"http.connect.timeout.ms", "http.read.timeout.ms", "max.retries", "retries.wait.ms", "retries.max.wait.ms", "schema.registry.url.randomize",
	}},
	{Treatment: connect.Harmless, Reason: "Gregor checks each value against the schema that it writes", Names: []string{"id.compatibility.strict", "latest.compatibility.strict"}},
	{Treatment: connect.Harmless, Reason: "it only concerns Java classes", Names: []string{"schema.reflection", "rule.service.loader.enable"}},
	{Treatment: connect.Refused, Reason: "Gregor writes with the record's schema, or with the version that is the latest when the task first needs it", Names: []string{
		"use.schema.id=-1", "use.schema.guid", "use.latest.with.metadata", "latest.cache.ttl.sec=-1", "schema.format", "propagate.schema.tags=false",
		"context.name.strategy=io.confluent.kafka.serializers.context.NullContextNameStrategy",
	}},
	{Treatment: connect.Refused, Reason: "Gregor keeps the schema id at the start of each key or value", Names: []string{
		"key.schema.id.serializer=" + schemaIDs + "PrefixSchemaIdSerializer", "value.schema.id.serializer=" + schemaIDs + "PrefixSchemaIdSerializer",
		"key.schema.id.deserializer=" + schemaIDs + "PrefixSchemaIdDeserializer", "value.schema.id.deserializer=" + schemaIDs + "PrefixSchemaIdDeserializer",
	}},
	{Treatment: connect.Refused, Reason: "Gregor logs in to a registry with basic.auth.user.info, bearer.auth.token or the user in schema.registry.url", Names: []string{
		"basic.auth.credentials.source=URL|USER_INFO", "schema.registry.basic.auth.user.info", "bearer.auth.credentials.source=STATIC_TOKEN",
		"bearer.auth.issuer.endpoint.url", "bearer.auth.client.id", "bearer.auth.client.secret", "bearer.auth.scope", "bearer.auth.scope.claim.name",
		"bearer.auth.sub.claim.name", "bearer.auth.logical.cluster", "bearer.auth.identity.pool.id", "bearer.auth.cache.expiry.buffer.seconds",
		"bearer.auth.custom.provider.class", "request.header.*",
	}},
	{Treatment: connect.Refused, Reason: "Gregor takes its proxy from HTTPS_PROXY, and verifies an https address with the system's certificates", Names: []string{
		"proxy.host", "proxy.port=-1", "schema.registry.ssl.*",
	}},
	{Treatment: connect.Protective, Reason: "Gregor runs no schema rules, so it would not encrypt any fields", Names: []string{"rule.executors", "rule.executors.*", "rule.actions", "rule.actions.*"}},
}

const schemaIDs = "io.confluent.kafka.serializers.schema.id."

// ownOptions contains the remaining options, by class.
var ownOptions = map[string][]connect.OtherOptions{
	"org.apache.kafka.connect.json.JsonConverter": {
		{Treatment: connect.Implemented, Names: []string{"schemas.enable", "decimal.format", "replace.null.with.default", "schema.content"}},
		{Treatment: connect.Harmless, Reason: ownCaches, Names: []string{"schemas.cache.size"}},
	},
	"org.apache.kafka.connect.storage.StringConverter": {
		{Treatment: connect.Implemented, Names: []string{"converter.encoding"}},
	},
	"io.confluent.connect.avro.AvroConverter": {
		{Treatment: connect.Implemented, Names: []string{"enhanced.avro.schema.support", "connect.meta.data", "ignore.default.for.nullables", "scrub.invalid.names"}},
		{Treatment: connect.Harmless, Reason: "it only concerns Java classes", Names: []string{
			"specific.avro.reader", "specific.avro.key.type", "specific.avro.value.type", "avro.reflection.allow.null", "avro.use.logical.type.converters", "avro.remove.java.properties",
		}},
		{Treatment: connect.Refused, Reason: "Gregor translates schemas in one way only", Names: []string{
			"generalized.sum.type.support=false", "discard.type.doc.default=false", "allow.optional.map.keys=false", "flatten.singleton.unions=false",
		}},
	},
	"io.confluent.connect.protobuf.ProtobufConverter": {
		{Treatment: connect.Implemented, Names: []string{"enhanced.protobuf.schema.support", "optional.for.nullables", "ignore.default.for.nullables", "scrub.invalid.names", "connect.meta.data"}},
		{Treatment: connect.Harmless, Reason: "it only concerns Java classes", Names: []string{"derive.type", "specific.protobuf.key.type", "specific.protobuf.value.type"}},
		{Treatment: connect.Harmless, Reason: "the schemas that Gregor registers import only well-known types", Names: []string{"reference.subject.name.strategy", "reference.lookup.only", "skip.known.types"}},
		{Treatment: connect.Refused, Reason: "Gregor translates schemas in one way only", Names: []string{
			"wrapper.for.nullables=false", "wrapper.for.raw.primitives=true", "int.for.enums=false", "optional.for.proto2=true", "generate.struct.for.nulls=false",
			"generate.index.for.unions=true", "flatten.unions=false", "generalized.sum.type.support=false",
		}},
	},
	"io.confluent.connect.json.JsonSchemaConverter": {
		{Treatment: connect.Implemented, Names: []string{"decimal.format", "replace.null.with.default", "ignore.default.for.nullables", "use.optional.for.nonrequired"}},
		{Treatment: connect.Harmless, Reason: "it only concerns Java classes", Names: []string{
			"json.key.type", "json.value.type", "type.property", "json.oneof.for.nullables", "json.schema.spec.version", "json.schema.scan.packages", "json.write.dates.iso8601",
			"json.fail.unknown.properties", "json.default.property.inclusion",
		}},
		{Treatment: connect.Harmless, Reason: "Gregor writes JSON without white space", Names: []string{"json.indent.output"}},
		{Treatment: connect.Refused, Reason: "Gregor checks the types of values, but no other constraints of a JSON Schema", Names: []string{"json.fail.invalid.schema=false"}},
		{Treatment: connect.Refused, Reason: "Gregor translates schemas in one way only", Names: []string{
			"object.additional.properties=true", "generalized.sum.type.support=false", "flatten.singleton.unions=false", "ignore.modern.dialects=false",
		}},
	},
}
