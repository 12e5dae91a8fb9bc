package debezium

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
)

// Other returns options for Plugin.Others. Their names are separated by white space.
func Other(treatment connect.Treatment, reason, names string) connect.OtherOptions {
	return connect.OtherOptions{Treatment: treatment, Reason: reason, Names: strings.Fields(names)}
}

// Others returns the options that all of Debezium's connectors for relational databases have, and that are not in
// Options.
func Others() []connect.OtherOptions {
	return []connect.OtherOptions{
		Other(connect.Implemented, "they mask, hash or truncate the columns that match", `column.mask.* column.truncate.*`),
		Other(connect.Implemented, "when a silent connection is checked: seconds for PostgreSQL, and milliseconds for MySQL and MariaDB",
			`database.socketTimeout driver.socketTimeout`),

		Other(connect.Protective, "Gregor copies whole tables; use column.exclude.list, snapshot.include.collection.list, or a row filter in a PostgreSQL publication",
			`snapshot.select.statement.overrides snapshot.select.statement.overrides.* snapshot.query.mode=select_all`),
		Other(connect.Protective, "these are old names; replace whitelist with include.list, and blacklist with exclude.list",
			`column.blacklist column.whitelist table.blacklist table.whitelist schema.blacklist schema.whitelist`),
		Other(connect.Protective, "Gregor uses no JDBC driver; use the connector's own TLS options",
			`driver.ssl* driver.useSSL=false driver.requireSSL=false driver.verifyServerCertificate=false
			database.ssl=false database.useSSL=false database.requireSSL=false database.verifyServerCertificate=false`),

		Other(connect.Refused, "Gregor loads no Java classes; use transformations",
			`converters post.processors transaction.metadata.factory=io.debezium.pipeline.txmetadata.DefaultTransactionMetadataFactory
			snapshot.mode.custom.name snapshot.query.mode.custom.name`),
		Other(connect.Refused, "Gregor names topics as Debezium does by default; use the RegexRouter transformation",
			`topic.naming.strategy=io.debezium.schema.SchemaTopicNamingStrategy|io.debezium.schema.DefaultTopicNamingStrategy topic.delimiter=.
			heartbeat.topics.prefix=__debezium-heartbeat topic.heartbeat.prefix=__debezium-heartbeat topic.heartbeat.name`),
		Other(connect.Refused, "Gregor writes no notifications or lineage events",
			`notification.enabled.channels=log|jmx openlineage.integration.enabled=false`),
		Other(connect.Refused, "Gregor adds neither comments nor the database's type names to schemas",
			`include.schema.comments=false column.propagate.source.type datatype.propagate.source.type`),
		Other(connect.Refused, "Gregor writes every update, with Debezium's headers; use the Filter or DropHeaders transformation", `skip.messages.without.change=false extended.headers.enabled=true`),
		Other(connect.Refused, "Gregor handles a value that it cannot convert as errors.tolerance says",
			`event.processing.failure.handling.mode=fail event.converting.failure.handling.mode=fail|warn`),
		Other(connect.Refused, "Gregor chooses the settings of its connections itself", `database.initial.statements`),
		Other(connect.Refused, "Gregor never follows system tables, and has no limit on the number of tables", `table.ignore.builtin=true guardrail.collections.limit.action=warn`),

		Other(connect.Harmless, "Gregor has no such queues, threads or caches; max.batch.size limits its memory",
			`max.queue.size max.queue.size.in.bytes poll.interval.ms query.fetch.size snapshot.fetch.size snapshot.max.threads snapshot.max.threads.multiplier
			legacy.snapshot.max.threads internal.legacy.snapshot.max.threads snapshot.tables.order.by.row.count internal.snapshot.scan.all.columns.force memory.management.* topic.cache.size`),
		Other(connect.Harmless, "Gregor starts at once, and retries temporary errors until they end",
			`snapshot.delay.ms streaming.delay.ms snapshot.lock.timeout.ms database.query.timeout.ms retriable.restart.connector.wait.ms errors.max.retries
			connection.validation.timeout.ms executor.shutdown.timeout.ms internal.log.position.check.enable internal.offset.activity.monitor.interval.ms`),
		Other(connect.Harmless, "Gregor reads signals as they arrive, and only from the worker's own cluster",
			`signal.poll.interval.ms signal.kafka.poll.timeout.ms signal.kafka.bootstrap.servers signal.consumer.*`),
		Other(connect.Harmless, "Gregor has its own metrics and logs", `custom.metric.tags custom.sanitize.pattern statistics.metrics.enabled internal.advanced.metrics.enable guardrail.collections.max`),
		Other(connect.Harmless, "they only tune features that Gregor does not have",
			`incremental.snapshot.* signal.emit.* internal.signal.* notification.sink.topic.name notification.http.* snapshot.mode.configuration.based.*
			openlineage.integration.config.* openlineage.integration.job.* openlineage.integration.dataset.*`),
	}
}
