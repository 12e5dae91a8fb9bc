package jdbc

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
)

// checkLoop returns an error if the table that the sink has named after a topic is the one that the topic's source captures.
// Old versions of its rows would overwrite new ones. It knows only of sources that spell the server's address alike.
func (s *sink) checkLoop(topic, name string) error {
	parts, own := parseTable(topic), s.db.address
	if s.host.Databases == nil || len(parts) < 3 || s.db.name() == sqliteName {
		return nil
	}
	// The topic's name has the schema of PostgreSQL, or the database of MySQL.
	container, database, port := own.database, "", "3306"
	if s.db.name() == postgresName {
		container, _, _ = strings.Cut(cmp.Or(parseTable(name).schema(), own.options.Get("currentSchema"), "public"), ",")
		database, port = own.database, "5432"
	}
	if parts.schema() != container {
		return nil
	}
	captured, err := s.host.Databases(topic)
	if err != nil {
		return err
	}
	for _, address := range captured {
		server, its, _ := strings.Cut(address, "/")
		isSame := func(host string) bool { return canonicalServer(host, port) == canonicalServer(server, port) }
		if its == database && slices.ContainsFunc(strings.Split(own.host, ","), isSame) {
			return fmt.Errorf("the topic %s would be written back to its own table %s; "+
				"connect to another database, or name another table with table.name.format", topic, name)
		}
	}
	return nil
}

// canonicalServer returns the same text for the usual spellings of HOST or HOST:PORT.
func canonicalServer(address, defaultPort string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host = strings.Trim(address, "[]")
	}
	if host == "127.0.0.1" || host == "::1" {
		host = "localhost"
	}
	return net.JoinHostPort(strings.ToLower(host), cmp.Or(port, defaultPort))
}
