package monitor

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"net/url"
	"regexp"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// products has the systems that connectors copy from or to, by a word in their class or in their JDBC URL.
var products = []struct{ word, name string }{
	{"postgres", "PostgreSQL"}, {"mariadb", "MariaDB"}, {"mysql", "MySQL"}, {"sqlite", "SQLite"}, {"sqlserver", "SQL Server"},
	{"oracle", "Oracle"}, {"mongo", "MongoDB"}, {"redis", "Redis"}, {"mqtt", "MQTT"}, {"elasticsearch", "Elasticsearch"},
	{"opensearch", "OpenSearch"}, {"s3", "S3"}, {"http", "HTTP"}, {"filestream", "file"}, {"mirror", "Kafka"}, {"jdbc", "database"},
	{"iceberg", "Iceberg"},
}

// addressKeys are the options that say where such a system is.
var addressKeys = []string{"database.hostname", "database.port", "connection.url", "connection.uri", "redis.uri", "mqtt.server.uri",
	"store.url", "http.url", "http.api.url", "source.cluster.bootstrap.servers", "file", "iceberg.catalog.uri", "iceberg.catalog.warehouse"}

// plainName matches the name of a database or a bucket, but no placeholder and no part of a misread URL.
var plainName = regexp.MustCompile(`^[\pL\pN_.-]{1,100}$`)

// systemOf returns the system at the other end of a connector, or nil if it has none that is known. Users who may not
// read the config see the result, so it has no address and no secret.
func systemOf(config map[string]string) *diagnose.System {
	class := config["connector.class"]
	words := strings.ToLower(class[strings.LastIndexByte(class, '.')+1:])
	database := ""
	if strings.Contains(words, "jdbc") {
		text := strings.TrimPrefix(config["connection.url"], "jdbc:")
		scheme, _, _ := strings.Cut(text, ":")
		words += " " + scheme
		if u, err := url.Parse(text); err == nil {
			database = strings.TrimPrefix(u.Path, "/")
		}
	}
	name := cmp.Or(database, config["database.dbname"], config["database"], config["s3.bucket.name"], config["source.cluster.alias"])
	if !plainName.MatchString(name) {
		name = ""
	}
	for _, p := range products {
		if strings.Contains(words, p.word) {
			return &diagnose.System{ID: systemID(p.name, name, config), Product: p.name, Name: name}
		}
	}
	return nil
}

// systemID is a hash of an address. It leaves out the parts of a URL that can hold secrets, which could be guessed from it.
func systemID(product, name string, config map[string]string) string {
	parts := []string{product, name}
	for _, key := range addressKeys {
		address := strings.TrimPrefix(config[key], "jdbc:")
		if u, err := url.Parse(address); err == nil && u.Host != "" {
			address = u.Host
		} else if strings.ContainsAny(address, "@?;") {
			address = config["name"]
		}
		parts = append(parts, address)
	}
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:6])
}
