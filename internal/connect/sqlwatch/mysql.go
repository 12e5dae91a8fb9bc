package sqlwatch

import (
	"context"
	"crypto/rand"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/go-sql-driver/mysql"
)

// MySQL is like mysql.NewConnector.
func (w *Watch) MySQL(config *mysql.Config) driver.Connector { return &mysqlConnector{w, config} }

// DialBinlog opens a connection for a binary log. The caller must ask for heartbeats, because silence alone ends it.
// Its session holds nothing that the next one needs.
func (w *Watch) DialBinlog(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: patience}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	s := w.newSocket(conn, "MySQL at "+address)
	w.identify(s, &session{})
	return s, nil
}

type mysqlConnector struct {
	watch  *Watch
	config *mysql.Config
}

func (*mysqlConnector) Driver() driver.Driver { return mysql.MySQLDriver{} }

func (c *mysqlConnector) Connect(ctx context.Context) (driver.Conn, error) {
	peer := "MySQL at " + c.config.Addr
	dial := c.config.DialFunc
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	var watched *socket
	own, err := c.login(ctx, func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		watched = c.watch.newSocket(conn, peer)
		return watched, nil
	})
	if err == nil {
		if err = c.finish(ctx, own, watched); err != nil {
			own.close(ctx)
		}
	}
	switch {
	case err == nil:
		return own.conn, nil
	case isRefusal(err):
		return nil, err
	case watched != nil:
		err = watched.failure("log in", err)
	}
	return nil, fmt.Errorf("connect to %s: %w", peer, err)
}

func (c *mysqlConnector) login(ctx context.Context, dial dialFunc) (mysqlInspector, error) {
	config := c.config.Clone()
	config.DialFunc = dial
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return mysqlInspector{}, err
	}
	conn, err := connector.Connect(ctx)
	return mysqlInspector{conn}, err
}

// finish identifies the new session, and ends the old ones.
func (c *mysqlConnector) finish(ctx context.Context, own mysqlInspector, watched *socket) (err error) {
	s := &session{account: c.config.User + " of " + watched.peer}
	s.visit = func(ctx context.Context) (inspector, error) { return c.login(ctx, redial(watched.RemoteAddr())) }
	if s.condition, err = own.mark(ctx); err != nil && !isRefusal(err) {
		return err
	}
	if s.server, err = own.first(ctx, "SELECT "+mysqlServer); err != nil && !isRefusal(err) {
		return err
	}
	if err := orphans.end(ctx, s, own); err != nil {
		return err
	}
	c.watch.identify(watched, s)
	return nil
}

type mysqlInspector struct{ conn driver.Conn }

// mark returns the condition for the connection's own session. It takes a lock with a random name, which also makes a proxy
// keep the backend. Galera can refuse such locks; there, the client's port and the server's name tell sessions apart.
func (m mysqlInspector) mark(ctx context.Context) (string, error) {
	name := "'gregor-connect " + rand.Text() + "'"
	if _, err := m.first(ctx, "SELECT GET_LOCK("+name+", 0)"); !isRefusal(err) {
		return "id = IS_USED_LOCK(" + name + ")", err
	}
	const identity = "HEX(CONCAT_WS(' ', id, host, @@hostname))"
	own, err := m.first(ctx, "SELECT "+identity+" FROM information_schema.processlist WHERE id = CONNECTION_ID()")
	if own == "" {
		return "", err
	}
	return identity + " = '" + own + "'", nil
}

// first returns the first value of a query with one column, or "".
func (m mysqlInspector) first(ctx context.Context, query string) (string, error) {
	rows, err := m.conn.(driver.QueryerContext).QueryContext(ctx, query+" LIMIT 1", nil) // overrides sql_select_limit
	if err != nil {
		return "", err
	}
	defer rows.Close()
	row := make([]driver.Value, 1)
	if err := rows.Next(row); errors.Is(err, io.EOF) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	if text, ok := row[0].([]byte); ok {
		return string(text), nil
	}
	return fmt.Sprint(row[0]), nil
}

const (
	// mysqlServer identifies a server. MariaDB has no UUID, and skips the comment. The nodes of Galera can have one server_id.
	mysqlServer = "HEX(CONCAT_WS(' ', @@hostname, @@port, @@server_id /*!50708 , @@server_uuid */))"
	mysqlWorks  = `command <> 'Sleep'
		AND COALESCE(state, '-') NOT IN ('Sending to client', 'Receiving from client', 'Writing to net', 'Reading from net')`
)

func (m mysqlInspector) look(ctx context.Context, condition string) (string, finding, error) {
	both := "CONCAT(" + mysqlServer + ", ' ', " + findingSQL(mysqlWorks) + ")"
	answer, err := m.first(ctx, "SELECT "+both+" FROM information_schema.processlist WHERE "+condition)
	server, found, isWhole := strings.Cut(answer, " ")
	if !isWhole {
		return "", unknown, err
	}
	return server, finding(found), nil
}

func (m mysqlInspector) end(ctx context.Context, condition string) error {
	id, err := m.first(ctx, "SELECT id FROM information_schema.processlist WHERE "+condition)
	if id != "" {
		_, err = m.conn.(driver.ExecerContext).ExecContext(ctx, "KILL "+id, nil)
	}
	return err
}

func (m mysqlInspector) close(context.Context) { _ = m.conn.Close() }

func isMySQLError(err error) bool {
	_, is := errors.AsType[*mysql.MySQLError](err)
	return is
}
