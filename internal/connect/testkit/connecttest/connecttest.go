// Package connecttest starts nodes and databases for connector tests.
package connecttest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/test/harness"
)

// Eventually is like harness.Eventually, but takes the message of the failure. Its pauses do not grow, because many
// conditions also drive a connector.
func Eventually(t testing.TB, done func() bool, problem string) {
	t.Helper()
	if harness.AwaitEvery(context.Background(), 50*time.Millisecond, harness.Patience, harness.Until("done", done)) != nil {
		t.Fatal(problem)
	}
}

// Create creates or updates a connector.
func Create(t testing.TB, url, name string, config map[string]string) {
	t.Helper()
	if err := Call("PUT", url+"/connectors/"+name+"/config", config); err != nil {
		t.Fatal(err)
	}
}

// Call is workertest.Call for requests whose response does not matter.
func Call(method, url string, body any) error { return workertest.Call(method, url, body, nil) }

// server is a process with its own data directory.
type server struct {
	t       testing.TB
	user    string // the user that the process runs as, because databases refuse to run as root
	dir     string
	Port    int
	process *harness.Process
}

// newServer finds a free port, and creates a directory.
func newServer(t testing.TB, owner string) server {
	t.Helper()
	dir, err := os.MkdirTemp("", "gregor-"+owner)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	s := server{t: t, user: owner, dir: dir}
	s.own(dir)
	s.Port = harness.Port()
	return s
}

// own gives a file to the server's user.
func (s *server) own(path string) {
	if own, err := user.Lookup(s.user); err == nil && os.Getuid() == 0 {
		uid, _ := strconv.Atoi(own.Uid)
		if err := os.Chown(path, uid, -1); err != nil {
			s.t.Fatal(err)
		}
	}
}

// launch starts the server's process. It does not use harness.Launch, because a server that a test has restarted must
// still outlive the connectors that use it.
func (s *server) launch(command *exec.Cmd) {
	s.t.Helper()
	process, err := harness.Start(command, filepath.Join(s.dir, "output"))
	if err != nil {
		s.t.Fatal(err)
	}
	s.process = process
}

// run starts the server's process, and waits until it is ready. If the process exits instead, as it may while the
// system still cleans up after a killed one, run starts it again.
func (s *server) run(command func() *exec.Cmd, ready func() bool) {
	s.t.Helper()
	s.launch(command())
	harness.Retry(s.t, func() error {
		if !s.process.Running() {
			s.t.Logf("starting the server again after: %v\n%s", s.process.Err(), s.process.Tail(500))
			s.launch(command())
		}
		if !ready() {
			return fmt.Errorf("the database did not start:\n%s", s.process.Tail(4000))
		}
		return nil
	})
}

func (s *server) command(path string, args ...string) *exec.Cmd {
	c := exec.Command(path, args...)
	c.Dir = "/"
	if own, err := user.Lookup(s.user); err == nil && os.Getuid() == 0 {
		uid, _ := strconv.Atoi(own.Uid)
		gid, _ := strconv.Atoi(own.Gid)
		c.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	return c
}

// Kill kills the server and its child processes, simulating a crash. PostgreSQL won't restart while a child is still
// running.
func (s *server) Kill() {
	if !s.process.Running() {
		return
	}
	pid := s.process.PID()
	_ = s.process.Signal(syscall.SIGSTOP) // so that it starts no more children
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for _, field := range strings.Fields(string(children)) {
		child, _ := strconv.Atoi(field)
		_ = syscall.Kill(child, syscall.SIGKILL)
	}
	s.process.Kill()
	for _, child := range strings.Fields(string(children)) {
		Eventually(s.t, func() bool {
			_, err := os.Stat("/proc/" + child + "/exe") // a process that has exited has no executable
			return err != nil
		}, "a child process did not exit")
	}
}

// Postgres is a PostgreSQL server.
type Postgres struct {
	server
	bin string
}

// StartPostgres creates a database, and starts its server.
func StartPostgres(t testing.TB) *Postgres {
	t.Helper()
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if len(found) == 0 {
		t.Fatal("PostgreSQL is not installed; use make integration")
	}
	return startPostgres(t, found[len(found)-1])
}

func startPostgres(t testing.TB, bin string) *Postgres {
	t.Helper()
	p := &Postgres{newServer(t, "postgres"), bin}
	if out, err := p.Command("initdb", "-D", p.dir+"/data", "-U", "postgres", "--auth=trust", "--no-sync").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	p.Start()
	t.Cleanup(func() { p.Kill() })
	return p
}

// Command returns a command that runs one of PostgreSQL's programs, such as initdb.
func (p *Postgres) Command(name string, args ...string) *exec.Cmd {
	return p.command(filepath.Join(p.bin, name), args...)
}

// Psql runs a single psql command, such as \copy, with the given standard input.
func (p *Postgres) Psql(input io.Reader, command string) {
	p.t.Helper()
	c := p.Command("psql", "-h", "127.0.0.1", "-p", strconv.Itoa(p.Port), "-U", "postgres", "-c", command)
	c.Stdin = input
	if out, err := c.CombinedOutput(); err != nil {
		p.t.Fatalf("%s: %v\n%s", command, err, out)
	}
}

// Start starts the server. Tests can call it after Kill.
func (p *Postgres) Start() {
	p.t.Helper()
	p.run(func() *exec.Cmd {
		return p.Command("postgres", "-D", p.dir+"/data", "-p", strconv.Itoa(p.Port), "-c", "listen_addresses=127.0.0.1", "-c", "unix_socket_directories=", "-c", "wal_level=logical")
	}, func() bool {
		_, err := p.Query("SELECT 1")
		return err == nil
	})
}

// Query sends one or more statements in a single query, and returns the rows of the last one. Columns are separated by
// "|".
func (p *Postgres) Query(sql string) ([]string, error) {
	conn, err := pgconn.Connect(context.Background(), fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable&connect_timeout=5", p.Port))
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.Background())
	results, err := conn.Exec(context.Background(), sql).ReadAll()
	if err != nil || len(results) == 0 {
		return nil, err
	}
	var rows []string
	for _, row := range results[len(results)-1].Rows {
		rows = append(rows, string(bytes.Join(row, []byte("|"))))
	}
	return rows, nil
}

// Run runs statements, each one in its own transaction. A semicolon at the end of a line separates them.
func (p *Postgres) Run(sql string) {
	p.t.Helper()
	for _, statement := range strings.Split(sql, ";\n") {
		if _, err := p.Query(statement); err != nil {
			p.t.Fatalf("%s: %v", statement, err)
		}
	}
}

// MariaDB is a MariaDB or MySQL server.
type MariaDB struct {
	server
	program, client string
	options         []string
}

// StartMariaDB starts a server with a binary log, a "test" database, and a "root" user with no password.
func StartMariaDB(t testing.TB) *MariaDB {
	t.Helper()
	if _, err := exec.LookPath("mariadb-install-db"); err != nil {
		t.Fatal("MariaDB is not installed; use make integration")
	}
	m := &MariaDB{server: newServer(t, "mysql"), program: "/usr/sbin/mariadbd", client: "mariadb"}
	m.start("/usr/bin/mariadb-install-db", "--auth-root-authentication-method=normal")
	return m
}

// StartMySQL is like StartMariaDB, but starts MySQL.
func StartMySQL(t testing.TB) *MariaDB {
	t.Helper()
	return startMySQL(t, os.Getenv("GREGOR_MYSQL"))
}

// StartNewMySQL is StartMySQL for version 9.6, which logs the rows that foreign keys change.
func StartNewMySQL(t testing.TB, options ...string) *MariaDB {
	t.Helper()
	return startMySQL(t, os.Getenv("GREGOR_NEW_MYSQL"), options...)
}

func startMySQL(t testing.TB, bin string, options ...string) *MariaDB {
	t.Helper()
	if bin == "" {
		t.Fatal("MySQL is not installed; use make integration")
	}
	m := &MariaDB{server: newServer(t, "mysql"), program: bin + "/mysqld", client: bin + "/mysql", options: []string{"--mysqlx=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency=ON"}}
	m.options = append(m.options, options...)
	m.start(m.program, "--initialize-insecure")
	return m
}

// start initializes the server's data directory and starts the server.
func (m *MariaDB) start(program, option string) {
	m.t.Helper()
	if out, err := m.command(program, "--no-defaults", "--datadir="+m.dir+"/data", "--tmpdir="+m.dir, option).CombinedOutput(); err != nil {
		m.t.Fatalf("%v\n%s", err, out)
	}
	m.Start()
	m.t.Cleanup(func() { m.Kill() })
}

// Start starts the server. Tests can call it after Kill.
func (m *MariaDB) Start() {
	m.t.Helper()
	m.run(func() *exec.Cmd {
		_ = os.Remove(m.dir + "/socket.lock") // MySQL refuses to start if any process has the id in this file
		return m.command(m.program, append([]string{"--no-defaults", "--datadir=" + m.dir + "/data", "--tmpdir=" + m.dir, "--bind-address=127.0.0.1", "--port=" + strconv.Itoa(m.Port),
			"--socket=" + m.dir + "/socket", "--server-id=7", "--log-bin=log", "--binlog-format=ROW", "--binlog-row-metadata=FULL"}, m.options...)...)
	}, func() bool {
		_, err := m.Query("CREATE DATABASE IF NOT EXISTS test")
		return err == nil
	})
}

// Query runs statements, and returns the rows of their results. Columns are separated by "|".
func (m *MariaDB) Query(sql string) ([]string, error) {
	c := exec.Command(m.client, "--no-defaults", "--default-character-set=utf8mb4", "--socket="+m.dir+"/socket", "--user=root", "--batch", "--raw", "--skip-column-names", "-e", sql)
	if !strings.HasPrefix(sql, "CREATE DATABASE") {
		c.Args = append(c.Args, "test")
	}
	out, err := c.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out)
	}
	text := strings.ReplaceAll(strings.TrimSuffix(string(out), "\n"), "\t", "|")
	if text == "" {
		return nil, nil
	}
	return strings.Split(text, "\n"), nil
}

// Run runs statements.
func (m *MariaDB) Run(sql string) {
	m.t.Helper()
	if _, err := m.Query(sql); err != nil {
		m.t.Fatalf("%s: %v", sql, err)
	}
}

// StartS3 starts SeaweedFS, which is an S3-compatible store, and returns its port. The store accepts the given access
// key and secret, and has no buckets yet.
func StartS3(t testing.TB, key, secret string) (port int) {
	t.Helper()
	if _, err := exec.LookPath("weed"); err != nil {
		t.Fatal("SeaweedFS is not installed; use make integration")
	}
	s := newServer(t, "s3")
	users := fmt.Sprintf(`{"identities": [{"name": "test", "credentials": [{"accessKey": %q, "secretKey": %q}], "actions": ["Admin"]}]}`, key, secret)
	if err := os.WriteFile(s.dir+"/users.json", []byte(users), 0o600); err != nil {
		t.Fatal(err)
	}
	args := []string{"server", "-ip=127.0.0.1", "-dir=" + s.dir, "-s3", "-s3.config=" + s.dir + "/users.json", fmt.Sprintf("-s3.port=%d", s.Port), "-s3.port.iceberg=0",
		"-master.telemetry=false", "-master.volumeSizeLimitMB=64", "-volume.max=0"}
	for _, name := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port", "filer.port.grpc", "s3.port.grpc"} {
		args = append(args, fmt.Sprintf("-%s=%d", name, harness.Port()))
	}
	weed := s.command("weed", args...)
	weed.Dir = s.dir
	s.launch(weed)
	t.Cleanup(s.Kill)
	return s.Port
}
