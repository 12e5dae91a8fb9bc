package jdbc

import (
	"slices"

	"github.com/gregorhq/gregor/connect"
)

// connectionOthers are the remaining options that both of Confluent's connectors have. They pass any other option that
// begins with "connection." to the Java driver.
var connectionOthers = []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "the task retries temporary errors until they end, with its own pauses",
		Names: []string{"connection.attempts", "connection.backoff.ms"}},
	{Treatment: connect.Harmless, Reason: "connection.url decides which database the connector speaks to", Names: []string{"dialect.name"}},
	{Treatment: connect.Harmless, Reason: "Gregor uses no Java driver that could be tuned", Names: []string{
		"connection.*Timeout", "connection.ApplicationName", "connection.tcpKeepAlive", "connection.defaultRowFetchSize", "connection.defaultFetchSize",
		"connection.useCursorFetch", "connection.prepareThreshold", "connection.reWriteBatchedInserts", "connection.rewriteBatchedStatements",
		"connection.stringtype", "connection.autoReconnect", "connection.allowPublicKeyRetrieval", "connection.useUnicode", "connection.characterEncoding",
	}},
	{Treatment: connect.Protective, Reason: "TLS is configured in connection.url, with the parameter sslmode", Names: []string{
		"connection.ssl=false", "connection.sslmode=disable|allow|prefer|disabled|preferred", "connection.sslMode=disable|disabled|preferred", "connection.ssl*",
		"connection.useSSL=false", "connection.useSsl=false", "connection.requireSSL=false", "connection.verifyServerCertificate=false",
		"connection.serverSslCert", "connection.*Store*", "connection.gssEncMode=disable|allow|prefer", "connection.channelBinding=disable|prefer",
	}},
	{Treatment: connect.Refused, Reason: "Gregor uses no Java driver to pass this option to", Names: []string{"connection.*"}},
	{Treatment: connect.Refused, Reason: "Gregor runs no Java classes; use connection.user and connection.password, which can refer to a config provider", Names: []string{
		"jdbc.credentials.provider.class=io.confluent.connect.jdbc.util.DefaultJdbcCredentialsProvider", "jdbc.credentials.provider.*",
	}},
	{Treatment: connect.Refused, Reason: "the connector always quotes names, so write them as the database stores them", Names: []string{"quote.sql.identifiers=always"}},
	{Treatment: connect.Refused, Reason: "the connector uses the Gregorian calendar for all years", Names: []string{"date.calendar.system=PROLEPTIC_GREGORIAN"}},
}

var sourceOthers = slices.Concat(urlOthers, connectionOthers, []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "the task retries temporary errors until they end, with its own pauses", Names: []string{"query.retry.attempts"}},
	{Treatment: connect.Harmless, Reason: "each task lists the tables itself before it starts", Names: []string{"table.monitoring.startup.polling.limit.ms"}},
	{Treatment: connect.Harmless, Reason: "each query is a transaction of its own", Names: []string{"transaction.isolation.mode"}},
	{Treatment: connect.Implemented, Reason: "it names the database of MariaDB or MySQL that has the tables; other databases have only the catalog in connection.url", Names: []string{"catalog.pattern"}},
	{Treatment: connect.Refused, Reason: "numeric.mapping=precision_only replaces it", Names: []string{"numeric.precision.mapping=false"}},
	{Treatment: connect.Refused, Reason: "time.handling.mode=string keeps all digits of a timestamp instead", Names: []string{"timestamp.granularity=connect_logical"}},
	{Treatment: connect.Refused, Reason: "all tables of a connector use timestamp.column.name and incrementing.column.name; create a connector for each set of names",
		Names: []string{"timestamp.columns.mapping", "incrementing.column.mapping"}},
	{Treatment: connect.Refused, Reason: "the connector writes the end of each query itself; use a view or the query option", Names: []string{"query.suffix"}},
	{Treatment: connect.Refused, Reason: "the connector reads arrays, JSON and hstore as text", Names: []string{"sql.complex.types.enable=false", "hstore.handling.mode"}},
	{Treatment: connect.Protective, Reason: "the connector would read whole tables instead; use query, which can refer to a config provider", Names: []string{"query.masked"}},
})

var sinkOthers = slices.Concat(urlOthers, connectionOthers, []connect.OtherOptions{
	{Treatment: connect.Harmless, Reason: "the task retries temporary errors until they end, with its own pauses", Names: []string{"max.retries", "retry.backoff.ms"}},
	{Treatment: connect.Harmless, Reason: "the connector writes to any table or view that has the name", Names: []string{"table.types"}},
	{Treatment: connect.Harmless, Reason: "errors never contain the statement or the whole row", Names: []string{"trim.sensitive.log"}},
	{Treatment: connect.Harmless, Reason: "dates have no time zone, so the connector writes them unchanged", Names: []string{"date.timezone"}},
	{Treatment: connect.Harmless, Reason: "the connector always writes arrays, maps and structs", Names: []string{"sql.complex.types.enable"}},
	{Treatment: connect.Harmless, Reason: "it only concerns SQL Server", Names: []string{"mssql.use.merge.holdlock"}},
	{Treatment: connect.Harmless, Reason: "it only concerns the fields in timestamp.fields.list", Names: []string{"timestamp.precision.mode"}},
	{Treatment: connect.Refused, Reason: "the TimestampConverter transformation turns numbers and strings into timestamps instead", Names: []string{"timestamp.fields.list"}},
	{Treatment: connect.Refused, Reason: "the HoistField transformation turns a single value into a field instead", Names: []string{"string.output.value.column.name"}},
})
