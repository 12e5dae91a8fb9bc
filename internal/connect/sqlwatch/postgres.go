package sqlwatch

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/stdlib"
)

// ConnectPostgres opens a connection that keeps its backend, so it must not lead through a pool of transactions.
func (w *Watch) ConnectPostgres(ctx context.Context, config *pgconn.Config) (*pgconn.PgConn, error) {
	login := &postgresLogin{watch: w, config: config}
	conn, err := pgconn.ConnectConfig(ctx, login.watchedConfig())
	if err != nil {
		return nil, login.explain(err)
	}
	if err := login.finish(ctx, conn); err != nil {
		_ = conn.Close(ctx)
		return nil, err
	}
	return conn, nil
}

// Postgres is like stdlib.GetConnector. The connections may lead through a pool; see LocalName.
func (w *Watch) Postgres(config *pgx.ConnConfig, options ...stdlib.OptionOpenDB) driver.Connector {
	return &postgresConnector{w, config, options}
}

const localNameKey = "sqlwatch.name"

// LocalName returns "" unless a connection leads through a pool. There, each transaction can have another backend, and
// must first make the result its local application_name. A name for the whole session could stay on a backend that serves
// another client by now.
func LocalName(conn *pgconn.PgConn) string {
	name, _ := conn.CustomData()[localNameKey].(string)
	return name
}

type postgresConnector struct {
	watch   *Watch
	config  *pgx.ConnConfig
	options []stdlib.OptionOpenDB
}

func (*postgresConnector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

func (c *postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	login := &postgresLogin{watch: c.watch, config: &c.config.Config, mayBePooled: true}
	config := *c.config
	config.Config = *login.watchedConfig()
	conn, err := stdlib.GetConnector(config, c.options...).Connect(ctx)
	if err != nil {
		return nil, login.explain(err)
	}
	if err := login.finish(ctx, conn.(*stdlib.Conn).Conn().PgConn()); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// postgresLogin opens one connection. The driver may try several addresses for it.
type postgresLogin struct {
	watch       *Watch
	config      *pgconn.Config
	mayBePooled bool
	socket      *socket // of the last attempt
}

func (l *postgresLogin) watchedConfig() *pgconn.Config {
	config := l.config.Copy()
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := l.config.DialFunc(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return l.watch.newSocket(conn, l.peer(address)), nil
	}
	config.BuildFrontend = func(r io.Reader, w io.Writer) *pgproto3.Frontend {
		below := w
		if encrypted, ok := w.(*tls.Conn); ok {
			below = encrypted.NetConn()
		}
		l.socket = below.(*socket)
		return l.config.BuildFrontend(awaited{r, l.socket}, w)
	}
	return config
}

// peer names the server as the user does, or by the dialed address if the user has named several.
func (l *postgresLogin) peer(dialed string) string {
	for _, other := range l.config.Fallbacks {
		if other.Host != l.config.Host || other.Port != l.config.Port {
			return "PostgreSQL at " + dialed
		}
	}
	return "PostgreSQL at " + net.JoinHostPort(l.config.Host, strconv.Itoa(int(l.config.Port)))
}

// backendStart is when a session began, in a form that depends on no setting.
const backendStart = "(extract(epoch FROM backend_start) * 1000000)::bigint"

// serverStart identifies a server. A standby has its primary's system identifier, and servers in containers can have one address.
const serverStart = "(extract(epoch FROM pg_catalog.pg_postmaster_start_time()) * 1000000)::bigint"

// finish identifies the new session, and ends the old ones.
func (l *postgresLogin) finish(ctx context.Context, conn *pgconn.PgConn) error {
	l.socket.readsAhead.Store(true) // only now, because the TLS handshake reads the socket itself
	own := postgresInspector{conn}
	row, err := own.first(ctx, "SELECT pid, "+backendStart+", "+serverStart+
		" FROM pg_catalog.pg_stat_activity WHERE pid = pg_backend_pid()")
	if err != nil && !isRefusal(err) {
		return fmt.Errorf("%s has accepted the login, but answered no query; if it is a pool, it may be full: %w", l.socket.peer, err)
	}
	s := &session{account: l.config.User + " of " + l.socket.peer, visit: l.visit}
	if row != nil {
		s.server = string(row[2])
	}
	switch {
	case row == nil || row[1] == nil: // the server hides its sessions
	case l.mayBePooled && string(row[0]) != fmt.Sprint(conn.PID()): // a pool invents the number that it tells a client
		name := "gregor-connect " + rand.Text()
		conn.CustomData()[localNameKey] = name
		s.isPooled = true
		s.condition = "application_name = '" + name + "'"
	default:
		s.condition = fmt.Sprintf("pid = %s AND %s = %s", row[0], backendStart, row[1])
	}
	if err := orphans.end(ctx, s, own); err != nil {
		return err
	}
	l.watch.identify(l.socket, s)
	return nil
}

func (l *postgresLogin) visit(ctx context.Context) (inspector, error) {
	config := l.config.Copy()
	delete(config.RuntimeParams, "replication")
	config.ValidateConnect, config.AfterConnect = nil, nil
	config.LookupFunc = func(_ context.Context, name string) ([]string, error) { return []string{name}, nil }
	config.DialFunc = redial(l.socket.RemoteAddr())
	conn, err := pgconn.ConnectConfig(ctx, config)
	return postgresInspector{conn}, err
}

type postgresInspector struct{ conn *pgconn.PgConn }

// first returns a query's first row, or nil.
func (p postgresInspector) first(ctx context.Context, query string) ([][]byte, error) {
	results, err := p.conn.Exec(ctx, query).ReadAll()
	if err != nil || len(results) == 0 || len(results[0].Rows) == 0 {
		return nil, err
	}
	return results[0].Rows[0], nil
}

// postgresWorks has two cases of work that looks like a wait for the client. A new slot on a standby waits for the primary's
// log as an idle stream does, and the coordinator of Citus waits for its workers in ClientRead.
const postgresWorks = `coalesce(wait_event_type, '') NOT IN ('Client', 'Activity')
	OR state = 'active' AND query LIKE 'CREATE_REPLICATION_SLOT%'
	OR state = 'active' AND wait_event = 'ClientRead' AND EXISTS (SELECT 1 FROM pg_catalog.pg_extension WHERE extname = 'citus')`

func (p postgresInspector) look(ctx context.Context, condition string) (string, finding, error) {
	row, err := p.first(ctx, "SELECT "+serverStart+", "+findingSQL(postgresWorks)+" FROM pg_catalog.pg_stat_activity WHERE "+condition)
	if row == nil {
		return "", unknown, err
	}
	return string(row[0]), finding(row[1]), nil
}

func (p postgresInspector) end(ctx context.Context, condition string) error {
	_, err := p.first(ctx, "SELECT pg_terminate_backend(pid) FROM pg_catalog.pg_stat_activity WHERE "+condition)
	return err
}

func (p postgresInspector) close(ctx context.Context) { _ = p.conn.Close(ctx) }

func isPostgresError(err error) bool {
	_, is := errors.AsType[*pgconn.PgError](err)
	return is
}
