package s3

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// storeOthers are the remaining options of Confluent's connectors that concern the store.
var storeOthers = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "Gregor chooses how it transfers files and when it retries", Names: []string{
		"s3.wan.mode", "s3.retry.backoff.ms", "retry.backoff.ms", "s3.http.send.expect.continue",
	}},
	{Treatment: connect.Harmless, Reason: "Gregor limits its caches by their memory use", Names: []string{"schemas.cache.config", "schema.cache.size"}},
	{Treatment: connect.Refused, Reason: "Gregor has one client for all S3-compatible stores", Names: []string{
		"storage.class=io.confluent.connect.s3.storage.S3Storage|io.confluent.connect.s3.source.S3Storage",
	}},
	{Treatment: connect.Refused, Reason: "Gregor uses aws.access.key.id, the environment, ~/.aws/credentials or the machine's IAM role", Names: []string{
		"s3.credentials.provider.class=com.amazonaws.auth.DefaultAWSCredentialsProviderChain|software.amazon.awssdk.auth.credentials.DefaultCredentialsProvider",
		"s3.credentials.provider.sts.*",
	}},
	{Treatment: connect.Refused, Reason: "Gregor takes its proxy from HTTPS_PROXY and HTTP_PROXY", Names: []string{"s3.proxy.url", "s3.proxy.user", "s3.proxy.username", "s3.proxy.password"}},
}

var sinkOthers = slices.Concat(storeOthers, []connect.OtherOptions{
	{Treatment: connect.Protective, Reason: "Gregor does not encrypt files with a customer-provided key; use s3.ssea.name", Names: []string{"s3.sse.customer.key", "s3.sse.key"}},
	{Treatment: connect.Harmless, Reason: "Gregor chooses how it buffers, compresses and uploads files", Names: []string{
		"s3.elastic.buffer.enable", "s3.elastic.buffer.init.capacity", "s3.compression.level", "s3.send.digest", "shutdown.timeout.ms", "max.write.duration.ms",
	}},
	{Treatment: connect.Harmless, Reason: "Gregor writes the names of months in English", Names: []string{"locale"}},
	{Treatment: connect.Harmless, Reason: "it only applies together with an option that Gregor rejects", Names: []string{
		"keys.format.class", "headers.format.class", "tombstone.encoded.partition", "s3.object.tagging.key.value.pairs", "s3.object.behavior.on.tagging.error",
	}},
	{Treatment: connect.Harmless, Reason: "it only concerns Hive, which this connector does not use", Names: []string{"schema.generator.class", "hive.*"}},
	{Treatment: connect.Refused, Reason: "the files contain only values; copy keys and headers into the value with a transformation", Names: []string{
		"store.kafka.keys=false", "store.kafka.headers=false",
	}},
	{Treatment: connect.Refused, Reason: "Gregor does not tag files; use a rule that matches topics.dir", Names: []string{"s3.object.tagging=false"}},
	{Treatment: connect.Refused, Reason: "folder names do not contain the name of the schema", Names: []string{"s3.schema.partition.affix.type=NONE"}},
	{Treatment: connect.Refused, Reason: "Gregor translates schemas in one way only", Names: []string{"allow.optional.map.keys=false", "parquet.avro.write-old-list-structure=false"}},
	{Treatment: connect.Refused, Reason: "records without a value follow behavior.on.null.values", Names: []string{"report.null.values.to.dlq=true"}},
})

var sourceOthers = slices.Concat(storeOthers, []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "Gregor recognizes formats and folders by the names of the files", Names: []string{
		"format.class", "partitioner.class", "partition.field.name", "partition.duration.ms", "path.format", "locale", "timezone", "timestamp.extractor", "timestamp.field",
	}},
	{Treatment: connect.Harmless, Reason: "Gregor needs no license", Names: []string{"confluent.license", "confluent.topic", "confluent.topic.*"}},
	{Treatment: connect.Harmless, Reason: "Gregor divides the files among its tasks by partition", Names: []string{"task.batch.size", "bucket.listing.max.objects.threshold"}},
	{Treatment: connect.Harmless, Reason: "the store decrypts files by itself", Names: []string{"s3.ssea.name", "s3.sse.kms.key.id"}},
	{Treatment: connect.Refused, Reason: "Gregor cannot read files that are encrypted with a customer-provided key", Names: []string{"s3.sse.customer.key"}},
	{Treatment: connect.Refused, Reason: "Gregor only restores the files of an S3 sink, to the topics in their names", Names: []string{
		"mode=RESTORE_BACKUP", "topic.regex.list", "folders", "filename.regex", "format.json.schema.enable=false", "file.discovery.starting.timestamp=0",
	}},
})
