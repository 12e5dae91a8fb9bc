package pgport_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/pgport"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

const childArgument = "run-sessions"

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == childArgument {
		fmt.Fprintln(os.Stderr, pgport.ServeChild())
		return
	}
	m.Run()
}

// node has a browser that may do anything, and a Kafka client like it.
type node struct {
	*testing.T
	admin *apptest.Browser
	kafka *kgo.Client
	login []kgo.Opt
}

func open() host.Config {
	return host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
}

// start takes settings such as "a=1". A secure node has the users ann and bob, whose password is "a²b".
func start(t *testing.T, c host.Config, settings ...string) *node {
	for _, s := range append(settings, "connection.failed.authentication.delay.ms=0", "group.initial.rebalance.delay.ms=0") {
		key, text, _ := strings.Cut(s, "=")
		c.Static[key] = text
	}
	d := apptest.StartWeb(t, c, web.Config{PostgresArgs: []string{childArgument}, Connectors: []*connect.Plugin{connector.Plugin("4.4.0", 1<<30)}})
	n := &node{T: t, admin: &apptest.Browser{T: t, Daemon: d, Client: new(http.Client)}}
	if c.Secure {
		n.admin.Client, n.login = apptest.WebClient(t, d), apptest.AsAdmin(t, d)
		n.admin = n.admin.LogIn(host.AdminUser, apptest.AdminLogin(t, d).SASL.Password)
		n.change("POST /v1/users", `{"name":"ann","password":"a²b"}`)
		n.change("POST /v1/users", `{"name":"bob","password":"a²b"}`)
	}
	n.kafka = n.admin.Kafka(append(n.login, kgo.ProducerLinger(0))...)
	return n
}

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) change(request, body string) {
	n.Helper()
	n.admin.Want(request, body, "200")
}

func (n *node) allow(user, rights string) {
	n.change("POST /v1/access/allow", fmt.Sprintf(`{"principal":"User:%s","rights":[%q]}`, user, rights))
}

func (n *node) topic(name string, values ...string) {
	n.change("POST /v1/topics", `{"name":"`+name+`","partitions":1}`)
	n.produce(name, values...)
}

func (n *node) produce(topic string, values ...string) {
	var records []*kgo.Record
	for _, text := range values {
		records = append(records, &kgo.Record{Topic: topic, Value: []byte(text)})
	}
	n.must(n.kafka.ProduceSync(n.Context(), records...).FirstErr())
}

// dial checks a secure node's certificate, unless the options say otherwise.
func (n *node) dial(user, password, options string) (*pgx.Conn, error) {
	d, tls := n.admin.Daemon, "sslmode=prefer"
	if d.Keys.Secrets != nil {
		tls = "sslmode=verify-full&sslrootcert=" + filepath.Join(d.Keys.Secrets.Dir, pki.AuthorityFile)
	}
	c, err := pgx.ParseConfig(d.Web.PostgresURL() + "?" + cmp.Or(options, tls))
	n.must(err)
	c.User, c.Password = user, password
	conn, err := pgx.ConnectConfig(n.Context(), c)
	if err == nil {
		n.Cleanup(func() { _ = conn.Close(context.Background()) })
	}
	return conn, err
}

func (n *node) connect(user string) *pgx.Conn {
	n.Helper()
	conn, err := n.dial(user, "a²b", "")
	n.must(err)
	return conn
}

func codeOf(err error) string {
	if refusal, isRefusal := errors.AsType[*pgconn.PgError](err); isRefusal {
		return refusal.Code
	}
	return fmt.Sprint(err)
}

// ask returns the rows of all statements, or the code and the text of an error.
func (n *node) ask(conn *pgx.Conn, text string) (answer string) {
	results, err := conn.PgConn().Exec(n.Context(), text).ReadAll()
	if err != nil {
		return codeOf(err) + " " + err.Error()
	}
	for _, r := range results {
		for _, row := range r.Rows {
			answer += fmt.Sprintf("%s", row)
		}
	}
	return answer
}

// want takes all rows, or the code of an error.
func (n *node) want(conn *pgx.Conn, text, answer string) {
	n.Helper()
	if got := n.ask(conn, text); got != answer && !strings.HasPrefix(got, answer+" ") {
		n.Errorf("%s:\n got %s\nwant %s", text, got, answer)
	}
}

func (n *node) until(conn *pgx.Conn, text, part string) {
	n.Helper()
	harness.Eventually(n, text+" gives "+part, func() bool { return strings.Contains(n.ask(conn, text), part) })
}
