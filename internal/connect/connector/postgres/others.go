package postgres

import (
	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// others returns the options of Debezium's connector that are not in Plugin.Options.
func others() []connect.OtherOptions {
	other := debezium.Other
	return append(debezium.Others(),
		other(connect.Protective, "Gregor uses no JDBC driver; use database.sslmode and database.sslrootcert",
			`database.sslfactory=org.postgresql.ssl.LibPQFactory|org.postgresql.ssl.NonValidatingFactory database.sslhostnameverifier`),

		other(connect.Refused, "Gregor uses Debezium's default representation; use column.text.list or the TimestampConverter transformation",
			`time.precision.mode=adaptive hstore.handling.mode=json`),
		other(connect.Refused, "Gregor loads no Java classes",
			`sourceinfo.struct.maker=io.debezium.connector.postgresql.PostgresSourceInfoStructMaker snapshot.locking.mode.custom.name`),
		other(connect.Refused, "Gregor writes no logical decoding messages, and no xmin", `message.prefix.include.list xmin.fetch.interval.ms=0`),
		other(connect.Refused, "Gregor does not alter tables; run ALTER TABLE with REPLICA IDENTITY yourself", `replica.identity.autoset.values`),
		other(connect.Refused, "Gregor creates a slot, advances it, and never drops it; create a slot with other properties yourself",
			`slot.drop.on.stop=false slot.stream.params flush.lsn.source=true lsn.flush.mode=connector|connector_and_driver`),

		other(connect.Harmless, "Gregor reads all unchanged large values, and no nulls", `post.processors.* reselect*.type *.reselect.*`),
		other(connect.Harmless, "Gregor always includes the values of other types, as strings", `include.unknown.datatypes`),
		other(connect.Harmless, "Gregor takes a consistent snapshot of one database, and keeps table definitions up to date",
			`snapshot.isolation.mode schema.refresh.mode database.include.list database.exclude.list message.prefix.exclude.list`),
		other(connect.Harmless, "Gregor reports its position every five seconds, and retries until the slot is free",
			`status.update.interval.ms lsn.flush.timeout.ms lsn.flush.timeout.action slot.max.retries slot.retry.delay.ms database.tcpKeepAlive`),
	)
}
