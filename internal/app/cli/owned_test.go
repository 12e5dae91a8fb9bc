package cli

// These tests are about the topics, groups and transactional ids that hold Gregor's own state.

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// secureQueries is a secure node that runs connectors and queries. Its shell is the admin's.
type secureQueries struct {
	queryShell
	files  string
	client *kgo.Client
	root   *kadm.Client
}

func startSecureNode(t *testing.T, files string) *daemon.Daemon {
	c := apptest.Secure(t, "")
	maps.Copy(c.Static, map[string]string{"group.initial.rebalance.delay.ms": "0", "audit.topic": "_audit", worker.FilesSetting: files,
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"})
	return apptest.StartWeb(t, c, web.Config{Connectors: testConnectors("4.4.0", 0, roomForQueries)})
}

func startSecureQueries(t *testing.T) *secureQueries {
	t.Parallel()
	s := &secureQueries{files: t.TempDir()}
	s.queryShell = queryShell{newShell(t), startSecureNode(t, s.files)}
	s.connect(s.shell, s.node.AdminSettings())
	var err error
	if s.client, err = kgo.NewClient(append(apptest.AsAdmin(t, s.node), kgo.SeedBrokers(s.node.Addresses()[0].String()))...); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	s.root = kadm.NewClient(s.client)
	return s
}

func (s *secureQueries) connect(sh *shell, settings string) {
	sh.set(command.ClientVariable, settings)
	sh.set("GREGOR_BOOTSTRAP", s.node.Addresses()[0].String())
	sh.set(command.ConnectVariable, s.node.Web.URL()+"/connect")
	sh.set(command.RegistryVariable, s.node.Web.URL()+"/registry")
}

// addUser creates a user, runs commands for it, and returns its shell.
func (s *secureQueries) addUser(name string, grants ...string) queryShell {
	s.t.Helper()
	dir := filepath.Join(s.t.TempDir(), name)
	for _, line := range append([]string{"user create " + name + " --dir " + dir}, grants...) {
		s.says(line)
	}
	sh := newShell(s.t)
	s.connect(sh, filepath.Join(dir, "java.properties"))
	return queryShell{sh, s.node}
}

func (s *secureQueries) addConnector(name string, options ...string) {
	s.t.Helper()
	config := fmt.Sprintf(`{"name":%q,"value.converter":"AvroConverter",%s}`, name, strings.Join(options, ","))
	if r := s.run(config, "connector", "create", "-"); r.status != 0 {
		s.t.Fatal(r.text())
	}
}

// useEverything starts each feature that has state, and returns the names of the users' own resources.
func (s *secureQueries) useEverything() (ofUsers []string) {
	in, out := filepath.Join(s.files, "in"), filepath.Join(s.files, "out")
	apptest.WriteFile(s.t, in, "one\n")
	s.addConnector("read", `"connector.class":"FileStreamSource","topic":"lines"`, fmt.Sprintf(`"file":%q`, in))
	s.addConnector("write", `"connector.class":"FileStreamSink","topics":"lines"`, fmt.Sprintf(`"file":%q`, out))
	s.startTotals()
	s.sql("CREATE TABLE minutes AS SELECT at, COUNT(*) AS n FROM visits GROUP BY at") // it has a repartition topic
	s.reaches("SELECT COUNT(*) FROM minutes", "2")
	s.says("config set --group jobs share.auto.offset.reset=earliest")
	jobs, err := kgo.NewClient(append(apptest.AsAdmin(s.t, s.node), kgo.SeedBrokers(s.node.Addresses()[0].String()),
		kgo.ShareGroup("jobs"), kgo.ConsumeTopics("visits"), kgo.FetchMaxWait(20*time.Millisecond))...)
	if err != nil {
		s.t.Fatal(err)
	}
	defer jobs.Close()
	if err := jobs.PollFetches(s.t.Context()).Err(); err != nil {
		s.t.Fatal(err)
	}
	s.says("consume visits --group billing --from-beginning -n 1")
	s.says("group reset connect-elsewhere --create --topic visits --to earliest --yes") // as of Apache Kafka Connect
	s.eventually("connect-write", "group", "list")
	s.eventually("_audit", "topic", "list", "--internal")
	return []string{"lines", "visits", "totals", "minutes", "jobs", "billing", "connect-elsewhere"}
}

// resources returns all topics, groups and transactional ids.
func (s *secureQueries) resources() map[auth.ResourceType][]string {
	ctx := s.t.Context()
	topics, err := s.root.ListTopicsWithInternal(ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	groups, err := s.root.ListGroups(ctx)
	if err != nil {
		s.t.Fatal(err)
	}
	transactions, err := s.root.ListTransactions(ctx, nil, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	return map[auth.ResourceType][]string{auth.Topic: topics.Names(), auth.Group: groups.Groups(),
		auth.TransactionalID: transactions.TransactionalIDs()}
}

// ownedMatrix has what each user may do with a resource of each row of auth.OwnedState, which the pattern finds. The letters are
// those of operationLetters. The user "stem" has prefixes that can mean nothing else, and "wide" stands for two users: one with
// wildcards, and one with ordinary prefixes. Each ACL of theirs is for all operations.
const ownedMatrix = `
type   pattern                          admin  reader  monitor  standby  service  wide  stem  named
topic  _audit                           -      -       -        -        -        -     -     rs
topic  __consumer_offsets               all    -       sg       rsg      -        rsg   -     all
topic  __transaction_state              all    -       sg       -        -        -     -     all
topic  __share_group_state              all    -       sg       -        -        -     -     all
topic  _schemas                         all    rs      sg       rsg      rwcsgk   rsg   -     all
topic  _gregor-snapshots                all    rs      sg       rsg      rwcs     rsg   -     all
topic  _connect-configs                 all    -       sg       rsg      -        -     all   all
topic  _connect-offsets                 all    -       sg       rsg      -        -     all   all
topic  _connect-status                  all    -       sg       rsg      -        -     all   all
topic  gregor-repairs.lines             all    -       sg       rsg      -        -     all   all
topic  _gregor-dead-letters.workers     all    rs      sg       rsg      -        rsg   all   all
topic  sql-minutes-n.*-repartition      all    -       sg       rsg      -        -     all   all
topic  sql-far-w.*-changelog            all    -       sg       rsg      all      -     all   all
topic  totals                           all    rs      sg       rsg      -        all   -     all
topic  sql-audit                        all    rs      sg       rsg      -        all   -     all
group  gregor-connect                   all    s       sg       sg       -        -     all   all
group  connect-write                    all    s       sg       sg       -        -     -     all
group  sql-minutes-n.*                  all    s       sg       sg       -        -     all   all
group  sql-far-w.*                      all    s       sg       sg       all      -     all   all
group  connect-elsewhere                all    s       sg       sg       -        all   -     all
txn    schema-registry                  all    s       s        -        ws       -     -     all
txn    connect-cluster-gregor-connect   all    s       s        -        -        -     -     all
txn    gregor-connect-read-0            all    s       s        -        -        -     all   all
txn    sql-minutes-n.*                  all    s       s        -        -        -     all   all
txn    sql-far-w.*                      all    s       s        -        ws       -     all   all
`

var operationLetters = map[auth.Operation]string{auth.Read: "r", auth.Write: "w", auth.Create: "c", auth.Delete: "d", auth.Alter: "a",
	auth.Describe: "s", auth.DescribeConfigs: "g", auth.AlterConfigs: "k"}

// columnOf has the users of the matrix. A user without a column may do nothing.
var columnOf = map[string]string{"boss": "admin", "granted": "admin", "reads": "reader", "watches": "monitor", "link": "standby",
	"worker": "service", "wildcards": "wide", "prefixes": "wide", "stems": "stem", "names": "named", "denied": ""}

type matrixRow struct {
	resource auth.ResourceType
	name     string
	may      map[string]string // by column
}

func parseMatrix(t *testing.T, existing map[auth.ResourceType][]string) (rows []matrixRow) {
	lines := strings.Split(strings.TrimSpace(ownedMatrix), "\n")
	types := map[string]auth.ResourceType{"topic": auth.Topic, "group": auth.Group, "txn": auth.TransactionalID}
	for _, line := range lines[1:] {
		cells := strings.Fields(line)
		row := matrixRow{resource: types[cells[0]], may: map[string]string{}}
		found := slices.IndexFunc(existing[row.resource], regexp.MustCompile("^"+cells[1]+"$").MatchString)
		if found < 0 {
			t.Fatalf("no %s matches %s: %q", cells[0], cells[1], existing[row.resource])
		}
		row.name = existing[row.resource][found]
		for i, column := range strings.Fields(lines[0]) {
			row.may[column] = strings.ReplaceAll(cells[i], "all", "rwcdasgk")
		}
		rows = append(rows, row)
	}
	return rows
}

func (s *secureQueries) addMatrixUsers(rows []matrixRow) {
	var acls []auth.ACL
	add := func(user string, permission auth.Permission, pattern auth.PatternType, resource auth.ResourceType, name string) {
		acls = append(acls, auth.ACL{Type: resource, Pattern: pattern, Name: name, Principal: "User:" + user, Host: "*",
			Operation: auth.AllOperations, Permission: permission})
	}
	application := regexp.MustCompile(`^sql-.*-[nw][0-9a-f]{12}`)
	for _, row := range rows {
		add("wildcards", auth.Allow, auth.Literal, row.resource, "*")
		add("denied", auth.Deny, auth.Literal, row.resource, "*")
		add("denied", auth.Allow, auth.Literal, row.resource, row.name)
		add("names", auth.Allow, auth.Literal, row.resource, row.name)
		for _, prefix := range strings.Fields("_ __ _c _connect _gregor- _a s sql- sql-minutes- schema- gregor- connect- t") {
			add("prefixes", auth.Allow, auth.Prefixed, row.resource, prefix)
		}
		stems := []string{"_connect-", "gregor-repairs.", "_gregor-dead-letters.", "gregor-connect"}
		for _, prefix := range append(application.FindAllString(row.name, 1), stems...) {
			if row.resource == auth.TransactionalID && prefix == "gregor-connect" {
				prefix += "-"
			}
			add("stems", auth.Allow, auth.Prefixed, row.resource, prefix)
		}
	}
	if err := admin.New(s.client, time.Minute).Access.CreateACLs(s.t.Context(), acls); err != nil {
		s.t.Fatal(err)
	}
	for _, line := range []string{"role add admin boss", "user allow granted --admin", "role add reader reads", "role add monitor watches",
		"role add gregor-standby link", "role add gregor-service worker", "user allow wildcards --right create=cluster --right delete=cluster",
		"user allow wildcards --right describe=cluster",
		"user allow names --consume visits --consume lines", "user allow stems --consume visits", // to describe their groups
		"user allow denied --right describe=cluster --right alter=cluster"} {
		s.says(line)
	}
	for user := range columnOf {
		login := kadm.UpsertSCRAM{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
		if altered, err := s.root.AlterUserSCRAMs(s.t.Context(), nil, []kadm.UpsertSCRAM{login}); err != nil || altered.Error() != nil {
			s.t.Fatal(altered, err)
		}
	}
}

func (s *secureQueries) prober(t *testing.T, node *daemon.Daemon, user string) *prober {
	webClient := apptest.WebClient(t, s.node)
	versions := kversion.Stable() // these name the topics
	versions.SetMaxKeyVersion(0, 12)
	versions.SetMaxKeyVersion(1, 12)
	versions.SetMaxKeyVersion(8, 9)
	client, err := kgo.NewClient(kgo.SeedBrokers(node.Addresses()[0].String()), kgo.MaxVersions(versions),
		kgo.DialTLSConfig(&tls.Config{RootCAs: webClient.Transport.(*http.Transport).TLSClientConfig.RootCAs}),
		kgo.SASL(scram.Auth{User: user, Pass: "secret"}.AsSha256Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	cluster, err := s.root.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return &prober{t: t, user: user, client: client, web: webClient, url: node.Web.URL(), cluster: cluster.Cluster,
		root: admin.New(s.client, time.Minute)}
}

func TestWildcardsDoNotReachOwnedState(t *testing.T) {
	s := startSecureQueries(t)
	ofUsers := s.useEverything()
	table := auth.Config{AuditTopic: "_audit", IsSinkGroup: s.node.Node.Image().IsSinkGroup}
	existing := s.resources()
	for resource, names := range existing {
		for _, name := range names {
			if isOwned := table.Owner(resource, name) != nil; isOwned == slices.Contains(ofUsers, name) {
				t.Errorf("%v %s: the table has it: %t", resource, name, isOwned)
			}
		}
	}

	// Only sources for databases, separate workers, failed jobs and users create these.
	const far = "sql-far-w0123456789ab"
	for _, topic := range []string{"_gregor-snapshots", "gregor-repairs.lines", "_gregor-dead-letters.workers", "sql-audit",
		far + "-counts-changelog"} {
		s.send(topic, `k {"a":1}`)
		existing[auth.Topic] = append(existing[auth.Topic], topic)
	}
	s.says("group reset " + far + " --create --topic visits --to earliest --yes")
	existing[auth.Group] = append(existing[auth.Group], far)
	existing[auth.TransactionalID] = append(existing[auth.TransactionalID], far+"-INSTANCE")
	rows := parseMatrix(t, existing)
	for _, owned := range auth.OwnedState {
		if !slices.ContainsFunc(rows, func(row matrixRow) bool { return table.Owner(row.resource, row.name) == owned }) {
			t.Errorf("the matrix lacks %v %s", owned.Type, owned.Name)
		}
	}
	s.addMatrixUsers(rows)

	// This node forwards changes to the controller, and knows the sinks only from the metadata.
	invitation, err := host.Invite(s.node.Keys.Secrets.Dir, []string{s.node.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	joining := apptest.Secure(t, invitation)
	joining.Static["audit.topic"] = "_audit"
	other := apptest.StartHTTP(t, joining)
	for user, column := range columnOf {
		p := s.prober(t, other, user)
		for _, row := range rows {
			for _, probe := range allProbes {
				want := strings.Contains(row.may[column], operationLetters[probe.needs])
				if probe.resource != row.resource || want && probe.harms {
					continue
				}
				p.answer = ""
				if got := probe.isAllowed(p, row.name); got != want {
					t.Errorf("%s, %v %s, %s: allowed is %t %s", user, row.resource, row.name, probe.name, got, p.answer)
				}
			}
		}
	}

	s.send("visits", visit("home", 3))
	s.reaches("SELECT page, n FROM totals", "home,3")
}

// fails returns the error of a command.
func (sh queryShell) fails(stdin, line string, parts ...string) string {
	sh.t.Helper()
	r := sh.run(stdin, strings.Fields(line)...)
	if r.status == 0 {
		sh.t.Fatalf("%s has succeeded:\n%s", line, r.text())
	}
	contains(sh.t, r.stderr, parts...)
	return r.stderr
}

func TestReaderCannotTakeTheRecordsOfOthers(t *testing.T) {
	s := startSecureQueries(t)
	s.startTotals()
	s.says("consume visits --group billing --from-beginning -n 1")
	ann := s.addUser("ann", "role add reader ann")
	contains(t, ann.says("group describe billing").stdout, "visits")
	ann.fails("", "group reset billing --to latest --yes", "billing")
	for _, group := range []string{"billing", "anne", "console-consumer"} {
		ann.fails("", "consume visits -n 1 --from-beginning --group "+group, "GROUP_AUTHORIZATION_FAILED")
		contains(t, s.run("", "user", "why", "ann", "read", "group:"+group).stdout, "denied")
	}
	for _, group := range []string{"ann", "ann-test", "ann.report", "console-consumer-4711"} {
		contains(t, ann.says("consume visits -n 1 --from-beginning --group "+group).stdout, "home")
		contains(t, s.says("user why ann read group:"+group).stdout, "allowed")
	}
	contains(t, s.says("consume visits --group billing -n 1").stdout, "00:02")
}

// A SELECT waits for the queries that write its topics, although their offsets and internal topics are hidden from its user.
func TestSelectOfConsoleAwaitsHiddenQuery(t *testing.T) {
	s := startSecureQueries(t)
	s.send("visits", visit("home", 1))
	s.sql("CREATE TABLE minutes AS SELECT at, COUNT(*) AS n FROM visits GROUP BY at")
	s.reaches("SELECT COUNT(*) FROM minutes", "1")
	password := filepath.Join(s.files, "password")
	apptest.WriteFile(t, password, "secret")
	s.says("user create ann --password-file " + password + " --dir " + t.TempDir())
	s.says("user allow ann --consume * --right describeconfigs=* --right describe=cluster")
	if _, err := s.node.Web.Monitor().Refresh(t.Context()); err != nil {
		t.Fatal(err)
	}
	ann := (&apptest.Browser{T: t, Daemon: s.node, Client: apptest.WebClient(t, s.node)}).LogIn("ann", "secret")
	for minute := 2; minute < 5; minute++ {
		s.send("visits", visit("home", minute))
		answer := ann.Text("POST /v1/sql", `{"sql":"SELECT COUNT(*) FROM minutes"}`)
		isBehind := strings.Contains(answer, "offsets behind") || strings.Contains(answer, "open transaction") // on a busy machine
		if !strings.Contains(answer, fmt.Sprintf(`[["%d"]]`, minute)) && !isBehind || strings.Contains(answer, "uthoriz") {
			t.Fatalf("after %d visits: %s", minute, answer)
		}
	}
}

func TestOwnedTopicsKeepTheirState(t *testing.T) {
	sh := newQueryShell(t)
	if hint := sh.fails("", "consume _schemas", "Gregor creates it"); strings.Contains(hint, "topic create") {
		t.Errorf("the hint is %s", hint)
	}
	for _, topic := range []string{"_schemas", "_connect-configs", "_connect-offsets", "_connect-status", "_gregor-snapshots"} {
		sh.fails("", "topic create "+topic+" -c cleanup.policy=delete", "which it would lose", "keep cleanup.policy=compact")
		sh.says("topic create " + topic)
	}
	sh.fails("", "topic create __share_group_state -c retention.ms=1000", "keep retention.ms=-1")
	sh.startTotals()
	sh.sql("CREATE TABLE minutes AS SELECT at, COUNT(*) AS n FROM visits GROUP BY at")
	sh.reaches("SELECT COUNT(*) FROM minutes", "2")

	topics := slices.DeleteFunc(sh.state(), func(name string) bool { return auth.OwnedTopic(name) == nil })
	for _, topic := range append(topics, "_schemas", "_connect-offsets", "_gregor-snapshots", "__consumer_offsets", "__transaction_state") {
		changes := []string{"-c cleanup.policy=delete -c retention.ms=1000", "-c cleanup.policy=compact,delete -c retention.bytes=1",
			"-c ack.durability=memory", "-c unclean.leader.election.enable=true"}
		if strings.HasSuffix(topic, "-repartition") {
			changes = append(changes, "-c cleanup.policy=compact")
		} else {
			changes = append(changes, "--unset cleanup.policy --unset retention.ms")
		}
		for _, change := range changes {
			sh.fails("", "topic alter "+topic+" --yes "+change, "which it would lose")
		}
		sh.fails("", "topic alter "+topic+" --yes -p 60", "partitions")
		sh.says("topic alter " + topic + " -c segment.ms=3600000")
	}
	sh.says("topic alter totals --yes -c cleanup.policy=compact,delete") // an output is the user's
}

// Before 0.10, retention could delete the start of the registry's topic.
func TestRegistrySkipsTheIDsOfLostSchemas(t *testing.T) {
	sh := newQueryShell(t)
	sh.send("_schemas", `{"keytype":"SCHEMA","subject":"lost","version":1,"magic":1} {"subject":"lost","version":1,"id":1,"schema":"\"int\""}`)
	for deadline := time.Now().Add(time.Minute); sh.run("", "topic", "trim", "_schemas", "--before", "latest", "--yes").status != 0; {
		done := make(chan error)
		sh.node.Node.Controller.Edit(func(e *controller.Editor) error {
			return e.Configure("_schemas", map[string]*string{"cleanup.policy": new("delete")})
		}, func(_ int64, err error) { done <- err })
		if err := <-done; err != nil || time.Now().After(deadline) {
			t.Fatal("cannot trim the topic:", err)
		}
	}
	answer := apptest.Schemas(t, http.DefaultClient, sh.node, "", "POST /subjects/new/versions", `{"schema":"\"string\""}`)
	contains(t, answer, `"id":500002,`)
	sh.fails("", "topic trim _schemas --before latest --yes", "only compaction removes its records")
}

func TestServiceRoleServesSeparateRegistryAndWorker(t *testing.T) {
	s := startSecureQueries(t)
	s.send("visits", visit("home", 1), visit("home", 2))
	outside := s.addUser("outside", "user allow outside --produce * --consume * --group * --right write=transactional-id:* "+
		"--right describeconfigs=* --right alterconfigs=* --right describe=cluster")
	registry, connect := porttest.Address(), porttest.Address()
	outside.process("registry", "--listen", registry)
	settings := filepath.Join(s.files, "worker.properties")
	apptest.WriteFile(t, settings, "connector.state.dir="+t.TempDir())
	outside.process("connect", "--listen", connect, "--config", settings)
	outside.set(command.RegistryVariable, "http://"+registry)
	outside.set(command.ConnectVariable, "http://"+connect)
	schema := filepath.Join(s.files, "s.avsc")
	apptest.WriteFile(t, schema, `"string"`)
	const grant = "role add gregor-service USER"
	outside.eventually("gregor "+grant, "schema", "register", "s", schema)
	outside.within(time.Minute, func(r result) bool { return r.status == 0 }, "connector", "list")
	outside.rejection("gregor "+grant, perPage)

	s.says(strings.Replace(grant, "USER", "outside", 1))
	outside.says("schema register s " + schema)
	outside.sql(perPage)
	outside.reaches("SELECT page, n FROM totals", "home,2")
	outside.sql("DROP QUERY totals")
	s.awaitNoState()
}
