package web_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
)

// unaudited matches the routes that change nothing that the audit log is for.
var unaudited = regexp.MustCompile(`^(GET |/|` + // they only read
	`POST /registry/($|compatibility/|subjects/\{subject\}$)|PUT /connect/connector-plugins/|` + // they only compare
	`POST /v1/sql(/rows|/next)?$|` + // they only read and propose
	`POST /rest/topics/|POST /.*/(records|records:batch|replay)$|` + // they write records
	`\w+ /rest/consumers/|\w+ /v1/session$)`) // a client's own state

// auditWalk makes changes, and checks their entries.
type auditWalk struct {
	*apptest.Browser
	seen   map[string]bool // the ids of entries
	routes *http.ServeMux  // the routes that have to be audited
	left   map[string]bool // those that have not been used yet
}

// next waits for a new entry with the sentence.
func (w *auditWalk) next(sentence string) console.AuditEntry {
	w.T.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		entries := apptest.Fetch[console.List[console.AuditEntry]](w.Browser, "GET /v1/audit?limit=500", "").Items
		i := slices.IndexFunc(entries, func(e console.AuditEntry) bool { return !w.seen[e.ID] && e.Sentence == "ANONYMOUS "+sentence })
		if i >= 0 {
			w.seen[entries[i].ID] = true
			return entries[i]
		} else if time.Now().After(deadline) {
			w.T.Fatalf("no entry says %q; the newest are %+v", sentence, entries[:min(3, len(entries))])
		}
	}
}

// change repeats a request until it succeeds, and waits for its entry.
func (w *auditWalk) change(request, body, sentence string) console.AuditEntry {
	w.T.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, _ := http.NewRequest(method, path, nil)
	_, route := w.routes.Handler(r)
	delete(w.left, route)
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		if got := w.Text(request, body); strings.HasPrefix(got, "20") {
			return w.next(sentence)
		} else if _, err := w.Daemon.Web.Monitor().Refresh(w.T.Context()); err != nil || time.Now().After(deadline) {
			w.T.Fatalf("%s: %s, %v", request, got, err)
		}
	}
}

// TestEveryChangeIsAudited makes a change through each HTTP route. It fails for a new route until that is used here, or
// excused in unaudited. A test in test/released keeps the list of routes complete.
func TestEveryChangeIsAudited(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	static := config.Static{"listeners": "127.0.0.1:0", "audit.log.max.bytes": "1000000", "offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"auto.replica.rebalance.enable": "false", "auto.leader.rebalance.enable": "false", "link.sync.interval.ms": "200"}
	d := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}, dir)
	w := &auditWalk{&apptest.Browser{T: t, Daemon: d, Client: new(http.Client)}, map[string]bool{}, http.NewServeMux(), map[string]bool{}}
	list, err := os.ReadFile("../../../test/released/routes.txt")
	if err != nil {
		t.Fatal(err)
	}
	for route := range strings.Lines(strings.ReplaceAll(string(list), "{}", "{version}")) {
		if route = strings.TrimSpace(route); !strings.ContainsAny(route, "#?") && route != "" && !unaudited.MatchString(route) {
			w.routes.Handle(route, http.NotFoundHandler())
			w.left[route] = true
		}
	}
	for _, walk := range []func(){w.topics, w.trash, w.proxy, w.access, w.groups, w.schemas, func() { w.connectors(dir) }, w.queries, w.links, w.nodes} {
		walk()
	}
	if len(w.left) > 0 {
		t.Errorf("nothing shows that these routes are audited: %v", w.left)
	}
	for _, e := range apptest.Fetch[console.List[console.AuditEntry]](w.Browser, "GET /v1/audit?limit=500", "").Items {
		if strings.Contains(e.Change, "hunter2") || !w.seen[e.ID] && regexp.MustCompile(`password|user|schema for s-|members|ended a`).MatchString(e.Sentence) {
			t.Errorf("unexpected entry %+v", e)
		}
	}
}

func (w *auditWalk) trash() {
	w.change("POST /v1/topics", `{"name":"slip","partitions":1}`, "created slip")
	w.Want("POST /v1/topics/slip/records", `{"partition":0,"value":{"text":"hunter2"}}`, "200")
	w.change("DELETE /v1/topics/slip", "", "deleted slip")
	id := apptest.Fetch[console.Trash](w.Browser, "GET /v1/trash", "").Items[0].ID
	w.change("POST /v1/trash/"+id+"/restore", `{"as":"back"}`, "asked to restore back from the entry "+id+" of the trash")
	w.Until("GET /v1/trash", `"stage":"done"`)
	if _, err := admin.New(w.Kafka(), time.Minute).Trash.Restore(w.T.Context(), wire.TrashCommand{ID: id}, time.Minute, func(wire.TrashRestore) {}); err != nil {
		w.T.Fatal(err)
	}
	w.next("restored slip from the entry " + id + " of the trash")
	w.change("DELETE /v1/trash/"+id, "", "discarded the entry "+id+" of the trash")
	w.change("DELETE /v1/trash", "", "emptied the trash")
}

func (w *auditWalk) topics() {
	w.change("POST /v1/topics", `{"name":"t","partitions":1}`, "created t")
	w.change("PATCH /v1/topics/t", `{"partitions":2}`, "added partitions to t")
	w.change("PATCH /v1/topics/t/config", `{"config":{"retention.ms":"86400000"}}`, "changed the configs of t")
	for range 3 {
		w.Want("POST /v1/topics/t/records", `{"partition":0,"value":{"text":"hunter2"}}`, "200")
	}
	w.change("DELETE /v1/topics/t/records?before=1&partition=0", "", "deleted records of t")
	if err := w.Kafka(kgo.AllowAutoTopicCreation()).ProduceSync(w.T.Context(), &kgo.Record{Topic: "auto"}).FirstErr(); err != nil {
		w.T.Fatal(err)
	}
	w.next("created auto")
	w.change("DELETE /v1/topics/auto", "", "deleted auto")
	w.change("POST /v1/problems/dismiss", `{"id":"x","for":"1h"}`, "changed the configs of the cluster")
}

// queries makes the one change of a query that is not a change of a connector.
func (w *auditWalk) queries() {
	const application = "sql-gone-n0123456789ab"
	const leftover = application + "-group-changelog"
	w.change("POST /v1/topics", `{"name":"`+leftover+`","partitions":1}`, "created "+leftover)
	w.change("POST /v1/queries", `{"sql":"DROP QUERY `+application+`"}`, "deleted "+leftover)
}

func (w *auditWalk) links() {
	w.Link("old")
	w.next("created the link old")
	w.change("POST /v1/links/old/pause", "", "paused the link old")
	w.change("POST /v1/links/old/resume", "", "resumed the link old")
	w.change("POST /v1/links/old/promote", "{}", "promoted the link old")
	w.next("asked to promote the link old")
	w.Link("lost")
	w.change("POST /v1/links/lost/failover", "", "failed over the link lost")
}

func (w *auditWalk) proxy() {
	cluster := "/rest/v3/clusters/" + w.Daemon.Node.ClusterID()
	w.change("POST "+cluster+"/topics", `{"topic_name":"p"}`, "created p")
	w.change("PATCH "+cluster+"/topics/p", `{"partitions_count":2}`, "added partitions to p")
	for _, c := range [][3]string{{"/topics/p/configs", "retention.ms", "p"}, {"/broker-configs", "log.retention.ms", "the cluster"}, {"/brokers/0/configs", "log.retention.ms", "node 0"}} {
		path, key, sentence := cluster+c[0], c[1], "changed the configs of "+c[2]
		w.change("PUT "+path+"/"+key, `{"value":"3600000"}`, sentence)
		w.change("POST "+path+":alter", `{"data":[{"name":"`+key+`","value":"7200000"}]}`, sentence)
		w.change("DELETE "+path+"/"+key, "", sentence)
	}
	w.change("POST "+cluster+"/acls", `{"resource_type":"TOPIC","resource_name":"p","pattern_type":"LITERAL","principal":"User:bob","host":"*","operation":"READ","permission":"ALLOW"}`, "added ACLs for User:bob")
	w.change("DELETE "+cluster+"/acls?resource_type=TOPIC&pattern_type=ANY&principal=User:bob&operation=ANY&permission=ANY", "", "removed ACLs of User:bob")
	w.change("DELETE "+cluster+"/topics/p", "", "deleted p")
}

func (w *auditWalk) access() {
	w.change("POST /v1/users", `{"name":"ann","password":"hunter2"}`, "created the user ann")
	w.change("POST /v1/users", `{"name":"ann","password":"hunter2","replace":true}`, "changed the password of ann")
	w.change("POST /v1/roles", `{"name":"sales"}`, "created the role sales")
	w.change("PUT /v1/roles/sales/members/ann", "", "gave the role sales to ann")
	w.change("DELETE /v1/roles/sales/members/ann", "", "took the role sales from ann")
	w.change("DELETE /v1/roles/sales", "", "deleted the role sales")
	const rights = `{"principal":"User:ann","rights":["read=t"]}`
	w.change("POST /v1/access/allow", rights, "added ACLs for User:ann")
	w.change("POST /v1/access/deny", rights, "added ACLs for User:ann")
	w.change("POST /v1/access/revoke", rights, "removed ACLs of User:ann")
	w.change("PATCH /v1/quotas", `{"entity":["user=ann"],"limits":{"produce":"10MB"}}`, "changed the quotas of ann")
	w.change("DELETE /v1/users/ann", "", "deleted the password of ann")
}

func (w *auditWalk) groups() {
	var first kadm.Offsets
	first.AddOffset("t", 0, 1, -1)
	if err := kadm.NewClient(w.Kafka()).CommitAllOffsets(w.T.Context(), "g", first); err != nil {
		w.T.Fatal(err)
	}
	w.next("set the offsets of the group g")
	for range 2 {
		if e := w.change("POST /v1/groups/g/offsets", `{"topic":"t","partitions":[0],"to":"end"}`, "set the offsets of the group g"); !strings.Contains(e.Change, `"Offset":"3"`) || !strings.Contains(e.Change, `"Topic":"t"`) {
			w.T.Errorf("the entry lacks the topic or the offset: %s", e.Change)
		}
	}
	w.change("DELETE /v1/groups/g", "", "deleted the group g")
	w.change("PATCH /v1/groups/g/config", `{"config":{"share.auto.offset.reset":"earliest"}}`, "changed the configs of g")
	for _, group := range []string{"leaving", "removed"} {
		member := w.Kafka(kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"))
		if err := member.PollFetches(w.T.Context()).Err(); err != nil {
			w.T.Fatal(err)
		}
		if id, _ := member.GroupMetadata(); group == "removed" {
			w.change("DELETE /v1/groups/removed/members/"+id, "", "removed members from the group removed")
		}
		member.Close()
	}
	producer := w.Kafka(kgo.TransactionalID("tx"))
	if err := errors.Join(producer.BeginTransaction(), producer.ProduceSync(w.T.Context(), &kgo.Record{Topic: "t"}).FirstErr()); err != nil {
		w.T.Fatal(err)
	}
	w.change("DELETE /v1/transactions/tx", "", "aborted the transaction of tx")
}

func (w *auditWalk) schemas() {
	const schema = `{"schema":"\"string\""}`
	if e := w.change("POST /registry/subjects/s-value/versions", schema, "registered a schema for s-value"); !strings.Contains(e.Change, `"ID":"1"`) {
		w.T.Errorf("the entry lacks the id: %s", e.Change)
	}
	w.Want("POST /registry/subjects/s-value/versions", schema, "200") // no change, so no entry
	for path, of := range map[string]string{"": "the cluster", "/s-value": "s-value"} {
		w.change("PUT /registry/config"+path, `{"compatibility":"NONE"}`, "changed the schema settings of "+of)
		w.change("DELETE /registry/config"+path, "", "reset the schema settings of "+of)
		w.change("PUT /registry/mode"+path, `{"mode":"READONLY"}`, "changed the registry's mode for "+of)
		w.change("DELETE /registry/mode"+path, "", "reset the registry's mode for "+of)
	}
	w.change("DELETE /registry/subjects/s-value/versions/1", "", "deleted a schema of s-value")
	w.change("POST /rest/v3/clusters/"+w.Daemon.Node.ClusterID()+"/topics/t/records", `{"value":{"type":"AVRO","schema":"\"int\"","data":1}}`, "registered a schema for t-value")
	w.change("DELETE /registry/subjects/t-value", "", "deleted the schemas of t-value")
}

func (w *auditWalk) connectors(dir string) {
	const c = " /connect/connectors/c"
	appendLine(w.T, dir+"/in", "x")
	options := strings.Replace(apptest.FileConnector("Source", dir+"/in", "lines"), "{", `{"x.password":"hunter2",`, 1)
	w.change("POST /connect/connectors", `{"name":"c","config":`+options+`}`, "created the connector c")
	w.Until("GET /v1/audit", "registered a schema for lines-value") // by the converter
	w.change("PUT"+c+"/config", options, "configured the connector c")
	w.change("PATCH"+c+"/config", `{"batch.size":"5"}`, "configured the connector c")
	w.change("POST"+c+"/restart", "", "restarted the connector c")
	w.change("POST"+c+"/tasks/0/restart", "", "restarted a task of the connector c")
	w.change("PUT"+c+"/pause", "", "paused the connector c")
	w.change("PUT"+c+"/resume", "", "resumed the connector c")
	w.change("PUT"+c+"/topics/reset", "", "reset the list of topics of the connector c")
	w.change("PUT"+c+"/stop", "", "stopped the connector c")
	w.change("PATCH"+c+"/offsets", fmt.Sprintf(`{"offsets":[{"partition":{"filename":%q},"offset":{"position":0}}]}`, dir+"/in"), "moved the offsets of the connector c")
	w.change("DELETE"+c+"/offsets", "", "reset the offsets of the connector c")
	w.change("PUT /connect/admin/loggers/root", `{"level":"DEBUG"}`, "set the log level of root")
	w.change("DELETE"+c, "", "deleted the connector c")
	w.change("POST /connect/connectors", `{"name":"d","initial_state":"STOPPED","config":{"connector.class":"Counter"}}`, "created the connector d")
	w.change("POST /connect/connectors/d/snapshots", `{"tables":["public.t"]}`, "asked for snapshots of the connector d")
	w.change("DELETE /connect/connectors/d/snapshots", "", "cancelled the snapshots of the connector d")
	w.change("POST /connect/connectors/d/verifications", `{"repair":true}`, "asked to verify the tables of the connector d")
	w.change("DELETE /connect/connectors/d/verifications", "", "cancelled the verifications of the connector d")
	w.change("PATCH /connect/connectors/d/offsets",
		`{"offsets":[{"partition":{"gregor.mismatch":"public.t"},"offset":{"latest":[{"number":1}]}}]}`, "moved the offsets of the connector d")
	w.change("DELETE /connect/connectors/d/mismatches/public.t", "", "dismissed a warning about a table of the connector d")
	w.change("PATCH /connect/connectors/d/config", `{"slot.name":"s"}`, "configured the connector d")
	w.change("DELETE /connect/connectors/d/with-slot", "", "dropped the replication slot of, and deleted, the connector d")
}

func (w *auditWalk) nodes() {
	second := apptest.Start(w.T, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0", "join": w.Daemon.Addresses()[0].String()}})
	w.change("POST /v1/topics", `{"name":"e","partitions":1,"replicas":2}`, "created e")
	brokers := kadm.NewClient(w.Kafka())
	topics, err := brokers.ListTopics(w.T.Context(), "e")
	if err != nil {
		w.T.Fatal(err)
	}
	var reversed kadm.AlterPartitionAssignmentsReq
	leader := topics["e"].Partitions[0].Leader
	reversed.Assign("e", 0, []int32{1 - leader, leader})
	if _, err := brokers.AlterPartitionAssignments(w.T.Context(), reversed); err != nil {
		w.T.Fatal(err)
	}
	w.next("moved replicas of e")
	w.Until("GET /v1/topics/e/partitions", fmt.Sprintf(`"replicas":[%d,%d]`, 1-leader, leader))
	w.change("POST /v1/leaders/elect?topic=e", "", "elected leaders for e")
	w.change("PUT /v1/topics/e/replicas", `{"replicas":1}`, "moved replicas of e")
	w.change("PUT /v1/topics/e/partitions/0/replicas", `{"nodes":[0]}`, "moved replicas of e")
	w.Until("GET /v1/topics/e/partitions", `"replicas":[0]`)
	w.change("PUT /v1/nodes/1/drain", "", "drained node 1")
	w.change("DELETE /v1/nodes/1/drain", "", "undid the drain of node 1")
	w.change("PUT /v1/nodes/1/maintenance", `{"for":"10m"}`, "began the maintenance of node 1 for 10 min")
	w.change("DELETE /v1/nodes/1/maintenance", "", "ended the maintenance of node 1")
	w.change("PATCH /v1/nodes/0/config", `{"config":{"log.retention.ms":"60000000"}}`, "changed the configs of node 0")
	w.change("PATCH /v1/cluster/config", `{"config":{"log.retention.ms":"60000000"}}`, "changed the configs of the cluster")
	if err := second.Close(); err != nil {
		w.T.Fatal(err)
	}
	w.Until("GET /v1/nodes/1", `"state":"fenced"`)
	var stuck kadm.AlterPartitionAssignmentsReq
	stuck.Assign("e", 0, []int32{1})
	if _, err := kadm.NewClient(w.Kafka()).AlterPartitionAssignments(w.T.Context(), stuck); err != nil {
		w.T.Fatal(err)
	}
	w.next("moved replicas of e")
	w.change("DELETE /v1/topics/e/moves", "", "moved replicas of e")
	w.change("DELETE /v1/topics/e", "", "deleted e")
	w.change("DELETE /v1/nodes/1", "", "removed node 1")
}

// A browser that does not trust the cluster's authority keeps making such connections while the console is open.
func TestDistrustfulClientIsNoFailedLogin(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	d := apptest.StartHTTP(t, c)
	if _, err := http.Get(d.Web.URL()); err == nil {
		t.Fatal("the client trusts the node")
	}
	if conn, err := tls.Dial("tcp", d.Addresses()[0].String(), &tls.Config{MaxVersion: tls.VersionTLS12}); err == nil {
		t.Fatal("the client trusts the node", conn.Close())
	}
	apptest.Get(t, &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}, d.Web.URL()+"/metrics", "admin", "wrong")
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if text := apptest.ReadFile(t, c.FS, "/data/audit.log"); strings.Count(text, "gregor.authentication") != 1 || strings.Contains(text, "TLS") {
		t.Errorf("only the wrong password is a failed login:\n%s", text)
	}
}
