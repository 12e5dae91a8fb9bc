package pgport_test

import (
	"maps"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/pgport"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
	"github.com/gregorhq/gregor/test/harness"
)

func (n *node) awaitEnd(conn *pgx.Conn) {
	n.Helper()
	harness.Eventually(n, "the session ends", func() bool { return conn.Ping(n.Context()) != nil && conn.IsClosed() })
}

func TestLogins(t *testing.T) {
	t.Parallel()
	n := start(t, apptest.Secure(t, ""))
	for _, c := range []struct{ user, password, options, want string }{
		{"ann", "a²b", "", "<nil>"},
		{"ann", "a²b", "sslmode=require&max_protocol_version=3.2", "<nil>"},
		{"ann", "a²b", "sslmode=disable", "28000"},
		{"ann", "wrong", "", "28P01"},
		{"ann", "", "", "28P01"},
		{"nobody", "a²b", "", "28P01"},
		{"ANONYMOUS", "a²b", "", "28P01"},
		{"ann", "a²b", "sslmode=require&dbname=shop", "3D000"},
		{"ann", "a²b", "sslmode=require&TimeZone=Mars", "22023"},
	} {
		if _, err := n.dial(c.user, c.password, c.options); codeOf(err) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
	n.admin.Until("GET /v1/audit", "A login from 127.0.0.1 failed")

	n.admin.Want("GET /v1/session", "", `"postgres":"postgres://admin@127.0.0.1:`, "/gregor?sslmode=verify-full")

	ann, bob := n.connect("ann"), n.connect("bob")
	n.change("POST /v1/users", `{"name":"ann","password":"other","replace":true}`)
	n.awaitEnd(ann)
	n.want(bob, "SHOW session_authorization", "[bob]")
	n.change("DELETE /v1/users/bob", "")
	n.awaitEnd(bob)
}

func TestTokenIsAPasswordUntilItExpires(t *testing.T) {
	t.Parallel()
	provider, c := oauthtest.StartProvider(t), apptest.Secure(t, "")
	settings := provider.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	n := start(t, c, "sasl.oauthbearer.clock.skew.seconds=0")
	if _, err := n.dial("ann", provider.Token(t, "another service", time.Hour), ""); codeOf(err) != "28P01" {
		t.Errorf("a token for another service: %v", err)
	}
	conn, err := n.dial("admin", provider.Token(t, "kafka", time.Hour), "")
	n.must(err)
	n.want(conn, "SHOW session_authorization", "[alice]")
	for lifetime := time.Second; ; lifetime *= 2 { // on a busy machine, a short one expires before the login
		if conn, err = n.dial("alice", provider.Token(t, "kafka", lifetime), ""); codeOf(err) != "28P01" {
			break
		}
	}
	n.must(err)
	n.awaitEnd(conn)
}

func TestUsersSeeOnlyTheirTopics(t *testing.T) {
	t.Parallel()
	n := start(t, apptest.Secure(t, ""))
	n.topic("anns", `{"salary": 1}`)
	n.topic("bobs", `{"debt": 2}`)
	n.allow("ann", "read=anns")
	n.allow("bob", "read=bobs")
	ann, bob := n.connect("ann"), n.connect("bob")
	n.want(ann, "SELECT * FROM anns", "[1]")
	n.want(bob, "SELECT * FROM bobs", "[2]")
	for _, topic := range []string{"anns", "missing", "__consumer_offsets", `"_schemas"`} {
		n.want(bob, "SELECT * FROM "+topic, "42501")
	}
	n.want(bob, "SHOW TABLES", "[bobs]")
	n.admin.Until("GET /v1/audit", `"type":"authorization","principal":"User:bob"`)

	const columns = "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = 'public' ORDER BY 2 DESC"
	n.want(bob, columns, "[bobs debt][bobs _timestamp]")
	n.want(bob, "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace", "[bobs]")
	n.want(ann, columns+"; DECLARE c CURSOR WITH HOLD FOR SELECT * FROM anns", "[anns salary][anns _timestamp]")

	n.allow("ann", "describe=anns")
	n.change("POST /v1/access/revoke", `{"principal":"User:ann","rights":["read=anns"]}`)
	n.want(ann, "SELECT * FROM anns", "42501")
	n.until(ann, "FETCH c", "42501")
	harness.Eventually(t, "the catalog has no columns", func() bool { return n.ask(ann, columns) == "" })
}

func TestMasksFollowTheUsersRoles(t *testing.T) {
	t.Parallel()
	n := start(t, apptest.Secure(t, ""), "console.mask=people:value.card")
	n.topic("people", `{"name": "Eve", "card": "4111"}`)
	n.allow("ann", "read=people")
	n.allow("bob", "read=people")
	n.change("POST /v1/roles", `{"name":"unmasked"}`)
	n.change("PUT /v1/roles/unmasked/members/ann", "")
	ann, bob := n.connect("ann"), n.connect("bob")
	n.want(ann, "SELECT * FROM people", "[Eve 4111]")
	isMasked := func(conn *pgx.Conn) {
		n.want(conn, "SELECT * FROM people", "[Eve]")
		n.want(conn, "SELECT attname FROM pg_attribute WHERE attrelid = 'people'::regclass AND attnum > 0", "[name][_timestamp]")
		for _, text := range []string{"SELECT card FROM people", "SELECT _value FROM people", "SELECT name FROM people WHERE card > '4'",
			"CREATE TEMPORARY TABLE people (card STRING); SELECT card FROM people"} {
			if got := n.ask(conn, text); !strings.Contains(got, "mask") || strings.Contains(got, "4111") {
				t.Errorf("%s: %s", text, got)
			}
		}
	}
	isMasked(bob)
	n.want(ann, "DECLARE c CURSOR WITH HOLD FOR SELECT card FROM people", "")
	n.change("DELETE /v1/roles/unmasked/members/ann", "")
	n.want(ann, "FETCH c", "42501")
	isMasked(ann)
}

func TestChildReadsOnlyForASession(t *testing.T) {
	t.Parallel()
	n := start(t, open())
	port, conn := n.admin.Daemon.Web.Postgres(), n.connect("ann")
	ticket := pgport.OnlyTicket(port)
	n.must(pgport.DialWith(t.Context(), port, ticket))
	n.must(conn.Close(t.Context()))
	harness.Eventually(t, "the ticket ends", func() bool { return pgport.DialWith(t.Context(), port, ticket) != nil })
	if err := pgport.DialWith(t.Context(), port, ""); err == nil {
		t.Error("the child connects to a broker without a ticket")
	}
}

func TestPortIsOffWithTheConsole(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ http, postgres, key, value string }{
		{"off", "127.0.0.1:0", "console", "on"},
		{"", "off", "console", "on"},
		{"", "127.0.0.1:0", "console", "off"},
		{"", "127.0.0.1:0", "console.messages", "off"},
	} {
		config := open()
		config.Static[c.key] = c.value
		d := apptest.StartWeb(t, config, web.Config{Address: c.http, Postgres: c.postgres, PostgresArgs: []string{childArgument}})
		if url := d.Web.PostgresURL(); url != "" {
			t.Errorf("%+v: the port is at %s", c, url)
		}
	}
}

func TestPortWithoutALoginAnswersOnlyItsMachine(t *testing.T) {
	t.Parallel()
	local, remote := &net.TCPAddr{IP: net.IPv6loopback}, &net.TCPAddr{IP: net.ParseIP("192.0.2.1")}
	for _, c := range []struct {
		from, to         net.Addr
		isClosed, admits bool
	}{{local, local, true, true}, {remote, remote, true, false}, {local, remote, true, false}, {remote, remote, false, true}} {
		if err := pgport.LogIn(c.isClosed, c.from, c.to); (err == nil) != c.admits {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
