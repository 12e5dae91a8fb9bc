package connecttest

import (
	"os/exec"
	"strconv"
	"strings"
	"testing"
)

// Script runs statements on one connection to a database. Each one is a transaction of its own.
func (p *Postgres) Script(database string, statements ...string) {
	p.t.Helper()
	runScript(p.t, p.Command("psql", "-X", "-q", "-o", "/dev/null", "-v", "ON_ERROR_STOP=1", "--echo-errors", "-h", "127.0.0.1", "-p", strconv.Itoa(p.Port), "-U", "postgres", database),
		append([]string{"SET synchronous_commit = off"}, statements...))
}

// Script runs statements on one connection to a database. Unlike Run, it has no limit on their size.
func (m *MariaDB) Script(database string, statements ...string) {
	m.t.Helper()
	runScript(m.t, exec.Command(m.client, "--no-defaults", "--default-character-set=utf8mb4", "--socket="+m.dir+"/socket", "--user=root", "--batch", database), statements)
}

func runScript(t testing.TB, client *exec.Cmd, statements []string) {
	t.Helper()
	client.Stdin = strings.NewReader(strings.Join(statements, ";\n") + ";\n")
	if out, err := client.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
