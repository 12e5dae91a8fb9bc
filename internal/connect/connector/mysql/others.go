package mysql

import (
	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// others returns the options of Debezium's connectors that are not in Plugin.Options.
func others() []connect.OtherOptions {
	other := debezium.Other
	return append(debezium.Others(),
		debezium.Other(connect.Protective, "these are old names; use database.include.list or database.exclude.list", `database.whitelist database.blacklist`),
		other(connect.Protective, "Gregor uses no JDBC driver; use database.ssl.mode", `database.sslMode=disabled|disable|preferred`),

		other(connect.Refused, "Gregor uses Debezium's default representation; use column.text.list or the TimestampConverter transformation",
			`time.precision.mode=adaptive_time_microseconds`),
		other(connect.Refused, "Gregor loads no Java classes",
			`sourceinfo.struct.maker=io.debezium.connector.mariadb.MariaDbSourceInfoStructMaker|io.debezium.connector.mysql.MySqlSourceInfoStructMaker`),
		other(connect.Refused, "Gregor writes no statements", `include.query=false`),
		other(connect.Refused, "Gregor follows the transactions of all servers, and resumes by GTID where it can", `gtid.source.includes gtid.source.excludes gtid.ignore.on.recovery=false`),
		other(connect.Refused, "Gregor stops at an event that it cannot decode", `event.deserialization.failure.handling.mode=fail`),
		other(connect.Refused, "Gregor locks MySQL for a moment at the start of a snapshot, and does not lock MariaDB", `snapshot.locking.mode=minimal|minimal_percona|none`),

		other(connect.Harmless, "Gregor takes table definitions from the binary log, and needs no schema history",
			`schema.history.internal schema.history.internal.* inconsistent.schema.handling.mode resolve.create.table.like.schema`),
		other(connect.Harmless, "Gregor writes no schema change topic, and logs a warning if this is true; the records for rows are the same", `include.schema.changes`),
		other(connect.Harmless, "Gregor manages its connections itself, and reads times in UTC",
			`connect.timeout.ms connect.keep.alive connect.keep.alive.* use.nongraceful.disconnect binlog.net.* binlog.buffer.size min.row.count.to.stream.results
			database.jdbc.driver database.protocol database.connectionTimeZone database.serverTimezone database.allowPublicKeyRetrieval`),
		other(connect.Harmless, "Gregor sends whole rows, filters no GTIDs, and keeps years as they are", `unavailable.value.placeholder gtid.source.filter.dml.events enable.time.adjuster`),
	)
}
