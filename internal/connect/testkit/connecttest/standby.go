package connecttest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// StartNewPostgres is like StartPostgres, for version 17 or later.
func StartNewPostgres(t testing.TB) *Postgres {
	t.Helper()
	installed := os.Getenv("GREGOR_NEW_POSTGRES")
	if installed == "" {
		t.Fatal("a recent PostgreSQL is not installed; use make integration")
	}
	// The server's user may have no access to the directory that the repository is in.
	s := newServer(t, "postgres")
	if out, err := exec.Command("cp", "-a", filepath.Dir(installed), s.dir+"/installed").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return startPostgres(t, s.dir+"/installed/bin")
}

// StartStandby starts a standby that streams through a new replication slot.
func (p *Postgres) StartStandby(slot string) *Postgres {
	p.t.Helper()
	standby := &Postgres{newServer(p.t, "postgres"), p.bin}
	primary := fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres", p.Port)
	backup := p.Command("pg_basebackup", "-d", primary, "-D", standby.dir+"/data", "-R", "-C", "-S", slot, "--checkpoint=fast", "--no-sync")
	if out, err := backup.CombinedOutput(); err != nil {
		p.t.Fatalf("%v\n%s", err, out)
	}
	standby.Start()
	p.t.Cleanup(func() { standby.Kill() })
	return standby
}
