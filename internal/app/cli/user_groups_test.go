package cli

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestCommandsTakeGroups(t *testing.T) {
	t.Parallel()
	provider, c := oauthtest.StartProvider(t), apptest.Secure(t, "")
	settings := provider.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["sasl.oauthbearer.groups.claim.name"] = "cognito:groups"
	d := apptest.StartHTTP(t, c)
	admin, alice, dir := newShell(t), newShell(t), t.TempDir()
	admin.set("GREGOR_CLIENT", d.AdminSettings())
	logIn := func(groups any) {
		provider.SetClaims(map[string]any{"cognito:groups": groups})
		apptest.WriteFile(t, filepath.Join(dir, "token"), provider.Token(t, "kafka", time.Hour))
	}
	logIn([]string{"staff", "contractors"})
	login := apptest.AdminLogin(t, d)
	alice.want("context create work -b "+login.Bootstrap[0]+" --ca "+login.TLS.CA+" --token-file "+filepath.Join(dir, "token"), 0)

	admin.want("topic create orders payroll -p 1", 0)
	admin.want("role create clerks", 0)
	admin.want("role allow clerks --produce *", 0)
	admin.want("role add clerks Group:staff User:Group:staff", 0)
	admin.want("role add admin Group:platform", 0)
	admin.want("user deny Group:contractors --produce payroll", 0, "set 1 rule for group contractors")
	admin.want("user deny Group:* --produce payroll", 1, "no wildcard for groups")
	admin.want("role add clerks Group:*", 1, "without a wildcard")
	admin.want("role show clerks", 0, "Group:staff, User:Group:staff")
	admin.want("role remove clerks User:Group:staff", 0)
	admin.want("acl list --user Group:contractors", 0, "DENY", "Group:contractors")
	admin.want("user why alice write payroll", 0, "denied; no rule", "contractors, platform and staff", "--member-of")
	admin.want("user why alice write payroll --member-of staff", 0, "allowed;", "role clerks")
	admin.want("user why Group:staff write payroll --member-of contractors", 0, "denied;", "Group:contractors")
	admin.want("user whoami", 0, "user    admin\ngroups  none: the cluster reads no groups from this login\n")
	if status := admin.must("", "status"); strings.Contains(status, "Permissions for groups") {
		t.Errorf("although the node reads groups, the status is:\n%s", status)
	}

	alice.want("user whoami", 0, "user    alice\ngroups  contractors\n        staff\nuntil   2", "roles   clerks\n")
	alice.want("user whoami -o json", 0, `"principal": "User:alice"`, `"groups_state": "listed"`, `"groups_until": "2`, `"clerks"`)
	alice.want("produce orders one", 0)
	alice.want("produce payroll one", 1, "TOPIC_AUTHORIZATION_FAILED")
	logIn(nil)
	alice.want("user whoami", 0, "groups  unknown: ", "roles   none\n")
	logIn("a,b")
	alice.want("user whoami", 1)

	exported := admin.must("", "export", "--only", "roles,acls")
	file := filepath.Join(dir, "access.yaml")
	apptest.WriteFile(t, file, exported)
	admin.want("user revoke Group:contractors --all --deny", 0)
	admin.want("role delete clerks", 0)
	logIn([]string{"platform"})
	alice.want("apply -f "+file+" --yes", 0, "Group:staff", "Group:contractors")
	if again := admin.must("", "export", "--only", "roles,acls"); again != exported {
		t.Errorf("the export was\n%s\nand is now\n%s", exported, again)
	}
	apptest.WriteFile(t, file, strings.Replace(exported, "Group:platform", "Group:others", 1))
	alice.want("apply -f "+file+" --prune --yes", 1, "would lock out User:alice")
}

func TestStatusShowsRulesForGroupsThatHaveNoEffect(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("authorizer.class.name", apptest.StandardAuthorizer), gregortest.With("super.users", "User:ANONYMOUS"))
	file := filepath.Join(t.TempDir(), "acls.yaml")
	apptest.WriteFile(t, file, "acls:\n  - {principal: 'Group:*', consume: [t]}\n  - {principal: 'Group:a', consume: [t]}\n")
	sh.want("apply -f "+file+" --yes", 0, "Group:* never matches")
	sh.untilOutput("1 ACL for Group:* never matches", "status")
	sh.untilOutput("Permissions for groups have no effect on node 0", "status")
	sh.want("user revoke Group:* --all", 0, "removed 1 rule")
	sh.want("user revoke Group:a --all", 0, "removed 1 rule")
	sh.within(time.Minute, func(r result) bool {
		return !strings.Contains(r.text(), "roup:") && !strings.Contains(r.text(), "for groups")
	}, "status")
}

func TestCommandsPointOutRulesThatDoLess(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	sh.start(gregortest.With("authorizer.class.name", apptest.StandardAuthorizer), gregortest.With("super.users", "User:ANONYMOUS"))
	sh.want("user deny User:zed --consume t", 0, "did you mean zed?")
	sh.want("user deny group:ops --consume t", 0, "did you mean Group:ops?")
	sh.want("user why ann read t --member-of a,b", 0, "counts as one group")

	sh.want("role add admin sre", 0)
	sh.want("user deny sre --right delete=victim", 0, "escapes the denial")
	contains(t, sh.run("", "user", "why", "sre", "delete", "victim").text(), "allowed; these rules")
	sh.want("user deny sre --right delete=cluster", 0)
	contains(t, sh.run("", "user", "why", "sre", "delete", "victim").text(), "denied; these rules")
}

func TestStatusShowsIssuerWhoseGroupsAreNotRead(t *testing.T) {
	t.Parallel()
	company, partner := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	c := apptest.Secure(t, "")
	settings := company.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["sasl.oauthbearer.groups.claim.name"] = "groups"
	c.Static["issuer.partner.sasl.oauthbearer.expected.issuer"] = partner.URL
	c.Static["issuer.partner.sasl.oauthbearer.expected.audience"] = "kafka"
	d := apptest.StartHTTP(t, c)
	admin, user := newShell(t), newShell(t)
	admin.set("GREGOR_CLIENT", d.AdminSettings())
	admin.want("user deny Group:contractors --produce payroll", 0)
	admin.want("user deny Group:issuer:partner:contractors --produce payroll", 0)
	admin.untilOutput("ignores the permissions of Group:issuer:partner:contractors", "status")
	admin.want("user revoke Group:issuer:partner:contractors --all --deny", 0)
	admin.within(time.Minute, func(r result) bool { return !strings.Contains(r.text(), "ignores the permissions") }, "status")

	// A grant would not help this user, and "user needs" says why.
	login, file := apptest.AdminLogin(t, d), filepath.Join(t.TempDir(), "token")
	company.SetClaims(map[string]any{"groups": []string{"contractors"}})
	apptest.WriteFile(t, file, company.Token(t, "kafka", time.Hour))
	user.want("context create own -b "+login.Bootstrap[0]+" --ca "+login.TLS.CA+" --token-file "+file, 0)
	admin.want("topic create payroll -p 1", 0)
	admin.want("user allow alice --produce payroll", 0)
	admin.want("user allow alice --produce orders", 0)
	user.want("produce payroll one", 1)
	admin.want("user needs alice", 0, "is denied to Group:contractors")
}
