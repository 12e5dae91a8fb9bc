package connecttest

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
	"github.com/gregorhq/gregor/test/harness/relay"
)

// The account of a managed database. It is no superuser, and must use TLS.
const ManagedUser, ManagedPassword = "app", "app-secret"

const managedRoundTrip = 5 * time.Millisecond

// Limits are what a managed database imposes on ManagedUser.
type Limits struct {
	Statement time.Duration // the default is 2 s
	Idle      time.Duration // in and between transactions; the default is 2 s, and MySQL takes whole seconds
	PoolSize  int           // PgBouncer's sessions for each database; the default is 4
	PoolMode  string        // PgBouncer's pool_mode; the default is transaction
}

func (l Limits) withDefaults() Limits {
	return Limits{cmp.Or(l.Statement, 2*time.Second), cmp.Or(l.Idle, 2*time.Second), cmp.Or(l.PoolSize, 4),
		cmp.Or(l.PoolMode, "transaction")}
}

// Managed is a database as a cloud service offers it: 5 ms away, with a private authority, timeouts, and no superuser.
// The server's own port and methods remain those of a superuser without limits.
type Managed struct {
	Direct    *relay.Relay // leads to the server
	Pooled    *relay.Relay // leads to PgBouncer in transaction mode; for MySQL and MariaDB, it is Direct
	Authority string       // the file with the authority's certificate

	url     string            // the format of a JDBC URL, for an address, a database and the authority
	capture map[string]string // the TLS options of change data capture
	run     func(sql string)
}

// JDBC returns the connection options of the JDBC connectors. The URL ends in a parameter.
func (m *Managed) JDBC(database string) map[string]string {
	return map[string]string{
		"connection.url":  fmt.Sprintf(m.url, m.Pooled.Address, database, m.Authority),
		"connection.user": ManagedUser, "connection.password": ManagedPassword,
	}
}

// Capture returns the connection options of change data capture, without the name of a database.
func (m *Managed) Capture() map[string]string {
	options := map[string]string{
		"database.hostname": "127.0.0.1", "database.port": strconv.Itoa(m.Direct.Port),
		"database.user": ManagedUser, "database.password": ManagedPassword,
	}
	maps.Copy(options, m.capture)
	return options
}

// Run is like the server's Run, but ManagedUser owns what it creates.
func (m *Managed) Run(sql string) { m.run(sql) }

// FailOver ends the connectors' sessions without closing their connections. New connections work.
func (m *Managed) FailOver() {
	m.Direct.FailOver()
	m.Pooled.FailOver()
}

// Manage makes the server a managed one. ManagedUser owns the database "postgres", and may replicate.
func (p *Postgres) Manage(limits Limits) *Managed {
	p.t.Helper()
	limits = limits.withDefaults()
	authority, pair := p.issueCertificate()
	p.writeFile("data/pg_hba.conf", fmt.Sprintf(postgresAccess, ManagedUser))
	limit := func(name string, d time.Duration) string {
		return fmt.Sprintf("ALTER ROLE %s SET %s = %d", ManagedUser, name, d.Milliseconds())
	}
	p.Script("postgres",
		fmt.Sprintf("CREATE ROLE %s LOGIN REPLICATION CREATEDB CREATEROLE PASSWORD '%s'", ManagedUser, ManagedPassword),
		"ALTER DATABASE postgres OWNER TO "+ManagedUser,
		limit("statement_timeout", limits.Statement),
		limit("idle_in_transaction_session_timeout", limits.Idle),
		limit("idle_session_timeout", limits.Idle),
		"ALTER SYSTEM SET ssl_cert_file = '"+pair+"'",
		"ALTER SYSTEM SET ssl_key_file = '"+pair+"'",
		"ALTER SYSTEM SET ssl = on",
		"SELECT pg_reload_conf()")
	Eventually(p.t, func() bool {
		rows, _ := p.Query("SHOW ssl")
		return slices.Contains(rows, "on")
	}, "PostgreSQL did not turn on TLS")
	return &Managed{
		Direct: p.startRelay(), Pooled: p.startPool(limits, pair).startRelay(), Authority: authority,
		url:     "jdbc:postgresql://%s/%s?sslmode=verify-full&sslrootcert=%s",
		capture: map[string]string{"database.sslmode": "verify-full", "database.sslrootcert": authority},
		run:     func(sql string) { p.Script("postgres", "SET ROLE "+ManagedUser, sql) },
	}
}

const postgresAccess = `hostssl all %[1]s 127.0.0.1/32 scram-sha-256
host all %[1]s 127.0.0.1/32 reject
host all,replication all 127.0.0.1/32 trust
`

// poolSettings hands out the sessions in turn, so that even a lone client cannot count on keeping one.
const poolSettings = `[databases]
* = host=127.0.0.1 port=%[1]d
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %[2]d
unix_socket_dir =
pool_mode = %[6]s
default_pool_size = %[3]d
max_client_conn = 500
server_round_robin = 1
auth_type = scram-sha-256
auth_file = %[4]s
client_tls_sslmode = require
client_tls_cert_file = %[5]s
client_tls_key_file = %[5]s
server_tls_sslmode = require
`

// startPool starts PgBouncer.
func (p *Postgres) startPool(limits Limits, pair string) *server {
	p.t.Helper()
	const program = "/usr/sbin/pgbouncer"
	if _, err := exec.LookPath(program); err != nil {
		p.t.Fatal("PgBouncer is not installed; use make integration")
	}
	pool := newServer(p.t, p.user)
	users := pool.writeFile("users", fmt.Sprintf("%q %q\n", ManagedUser, ManagedPassword))
	settings := pool.writeFile("pgbouncer.ini", fmt.Sprintf(poolSettings, p.Port, pool.Port, limits.PoolSize, users, pair, limits.PoolMode))
	pool.run(func() *exec.Cmd { return pool.command(program, settings) }, func() bool {
		conn, err := net.Dial("tcp", pool.address())
		return err == nil && conn.Close() == nil
	})
	p.t.Cleanup(pool.Kill)
	return &pool
}

// mysqlPrivileges lacks SUPER and RELOAD, so that there is no global read lock.
const mysqlPrivileges = "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, ALTER, INDEX, REFERENCES, TRIGGER, CREATE VIEW, SHOW VIEW, " +
	"EXECUTE, CREATE TEMPORARY TABLES, LOCK TABLES, SHOW DATABASES, REPLICATION SLAVE, REPLICATION CLIENT"

// Manage makes the server a managed one. It restarts the server, which undoes SET GLOBAL.
func (m *MariaDB) Manage(limits Limits) *Managed {
	m.t.Helper()
	limits = limits.withDefaults()
	authority, pair := m.issueCertificate()
	url := "jdbc:mysql://%s/%s?sslMode=VERIFY_IDENTITY&sslrootcert=%s"
	statementLimit := fmt.Sprintf("max_execution_time = %d", limits.Statement.Milliseconds())
	if m.client == "mariadb" {
		url = "jdbc:mariadb://%s/%s?sslMode=verify-full&serverSslCert=%s"
		statementLimit = fmt.Sprintf("max_statement_time = %g", limits.Statement.Seconds())
	}
	m.Run("DROP USER IF EXISTS ''@localhost") // it would match first
	m.Run(fmt.Sprintf("CREATE USER %s IDENTIFIED BY '%s' REQUIRE SSL", ManagedUser, ManagedPassword))
	m.Run("GRANT " + mysqlPrivileges + " ON *.* TO " + ManagedUser)
	// Superusers skip init-connect.
	timeouts := fmt.Sprintf("--init-connect=SET %s, wait_timeout = %.0f", statementLimit, limits.Idle.Seconds())
	m.Restart("--ssl-cert="+pair, "--ssl-key="+pair, "--ssl-ca="+authority, timeouts)
	direct := m.startRelay()
	return &Managed{
		Direct: direct, Pooled: direct, Authority: authority, url: url, run: m.Run,
		capture: map[string]string{"database.ssl.mode": "verify_identity", "database.ssl.truststore": authority},
	}
}

func (s *server) address() string { return "127.0.0.1:" + strconv.Itoa(s.Port) }

func (s *server) startRelay() *relay.Relay {
	r := relay.Start(s.t, s.address())
	r.SetRoundTrip(managedRoundTrip)
	return r
}

// issueCertificate returns the files of a new authority's certificate, and of the server's certificate with its key.
func (s *server) issueCertificate() (authority, pair string) {
	issuer := pkitest.NewAuthority(s.t)
	public := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate.Raw})
	issued := issuer.Issue(s.t, pkitest.CertificateFor("database", issuer.Certificate.NotAfter))
	return s.writeFile("authority.pem", string(public)), s.writeFile("pair.pem", issued)
}

// writeFile writes a file that only the server's user can read, and returns its path.
func (s *server) writeFile(name, text string) string {
	s.t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.own(path)
	return path
}
