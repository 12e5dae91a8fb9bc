package cli

import (
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

func TestApplyOfAnExportCopiesTheCluster(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2) {
		from, to := startSite(t), startSite(t)
		empty := to.do("export")
		from.generate(rand.New(rand.NewPCG(seed, 0)))
		export := from.want("export", 0, "{env: USER_NO__PASSWORD}", "state: stopped", "id: 4", "broker:0", "group:a:b", "cpu:")
		from.apply(export, "--prune --dry-run", 0, "no changes")
		to.apply(export, "--dry-run", 3, "needed to apply")
		to.apply(export, "--yes", 1, "USER_NO__PASSWORD has no value")
		to.apply(withSecrets(export), "", 1, "nothing was changed")
		to.wantExport("", empty)

		to.apply(withSecrets(export), "--yes", 0, "applied")
		to.wantExport("", export)
		to.apply(withSecrets(export), "--prune --yes", 0, "no changes")
		if got, want := to.do("acl list -o json"), from.do("acl list -o json"); got != want {
			t.Errorf("got the ACLs %s, want %s", got, want)
		}

		to.apply("topics: [{name: no}]", "--yes", 0, "no changes", "kept without --prune")
		to.apply(empty, "--prune --yes", 1, "would delete all")
		to.apply(empty, "--prune --yes --force", 0, "LOSES RECORDS")
		to.do("topic delete _own")
		to.wantExport("", empty)
		to.apply(withSecrets(export), "--yes", 0) // as after a revert
		to.wantExport("", export)
	}
}

// A proxy kills the command after each write to the registry or to Connect, before the response arrives.
func TestApplyThatWasKilledIsFinishedByTheNext(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	from, to := startSite(t), startSite(t)
	from.generate(rand.New(rand.NewPCG(2, 0)))
	export := from.do("export")
	line := "apply --yes -f " + to.file("c.yaml", withSecrets(export))
	victims := make(chan *harness.Process, 1)
	var kills atomic.Int32
	proxied := to.behindProxy(func(r *http.Request) {
		if r.Method != http.MethodGet && !strings.HasSuffix(r.URL.Path, "/validate") {
			kills.Add(1)
			(<-victims).Kill()
		}
	})
	early := sh.process(to.args(line + " --only topics,configs,users,roles,acls,quotas")...)
	harness.Eventually(t, "the first topic exists", func() bool { return strings.Contains(to.do("topic list"), "010") })
	early.Kill()
	for runs := int32(0); runs == kills.Load() && runs < 50; runs++ {
		p := sh.process(proxied.args(line)...)
		victims <- p
		<-p.Exited()
	}
	if kills.Load() < 10 {
		t.Errorf("killed only %d runs", kills.Load())
	}
	to.want(line, 0, "no changes")
	to.wantExport("", export)
}

func (s site) behindProxy(answered func(*http.Request)) site {
	address, err := url.Parse(s.web)
	s.check(err)
	server := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite:  func(r *httputil.ProxyRequest) { r.SetURL(address) },
		ErrorLog: log.New(io.Discard, "", 0),
		ModifyResponse: func(r *http.Response) error {
			answered(r.Request)
			return nil
		},
	})
	s.Cleanup(server.Close)
	s.web = server.URL
	return s
}

func plainSite(t *testing.T, addresses ...string) site {
	return newSite(t, kit.Connection{Bootstrap: addresses}, "")
}

func TestApplyMarksWhatLosesRecords(t *testing.T) {
	t.Parallel()
	checkLossMarks(plainSite(t, gregortest.Start(t, gregortest.With("log.retention.hours", "1")).Addr()))
}

// checkLossMarks needs an empty cluster whose brokers keep records for an hour.
func checkLossMarks(s site) {
	const all = "topics: [{name: plain, config: {%s}}, {name: long, config: {%s}}, {name: table, config: {%s}}]\n"
	const long, table = "retention.ms: 7200000", "cleanup.policy: compact"
	const defaults = "configs: [{resource: broker-defaults, config: {min.insync.replicas: 1, log.retention.ms: %d}}]"
	s.apply(fmt.Sprintf(all, "", long, table), "--yes", 0, "!LOSE")
	for _, c := range [][2]string{
		{fmt.Sprintf(all, "retention.ms: 5", long, table), "LOSES RECORDS: retention.ms=5 "},
		{fmt.Sprintf(all, "retention.bytes: 5", long, table), "LOSES RECORDS: retention.bytes=5 "},
		{fmt.Sprintf(all, table, long, table), "LOSES RECORDS: compaction"},
		{fmt.Sprintf(all, "", "", table), "LOSES RECORDS: retention.ms=3600000 "},
		{fmt.Sprintf(all, "", long, ""), "LOSES RECORDS: retention.ms=3600000 "},
		{fmt.Sprintf(all, long, "retention.ms: -1", table+", retention.ms: 5"), "!LOSE"},
		{fmt.Sprintf(defaults, 5), "kept now: plain\n"},
		{fmt.Sprintf(all+defaults, long, long, table, 5), "!LOSE"},
		{fmt.Sprintf(all+defaults, "", "", table, 7200000), "!LOSE"},
	} {
		s.apply(c[0], "--prune --dry-run", 3, c[1])
	}
	s.apply("topics: [{name: table, partitions: 9}]", "--yes", 0, "keys move", "old value of a key")
	s.apply("topics:\n- name: new\n- {name: table, partitions: 8}\n- name: plain\n  config:\n    preallocate: no", "--yes", 1,
		"c.yaml:3: topic \"table\" already has 9", "c.yaml:6: ")
	s.want("topic list", 0, "!new")
}

func TestApplyMarksLossesOnAnyBroker(t *testing.T) {
	t.Parallel()
	s := plainSite(t, gregortest.StartCluster(t, 2).Seeds()...)
	s.do("config set --broker-defaults log.retention.ms=-1")
	s.do("topic create kept -c retention.ms=-1")
	s.file("limit", "4321")
	for id := range 2 {
		s.do("config set --broker %d log.retention.ms=3000", id)
		s.apply("topics: [{name: kept}]", "--prune --dry-run", 3, fmt.Sprintf("retention.ms=3000 removes records that are kept now (on broker %d)", id))
		s.apply("topics: [{name: kept}]\nconfigs: [{resource: broker-defaults, config: {log.retention.ms: -1}}]", "--prune --dry-run", 3, "!LOSE")
		s.do("config unset --broker %d log.retention.ms", id)
	}
	s.apply("topics: [{name: kept, config: {retention.ms: {file: limit}}}]", "--dry-run", 3, "retention.ms=(secret) removes", "!4321")
}

func TestApplyKeepsTheGuardsOfOtherCommands(t *testing.T) {
	t.Parallel()
	s := plainSite(t, gregortest.StartCluster(t, 2).Seeds()...)
	s.apply("topics: [{name: k, config: {key.index.enable: true, retention.ms: 9}}, {name: r, replication: 1}]", "--yes", 0,
		"keys lose their oldest")
	s.apply("topics: [{name: k, partitions: 50}]", "--yes", 1, "c.yaml:1: ", "!~ update")
	s.apply("topics: [{name: k, partitions: 50}]", "--yes --keep-topics", 0, "no changes")
	s.apply("topics: [{name: r, replication: 2, partitions: 9, config: {min.insync.replicas: 2}}]", "--yes", 0)
	s.apply("topics: [{name: r, replication: 1}]", "--yes", 1, "needs at least 2 replicas")
	s.apply("topics: [{name: r, replication: 3}]", "--yes", 1, "need 3 nodes")
	s.apply("topics: [{name: r, replication: 1, config: {min.insync.replicas: 1}}]", "--yes", 0, "fewer nodes")
	s.apply("topics: [{name: v, config: {schema.validation.on.error: dead-letter}}]", "--yes", 0, "for the dead letters")
	s.apply("configs: [{resource: broker-defaults, config: {log.retention.mss: 1}}]", "--yes", 1, "did you mean")
	s.apply("cluster: other\ntopics: []", "--yes", 1, `for the cluster "other"`)
}

// slowAnswer does something before it says yes.
type slowAnswer func()

func (a slowAnswer) Read(p []byte) (int, error) {
	a()
	return copy(p, "yes\n"), nil
}

func TestApplyPrunesOnlyWhatWasConfirmedAndHasNoOwner(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	s := startSite(t)
	s.do("topic create mine old counted app-counts-changelog connect-offsets")
	s.do("topic create letters -c errors.deadletterqueue.group.enable=true")
	s.do("schema register counted-value %s", s.file("s.avsc", `"long"`))
	s.do("quota set user=a --produce 1MB")
	s.do("connector create name=counted connector.class=Counter")
	line := "apply --prune -f " + s.file("c.yaml", "topics: [{name: mine}]\nschemas: []")
	harness.Eventually(t, "the connector has used its topic", func() bool {
		return strings.Contains(sh.run("", s.args(line+" --dry-run")...).stdout, "uses it): topic counted, subject counted-value")
	})
	var out strings.Builder
	recreate := slowAnswer(func() {
		sh.run("", s.args("topic delete old")...)
		sh.run("", s.args("topic create old")...)
	})
	if Main(testConnectors, sh.env, s.args(line), recreate, &out, &out) != 1 || !strings.Contains(out.String(), "has changed since") {
		t.Fatal(out.String())
	}
	if r := sh.run("yes\n", s.args(line)...); r.stdout != "applied 1 change\n" {
		t.Fatal(r.text())
	}
	s.want("topic list", 0, "!old", "letters", "changelog", "connect-offsets", "_schemas")
	s.want("export", 0, "!name: app-counts", "left out", "produce: 1000000")
}

func TestApplyLeavesTheTopicsOfALink(t *testing.T) {
	t.Parallel()
	source, s := plainSite(t, gregortest.Start(t).Addr()), plainSite(t, apptest.StartConsole(t).Daemon.Addresses()[0].String())
	source.do("topic create copied")
	for range 2 {
		s.do("link create old --if-not-exists --from %s", source.login.Bootstrap[0])
	}
	harness.Eventually(t, "the copy exists", func() bool { return strings.Contains(s.do("topic list"), "copied") })
	s.apply("topics: []", "--prune --yes --force", 0, "no changes", "the link old copies it")
	for range 2 {
		s.do("link delete old --discard --if-exists")
	}
}

func TestApplyDoesNotLetALinkKeepARevokedPermission(t *testing.T) {
	t.Parallel()
	source, s := plainSite(t, gregortest.Start(t).Addr()), startSite(t)
	source.do("topic create copied")
	s.do("user allow ann --right read=open --right read=secret")
	s.do("schema register old-value %s", s.file("s.avsc", `"long"`))
	const files = "acls: [{principal: 'User:ann', rights: [read=open]}]"
	link := func(flags string) {
		s.do("link delete old --discard --if-exists")
		s.do("link create old --topics copied --from %s %s", source.login.Bootstrap[0], flags)
		harness.Eventually(t, "the copy exists", func() bool { return strings.Contains(s.do("link status old"), "copied") })
	}
	link("--no-acls")
	s.apply(files, "--prune --dry-run", 3, "read=secret")
	s.apply("schemas: []", "--prune --force --dry-run", 3, "delete subject old-value")
	link("")
	s.apply(files, "--prune --dry-run", 1, "the link old may have copied these: allow read=secret")
	s.apply(files, "--prune --force --yes", 0, "applied 1 change")
}

func TestApplyAndExportWithFewPermissions(t *testing.T) {
	t.Parallel()
	s := startSecureSite(t)
	s.apply(`topics: [{name: open}, {name: hidden-1}]
users: [{name: ann, password: {file: secret}}, {name: ci, password: {file: secret}}]
roles: [{name: admin, members: [ci]}]
acls: [{principal: "User:ann", consume: ["op*"], rights: [describeconfigs=open]}]`, "--yes", 0)
	ann, ci := s.as("ann"), s.as("ci")
	s.want("acl list opal", 0, "op*", "!DescribeConfigs")
	s.want("acl list --user ci", 0, "no ACLs")
	ann.want("acl list", 1, "!no ACLs")
	ann.want("role delete r --if-exists", 1)
	partial := ann.want("export", 1, "name: open", "incomplete: topics", "incomplete: acls", "incomplete: connectors", "!: []")
	s.apply(partial, "--prune --yes --force", 1, "incomplete files")
	s.apply(partial, "--yes", 0, "no changes")

	s.do("role add monitor ann")
	const readable = "--only topics,configs,users,roles,acls,quotas,schemas"
	ann.wantExport(readable, s.do("export "+readable))
	const drift = "topics: [{name: new}]\nroles: [{name: r}]"
	ann.apply(drift, "--dry-run", 3, "not checked")
	ann.apply(drift, "--yes", 1, "c.yaml:1: ", "c.yaml:2: ")
	s.do("user deny ann --right describe=hidden*")
	ann.want("export --only topics", 1, "may be hidden")

	ci.apply("roles: []", "--prune --yes", 1, "lock out User:ci")
	ci.apply(`acls: [{principal: "User:*", permission: deny, host: 127.0.0.1, admin: true}]`, "--yes", 1, "lock out User:ci")
	ci.apply("roles: []\nacls: [{principal: 'User:ci', admin: true}, {principal: 'User:ann', consume: [op*]}]",
		"--prune --yes", 0)
	s.file("other", "caf\xe9")
	s.apply("users: [{name: bob, password: {file: other}}]", "--yes", 1, "not UTF-8")
	s.file("other", "another password")
	s.apply("users: [{name: ann, password: {file: other}}]", "--yes", 0, "no changes", "not compared")
	s.apply("users: [{name: ann, password: {file: other}}]", "--yes --set-secrets", 0)
	ann.want("topic list", 1, "wrong user name or password")
	ci.apply("users: []", "--prune --yes --force", 0, "delete user ann", "1 to delete")

	// A run that is killed between a user's two mechanisms leaves this.
	s.apply("users: [{name: ann, password: {file: secret}, mechanisms: [SCRAM-SHA-256]}]", "--yes", 0)
	s.apply("users: [{name: ann, password: {file: secret}}]", "--yes", 0)
	ann.do("topic list")
}

func TestApplyChecksSchemasAndConnectorsFirst(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	const subject = "schemas:\n- subject: %s\n  versions:\n  - {type: avro, schema: '\"int\"'}\n  - {type: avro, %s}"
	s.apply(fmt.Sprintf(subject, "a", `schema: '"string"'`), "--yes", 1, "c.yaml:5: ", "not compatible", "!+ create")
	s.file("long.avsc", "\ufeff{ \"type\": \"long\" }\r\n")
	s.apply(fmt.Sprintf(subject, "a", "schema: {file: long.avsc}"), "--yes", 0, "a version 2")
	for _, c := range [][2]string{
		{`schema: '"string"', id: 9`, "not compatible"},
		{`schema: '"double"', id: 1`, "id 1 belongs to a version 1"},
		{`schema: '"double"', version: 2`, "cannot change"},
		{`schema: '"long"', id: 7`, "version 2 with id 2"},
		{`schema: '"M"', references: [{name: M, subject: m, version: 1}]`, "would not exist"},
		{`schema: '{'`, "c.yaml:5: "},
	} {
		s.apply(fmt.Sprintf(subject, "a", c[0]), "--yes", 1, c[1], "!+ create")
	}
	const rollBack = "schema: '\"long\"'}\n  - {type: avro, schema: '\"int\"'"
	s.apply(fmt.Sprintf(subject, "a", rollBack), "--yes", 1, "c.yaml:6: ", "version 2 would stay the latest")
	s.apply("schemas: [{subject: a, mode: readonly, config: {normalize: true}}]", "--yes --prune", 0)
	s.apply(fmt.Sprintf(subject, "a", `schema: '"double"', id: 9`), "--yes", 1, "read-only")

	const connector = "connectors:\n- name: c\n  state: %s\n  config:\n    connector.class: Counter\n    %s"
	s.apply(fmt.Sprintf(connector, "paused", "tasks.max: {file: secret}"), "--yes", 1, "c.yaml:6: ", "(secret)")
	s.apply(fmt.Sprintf(connector, "paused", "url: x://a:"+siteSecret+"@b"), "--yes", 0, "url: (secret)")
	s.apply(fmt.Sprintf(connector, "running", "url: x://b"), "--yes -o json", 0, "(secret) -> x://b", `"done": true`)
}

func TestApplyRefusesTheServicesOfAnotherCluster(t *testing.T) {
	t.Parallel()
	c := host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}
	d := apptest.StartConnectors(t, c, "")
	own, other := plainSite(t, d.Addresses()[0].String()), plainSite(t, gregortest.Start(t).Addr())
	for _, s := range []site{own, other} {
		s.sh.set(command.RegistryVariable, d.Web.URL()+"/registry")
		s.sh.set(command.ConnectVariable, d.Web.URL()+"/connect")
	}
	const text = "schemas: [{subject: a, mode: readonly}]\nconnectors: [{name: c, config: {connector.class: Counter}}]"
	own.apply(text, "--dry-run", 3)
	other.apply(text, "--yes", 1, "belongs to the cluster", "--registry", "--connect")
}

func TestApplyReadsSecretsFromTheCommandsEnvironment(t *testing.T) {
	t.Parallel()
	s := plainSite(t, gregortest.Start(t).Addr())
	const text = "users: [{name: ann, password: {env: ANN}}]"
	s.apply(text, "--yes", 1, "the variable ANN has no value")
	s.sh.set("ANN", siteSecret)
	s.apply(text, "--yes", 0, "applied 1 change")
}
