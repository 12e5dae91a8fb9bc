package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
)

func TestUserCommands(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	dir := t.TempDir()
	sh.start(gregortest.OnDisk(dir))
	created := sh.must("", "user", "create", "alice")
	password := regexp.MustCompile(`^user      alice\npassword  ([A-Z2-7]{26})\n$`).FindStringSubmatch(created)
	if password == nil {
		t.Fatalf("create: %q", created)
	}
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("correct horse\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := sh.must("", "user", "create", "bob", "--password-file", file); got != "user      bob\n" {
		t.Errorf("create from a file: %q", got)
	}
	if r := sh.run("", "user", "create", "alice"); r.status != 1 || !strings.Contains(r.stderr, "already exists") {
		t.Errorf("create an existing user: %+v", r)
	}
	if got := sh.must("", "user", "create", "alice", "--replace"); got == created {
		t.Error("--replace did not change the password")
	}
	if got := sh.must("", "user", "list", "ali"); !strings.HasSuffix(got, "\nalice  SCRAM-SHA-256,SCRAM-SHA-512\n") {
		t.Errorf("list: %q", got)
	}
	if r := sh.run("", "user", "delete", "alise"); r.status != 1 || !strings.Contains(r.stderr, `did you mean "alice"?`) {
		t.Errorf("delete an unknown user: %+v", r)
	}
	sh.must("", "user", "delete", "alice")
	if got := sh.must("", "user", "list", "-o", "json"); strings.Contains(got, "alice") || !strings.Contains(got, "bob") {
		t.Errorf("list: %s", got)
	}
	logs, err := filepath.Glob(filepath.Join(dir, "metadata", "wal-*"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("no metadata log: %v", err)
	}
	dump := sh.must("", append([]string{"dump"}, logs...)...)
	if !strings.Contains(dump, "user=bob") || !strings.Contains(dump, "stored_key=(hidden) server_key=(hidden)") {
		t.Errorf("dump:\n%s", dump)
	}
}

func TestUserPermissions(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), gregortest.With("super.users", "User:ANONYMOUS"))
	why := func(operation, resource, want string) {
		t.Helper()
		if got := sh.must("", "user", "why", "alice", operation, resource); !strings.HasPrefix(got, want) {
			t.Errorf("%s %s: got %q, want %s", operation, resource, got, want)
		}
	}
	why("read", "orders-eu", "denied; no rule")
	sh.must("", "user", "allow", "alice", "--consume", "orders*", "--produce", "audit", "--group", "billing")
	why("read", "orders-eu", "allowed; these")
	why("describe", "orders-eu", "allowed; these")
	why("write", "orders-eu", "denied; these")
	why("write", "audit", "allowed; these")
	why("read", "group:billing", "allowed; these")
	why("alter", "cluster", "denied; no rule")
	sh.must("", "user", "deny", "*", "--consume", "orders-secret")
	why("read", "orders-secret", "denied; these")
	if got := sh.must("", "user", "revoke", "alice", "--consume", "orders*"); got != "removed 1 rule for user alice\n" {
		t.Errorf("revoke: %q", got)
	}
	why("read", "orders-eu", "denied; no rule")
	sh.must("", "user", "allow", "alice", "--admin")
	why("alter", "cluster", "allowed; these")
	if got := sh.must("", "user", "revoke", "alice", "--all"); !strings.HasPrefix(got, "removed 7 rules for user alice\n") {
		t.Errorf("revoke all: %q", got)
	}
	why("write", "audit", "denied; no rule")
	for _, wrong := range [][]string{{"allow", "alice"}, {"revoke", "alice"}, {"revoke", "alice", "--all", "--admin"}, {"why", "alice", "fly", "orders"}, {"why", "alice", "read", "team:x"}} {
		if r := sh.run("", append([]string{"user"}, wrong...)...); r.status == 0 {
			t.Errorf("%q: %+v", wrong, r)
		}
	}
}

func TestUserPermissionsWithoutAuthorizer(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start()
	for _, args := range [][]string{{"allow", "alice", "--admin"}, {"revoke", "alice", "--all"}, {"why", "alice", "read", "orders"}} {
		if r := sh.run("", append([]string{"user"}, args...)...); r.status != 1 || !strings.Contains(r.stderr, "authorizer.class.name") {
			t.Errorf("%q: %+v", args, r)
		}
	}
}
