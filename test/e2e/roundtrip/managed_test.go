//go:build integration

package roundtrip

import (
	"flag"
	"maps"

	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var isManaged = flag.Bool("managed", false, "let the connectors reach the databases as those of a cloud service; see connecttest.Managed")

// access is how connectors reach a server. The zero value means on loopback, as a superuser.
type access struct{ managed *connecttest.Managed }

func newAccess(manage func(connecttest.Limits) *connecttest.Managed) (a access) {
	if *isManaged {
		a.managed = manage(connecttest.Limits{})
	}
	return a
}

// jdbcOptions returns the connection options of the JDBC connectors, given those for loopback.
func (a access) jdbcOptions(g *group, local map[string]string) map[string]string {
	if a.managed != nil {
		return a.managed.JDBC(g.name)
	}
	return local
}

// captureOptions is like jdbcOptions, for change data capture.
func (a access) captureOptions(options map[string]string) map[string]string {
	if a.managed != nil {
		maps.Copy(options, a.managed.Capture())
	}
	return options
}

// unmanaged returns the server for a test that creates its own accounts.
func unmanaged(s server) server {
	switch s := s.(type) {
	case postgresServer:
		return postgresServer{Postgres: s.Postgres}
	case mysqlServer:
		return mysqlServer{mariadbServer{MariaDB: s.MariaDB}}
	}
	return mariadbServer{MariaDB: s.(mariadbServer).MariaDB}
}
