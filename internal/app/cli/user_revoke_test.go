package cli

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// secureShell is the admin's shell for a secure node.
type secureShell struct {
	*shell
	login kit.Connection
}

func newSecureShell(t *testing.T) secureShell {
	c := apptest.Secure(t, "")
	c.Static["connection.failed.authentication.delay.ms"] = "0"
	d := apptest.Start(t, c)
	sh := secureShell{newShell(t), apptest.AdminLogin(t, d)}
	sh.set("GREGOR_CLIENT", d.AdminSettings())
	return sh
}

// createUser creates a user, and returns the user's shell.
func (sh secureShell) createUser(name string) secureShell {
	sh.t.Helper()
	dir := filepath.Join(sh.t.TempDir(), "settings")
	sh.must("", "user", "create", name, "--dir", dir)
	file := filepath.Join(dir, "java.properties")
	text, err := os.ReadFile(file)
	if err != nil {
		sh.t.Fatal(err)
	}
	user := secureShell{shell: newShell(sh.t)}
	if user.login, err = kit.ParseClientProperties(string(text)); err != nil {
		sh.t.Fatal(err)
	}
	user.set("GREGOR_CLIENT", file)
	return user
}

func (sh secureShell) options() []kgo.Opt {
	sh.t.Helper()
	options, err := sh.login.Options()
	if err != nil {
		sh.t.Fatal(err)
	}
	return options
}

func (sh secureShell) kafka() *kadm.Client {
	sh.t.Helper()
	client, err := kadm.NewOptClient(sh.options()...)
	if err != nil {
		sh.t.Fatal(err)
	}
	sh.t.Cleanup(client.Close)
	return client
}

func (sh secureShell) access() string { return sh.must("", "export", "--only", "roles,acls") }

// runIndented gives the indented lines of a command's output to a real shell.
func (sh secureShell) runIndented(output string) {
	sh.t.Helper()
	lines := regexp.MustCompile(`(?m)^  .*$`).FindAllString(output, -1)
	if len(lines) == 0 {
		sh.t.Fatalf("there is no command in:\n%s", output)
	}
	script := fmt.Sprintf("gregor() { %q \"$@\"; }\n%s", os.Args[0], strings.Join(lines, "\n"))
	c := exec.Command("sh", "-ec", script)
	c.Env = slices.Concat(os.Environ(), sh.env.Variables, []string{runMain + "=1"})
	if text, err := c.CombinedOutput(); err != nil {
		sh.t.Fatalf("%s: %v\n%s", script, err, text)
	}
}

func TestNewUserInheritsNothingFromADeletedOne(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	admin.createUser("carol")
	admin.want("role add admin carol", 0)
	admin.want("user allow carol --consume orders", 0)
	admin.want("user deny carol --consume payroll", 0)
	admin.want("user allow * --consume news", 0)
	admin.want("user delete carol", 0)
	admin.createUser("carol").want("user whoami", 0, "roles   none")
	admin.want("user why carol read orders", 0, "denied; no rule")
	admin.want("user why carol read payroll", 0, "DENY")

	admin.want("user delete *", 1, "does not exist")
	admin.want("user why carol read news", 0, "allowed")

	admin.want("role add admin from-the-provider", 0)
	admin.want("user delete from-the-provider", 0)
	admin.want("user why from-the-provider alter cluster", 0, "denied")
	admin.want("user delete from-the-provider", 1, "does not exist")
}

func TestPrintedCommandsRestoreThePermissions(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	const rules = `
roles:
  - {name: reader, members: [carol, dave]}
  - {name: contractors, members: [carol]}
acls:
  - {principal: "Role:contractors", permission: deny, consume: [payroll, hr]}
  - {principal: "User:carol", permission: deny, consume: [hr]}
  - {principal: "User:carol", admin: true, produce: ["orders*", cluster], groups: ["it's a, b"]}
  - {principal: "User:carol", host: 10.0.0.0/8, consume: [local]}
  - {principal: "User:carol", pattern: literal, rights: ["read=group:star's*", "all=sales"]}
  - {principal: "User:*", consume: ["*"]}
`
	admin.must(rules, "apply", "-f", "-", "--yes")
	before := admin.access()
	for _, command := range []string{"user revoke carol --all", "user delete carol"} {
		output := admin.want(command, 0, "to restore").stdout
		if left := admin.must("", "acl", "list", "--user", "carol"); strings.Contains(left, "ALLOW") {
			t.Errorf("after %s:\n%s", command, left)
		}
		if left := admin.must("", "role", "list"); strings.Contains(left, "carol") || !strings.Contains(left, "dave") {
			t.Errorf("after %s:\n%s", command, left)
		}
		admin.want("user why carol read payroll", 0, "denied") // although she has left the role that denies it
		admin.runIndented(output)
		if after := admin.access(); after != before {
			t.Fatalf("before %s:\n%s\nand after the printed commands:\n%s", command, before, after)
		}
	}
}

func TestRevokingAnAllowKeepsTheDeny(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	admin.want("role add reader ann", 0)
	admin.want("user allow ann --consume payroll", 0)
	admin.want("user deny ann --consume payroll", 0)
	admin.want("user revoke ann --consume payroll", 0, "removed 1 rule")
	again := admin.want("user revoke ann --consume payroll", 0, "removed 0 rules")
	admin.want("user why ann read payroll", 0, "denied")
	admin.runIndented(again.stderr)
	admin.want("user why ann read payroll", 0, "allowed")

	admin.want("user allow ann --produce orders", 0)
	admin.want("user deny ann --produce orders", 0)
	admin.want("user revoke ann --all --deny", 0, "removed 1 rule")
	admin.want("user why ann write orders", 0, "allowed")
	admin.want("user why ann read payroll", 0, "allowed")
}

func TestUserWhoAltersTheClusterTakesAwayCompletely(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	ops := admin.createUser("ops")
	admin.want("user allow ops --right alter=cluster", 0)
	admin.createUser("carol")
	admin.want("role add reader carol ops", 0)
	ops.want("user delete carol", 0, "gregor role add reader carol")
	ops.want("user delete ops", 1, "your own user")
	ops.want("user revoke ops --all", 0)
	ops.want("user whoami", 0, "roles   none")
	admin.want("user why ops alter cluster", 0, "denied; no rule")

	admin.want("role add admin ops", 0)
	admin.want("role add reader ops", 0)
	admin.want("user allow ops --consume orders", 0)
	ops.want("user revoke ops --all", 0)
	admin.want("user why ops read orders", 0, "denied; no rule")
}

func TestKafkasAPIForPasswordsKeepsPermissions(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	admin.createUser("carol")
	admin.want("role add admin carol", 0)
	admin.want("user allow carol --consume orders", 0)
	before := admin.access()
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		altered, err := admin.kafka().AlterUserSCRAMs(t.Context(), []kadm.DeleteSCRAM{{User: "carol", Mechanism: m}}, nil)
		if err != nil || !altered.Ok() {
			t.Fatal(altered, err)
		}
	}
	if after := admin.access(); after != before {
		t.Errorf("the permissions were\n%s\nand are now\n%s", before, after)
	}
	admin.want("user create carol --dir "+filepath.Join(t.TempDir(), "carol"), 0, "already has 1 rule and the role admin")
}

func TestNewPasswordRevokesTokensAndKeepsPermissions(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	// newToken returns a function that reports whether the user's new token works.
	newToken := func(user secureShell, owner *kadm.Principal) func() bool {
		token, err := user.kafka().CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{Owner: owner})
		if err != nil {
			t.Fatal(err)
		}
		login := *user.login.SASL
		login.User, login.Password, login.Token = token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC), true
		user.login.SASL = &login
		return func() bool { return apptest.Ping(t, user.login.Bootstrap[0], user.options()...) == nil }
	}
	carols, daves := newToken(admin.createUser("carol"), nil), newToken(admin.createUser("dave"), nil)
	admin.want("role add reader carol", 0)
	for _, m := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		upsert := kadm.UpsertSCRAM{User: "carol", Mechanism: m, Iterations: 4096, Password: "as with Kafka's tools"}
		if altered, err := admin.kafka().AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{upsert}); err != nil || !altered.Ok() {
			t.Fatal(altered, err)
		}
	}
	if !carols() {
		t.Fatal("Kafka's way to change a password has revoked a token")
	}
	admin.want("user create carol --replace --dir "+t.TempDir(), 0)
	if carols() || !daves() {
		t.Errorf("carol's token works: %v; dave's: %v", carols(), daves())
	}
	admin.want("user why carol read orders", 0, "allowed")

	withoutPassword := newToken(admin, &kadm.Principal{Type: "User", Name: "erin"})
	admin.want("user create erin --replace --dir "+t.TempDir(), 0)
	if withoutPassword() {
		t.Error("the token of a user who had no password still works")
	}
}

func TestOwnNewPasswordIsPrintedIfItsSettingsCannotBeWritten(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	carol := admin.createUser("carol")
	admin.want("role add admin carol", 0)
	output := carol.want("user create carol --replace --dir "+filepath.Join(t.TempDir(), "no", "such"), 1, "settings").stdout
	password := regexp.MustCompile(`password  (\w+)`).FindStringSubmatch(output)
	if password == nil {
		t.Fatalf("there is no password in %q", output)
	}
	carol.login.SASL.Password = password[1]
	if err := apptest.Ping(t, carol.login.Bootstrap[0], carol.options()...); err != nil {
		t.Error(err)
	}
}

func TestPruneOfAUserRemovesWhatTheFilesDoNotManage(t *testing.T) {
	t.Parallel()
	admin := newSecureShell(t)
	admin.createUser("dave")
	users := admin.must("", "export", "--only", "users")
	for sections, left := range map[string]string{
		"": "denied; no rule",
		"acls: [{principal: 'User:carol', consume: [orders]}]": "allowed",
		"roles: [{name: reader, members: [carol]}]":            "allowed",
	} {
		admin.createUser("carol")
		admin.want("role add admin carol", 0)
		admin.want("user allow carol --consume orders", 0)
		admin.must(users+sections, "apply", "-f", "-", "--prune", "--yes")
		admin.want("user why carol alter cluster", 0, "denied")
		admin.want("user why carol read orders", 0, left)
		admin.want("user revoke carol --all", 0)
	}
}
