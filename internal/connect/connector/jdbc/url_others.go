package jdbc

import (
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/gregorhq/gregor/connect"
)

// assignment matches a setting in the parameters options and sessionVariables.
var assignment = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?:^|[\s,;])(?:-c|--|@+)?(\w[\w.-]*)\s*=`) })

// urlParts implements connect.Option.Parts. Its keys are like jdbc:postgresql?sslmode and jdbc:postgresql?options.search_path.
func urlParts(text string) map[string]string {
	d, _, err := parseURL(text)
	if err != nil || d.name() == sqliteName {
		return nil
	}
	parts, prefix := map[string]string{}, "jdbc:"+d.name()+"?"
	_, query, _ := strings.Cut(text, "?")
	for pair := range strings.SplitSeq(query, "&") { // package url drops a pair with a semicolon
		name, value, hasValue := strings.Cut(pair, "=")
		if unescaped, err := url.QueryUnescape(value); err == nil {
			value = unescaped
		}
		if name == "options" || name == "sessionVariables" {
			for _, setting := range assignment().FindAllStringSubmatch(value, -1) {
				parts[prefix+name+"."+strings.ToLower(setting[1])] = value
			}
		} else if hasValue {
			parts[prefix+name] = value
		}
	}
	return parts
}

// parameters returns the names of parts. The dialect can be "*".
func parameters(dialect, names string) (parts []string) {
	for name := range strings.FieldsSeq(names) {
		parts = append(parts, "jdbc:"+dialect+"?"+name)
	}
	return parts
}

// urlOthers has the treatments of the parameters of connection.url. Version 0.6 ignored those that are refused, and a stored
// connector must not begin to read or write other tables.
var urlOthers = []connect.OtherOptions{
	{Treatment: connect.Implemented, Reason: "parameters of connection.url", Names: parameters(postgresName, `user password socketTimeout
		currentSchema ssl sslmode sslrootcert sslcert sslkey sslpassword channelBinding`)},
	{Treatment: connect.Implemented, Reason: "parameters of connection.url, also for MariaDB", Names: parameters(mysqlName, `user password
		socketTimeout sslmode sslMode useSSL useSsl requireSSL verifyServerCertificate trustServerCertificate sslrootcert serverSslCert
		trustCertificateKeyStore* trustStore* clientCertificateKeyStore* keyStore* keyPassword`)},
	{Treatment: connect.Implemented, Names: []string{"connection.socketTimeout"}},
	{Treatment: connect.Harmless, Reason: "Gregor uses no Java driver that could be tuned", Names: parameters("*", `*Timeout ApplicationName
		tcp* *FetchSize useCursorFetch prepare* *Prep* prepStmt* cache* reWriteBatchedInserts rewriteBatchedStatements useBulk* stringtype
		binaryTransfer* preferQueryMode autosave assumeMinServerVersion readOnly* autoReconnect* maxReconnects loadBalanceHosts
		hostRecheckSeconds allowPublicKeyRetrieval allowMultiQueries useUnicode characterEncoding useCompression useLocal* log* pgbouncer
		nullCatalogMeansCurrent permitMysqlScheme enabledTLSProtocols tlsVersions sslNegotiation`)},
	{Treatment: connect.Harmless, Reason: "the connector sets up its own sessions", Names: parameters("*", `options.*timeout options.*mem
		options.application_name options.endpoint options.jit options.timezone sessionVariables.*timeout sessionVariables.sql_mode`)},
	{Treatment: connect.Refused, Reason: "it can select other tables; name the schema with the parameter currentSchema of connection.url",
		Names: parameters(postgresName, "options.search*path searchpath search_path schema")},
	{Treatment: connect.Refused, Reason: "connection.url cannot change the session; make it a default of the database or its user",
		Names: parameters("*", "options.* sessionVariables.* initSql")},
	{Treatment: connect.Refused, Reason: "the host and the path of connection.url name the database",
		Names: parameters("*", "PGHOST PGPORT PGDBNAME host port dbname database service")},
	{Treatment: connect.Refused, Reason: "use any, primary, secondary or preferSecondary in connection.url",
		Names: parameters(postgresName, "targetServerType=any|primary|master|secondary|slave|preferSecondary|preferSlave")},
	{Treatment: connect.Harmless, Reason: "db.timezone is the zone of columns without one",
		Names: parameters(mysqlName, "serverTimezone connectionTimeZone useLegacyDatetimeCode useTimezone")},
	{Treatment: connect.Refused, Reason: "Gregor runs no Java classes, and protects connections only with TLS; use the parameter sslmode",
		Names: parameters("*", `sslfactory=org.postgresql.ssl.LibPQFactory|org.postgresql.ssl.NonValidatingFactory sslhostnameverifier
			socketFactory authenticationPlugin* gssEncMode=disable|allow|prefer sslMode=disable|disabled|prefer|preferred`)},
}
