//go:build integration

// Package postgres tests the PostgreSQL port with real clients. Each lists, describes and queries a view, on an open and a secure node.
package postgres

import (
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

var gregor = flag.String("gregor", "../../../bin/gregor", "path of the gregor binary")

const (
	orders = `{"customer": "ann", "amount": 10.5, "placed": "2026-01-01T10:01:00Z"}
{"customer": "bob", "amount": 7, "placed": "2026-01-01T10:02:00Z"}
{"customer": "ann", "amount": 2, "placed": "2026-01-01T10:03:00Z"}
{"customer": "cyd", "amount": 30, "placed": "2026-01-01T10:07:00Z"}
`
	view = `CREATE MATERIALIZED VIEW totals AS SELECT customer, COUNT(*) AS orders, CAST(SUM(amount) AS DECIMAL(10, 2)) AS total,
	MAX(CAST(placed AS TIMESTAMP_LTZ)) AS latest FROM orders GROUP BY customer`
	password = "a password of the test"
)

// node has the topic orders, and the view totals.
type node struct {
	harness.Cluster
	// settings has libpq's keywords for a connection. Commands get them as its variables.
	settings map[string]string
}

func TestClients(t *testing.T) {
	clients := map[string]func(node){
		"psql": func(n node) { psql(n, "psql") }, "new psql": func(n node) { psql(n, n.installed("GREGOR_NEW_POSTGRES")+"/psql") },
		"pgJDBC": jdbc, "Python": python, "pgx": withPgx, "Grafana's forms": grafana,
	}
	for name, isSecure := range map[string]bool{"open": false, "secure": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := start(t, isSecure)
			for name, client := range clients {
				t.Run(name, func(t *testing.T) {
					own := n
					own.T = t
					client(own)
				})
			}
		})
	}
}

func start(t *testing.T, isSecure bool) node {
	c, address := harness.NewCluster(t, *gregor), harness.Address()
	host, port, err := net.SplitHostPort(address)
	c.Check(err)
	settings := map[string]string{"host": host, "port": port, "database": "gregor", "user": "reader", "sslmode": "disable"}
	if isSecure {
		secure := c.Add("--postgres", address, "--secure").Start()
		secrets := filepath.Join(secure.Dir, "secrets")
		c.Env = []string{"GREGOR_CLIENT=" + filepath.Join(secrets, "admin.properties"),
			"GREGOR_CONNECT=https://" + secure.HTTP + "/connect"}
		c.Run("gregor topic create hidden")
		c.Run("echo %s >password && gregor user create reader --password-file password", password)
		c.Run("gregor user allow reader --consume orders --consume totals")
		settings["password"], settings["sslmode"], settings["sslrootcert"] = password, "verify-full", filepath.Join(secrets, "ca.pem")
	} else {
		c.Env = []string{"GREGOR_CONNECT=http://" + c.Add("--postgres", address).Start().HTTP + "/connect"}
	}
	c.Run("gregor topic create orders && gregor produce orders <<'END'\n%sEND", orders)
	c.Run("gregor sql '%s'", view)
	for keyword, setting := range settings {
		c.Env = append(c.Env, fmt.Sprintf("PG%s=%s", strings.ToUpper(keyword), setting))
	}
	c.Env = append(c.Env, "TZ=UTC", "LC_ALL=C.UTF-8")
	c.Run("psql -X -v ON_ERROR_STOP=1 -c 'SET upstream.wait = on' -c 'SELECT * FROM totals'")
	return node{*c, settings}
}

// installed returns a path that test/integration has set.
func (n node) installed(variable string) string {
	if os.Getenv(variable) == "" {
		n.Fatalf("%s is not set: run SYSTEMS=pgclients test/integration ./test/compat/postgres", variable)
	}
	return os.Getenv(variable)
}

func (n node) testdata(name string) string {
	path, err := filepath.Abs(filepath.Join("testdata", name))
	n.Check(err)
	return path
}

func (n node) expect(what, got, want string) {
	n.Helper()
	if got != want {
		n.Errorf("%s:\n%s\nwant:\n%s", what, got, want)
	}
}
