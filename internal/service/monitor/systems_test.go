package monitor

import "testing"

func TestSystemsAreNamedWithoutSecrets(t *testing.T) {
	const jdbc = "io.confluent.connect.jdbc.JdbcSinkConnector"
	for _, c := range []struct{ class, key, value, want string }{
		{"io.debezium.connector.postgresql.PostgresConnector", "database.dbname", "shop", "PostgreSQL/shop"},
		{"PostgresConnector", "database.dbname", "${file:/run/db:name}", "PostgreSQL/"},
		{jdbc, "connection.url", "jdbc:mysql://db:3306/shop?password=secret", "MySQL/shop"},
		{jdbc, "connection.url", "jdbc:postgresql://ann:123/secret@db/shop", "PostgreSQL/"},
		{jdbc, "connection.url", "${file:/run/db:url}", "database/"},
		{"S3SinkConnector", "s3.bucket.name", "archive", "S3/archive"},
		{"IcebergSink", "iceberg.catalog.uri", "https://ann:secret@catalog", "Iceberg/"},
	} {
		s := systemOf(map[string]string{"connector.class": c.class, c.key: c.value})
		if got := s.Product + "/" + s.Name; got != c.want {
			t.Errorf("%s: got %s, want %s", c.value, got, c.want)
		}
	}
	idOf := func(url string) string {
		return systemOf(map[string]string{"connector.class": jdbc, "connection.url": url}).ID
	}
	if idOf("jdbc:mysql://a/shop?password=1") != idOf("jdbc:mysql://a/shop?password=2") {
		t.Error("the id depends on the password")
	}
	if idOf("jdbc:mysql://a/shop") == idOf("jdbc:mysql://b/shop") {
		t.Error("two servers have one id")
	}
	if s := systemOf(map[string]string{"connector.class": "DatagenConnector"}); s != nil {
		t.Errorf("a generator copies from %v", s)
	}
}
