package console_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestConsoleAnswersWithoutNullLists(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	for range 2 { // the cluster is empty in the first round, and has a topic in the second
		apptest.Fetch[console.Session](b, "GET /v1/session", "")
		apptest.Fetch[console.Problems](b, "GET /v1/problems", "")
		apptest.Fetch[console.Nodes](b, "GET /v1/nodes", "")
		apptest.Fetch[console.Clients](b, "GET /v1/clients", "")
		apptest.Fetch[console.Series](b, "GET /v1/series?name=cpu,bytes_in&for=7d", "")
		apptest.Fetch[console.List[diagnose.Event]](b, "GET /v1/changes", "")
		apptest.Fetch[console.List[console.Found]](b, "GET /v1/find?q=a", "")
		apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?internal=true", "")
		apptest.Fetch[console.List[console.Group]](b, "GET /v1/groups", "")
		apptest.Fetch[console.List[console.Transaction]](b, "GET /v1/transactions", "")
		apptest.Fetch[console.List[console.User]](b, "GET /v1/users", "")
		apptest.Fetch[console.List[console.Role]](b, "GET /v1/roles", "")
		apptest.Fetch[console.List[console.Rule]](b, "GET /v1/acls", "")
		apptest.Fetch[console.List[console.AuditEntry]](b, "GET /v1/audit", "")
		b.Text("POST /v1/topics", `{"name":"a"}`)
		apptest.Fetch[console.TopicDetail](b, "GET /v1/topics/a", "")
		apptest.Fetch[console.List[console.Partition]](b, "GET /v1/topics/a/partitions", "")
		apptest.Fetch[console.List[console.Reader]](b, "GET /v1/topics/a/consumers", "")
		apptest.Fetch[console.Histogram](b, "GET /v1/topics/a/histogram", "")
		apptest.Fetch[console.Produced](b, "POST /v1/topics/a/records", `{"value":{"text":"x"}}`)
		apptest.Fetch[console.Record](b, "GET /v1/topics/a/records/0/0", "")
	}
	b.Want("GET /v1/openapi.json", "", `"/v1/topics/{topic}/records"`)
	b.With("If-None-Match", b.Open("GET /v1/session", "").Header.Get("ETag")).Want("GET /v1/session", "", "304")
}

func TestConsoleManagesTopics(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics?dry_run=true", `{"name":"orders","partitions":2}`, "gregor topic create orders -p 2")
	b.Want("GET /v1/topics/orders", "", "404")
	b.Fill("orders", 9)
	b.Want("POST /v1/topics", `{"name":"orders"}`, "409", "topic_exists")
	b.Want("POST /v1/topics", `{"name":"my topic"}`, "400", `"field":"name"`)
	b.Want("POST /v1/topics", `{"name":"x","partitons":3}`, "400", "partitons")
	b.Want("GET /v1/topics/ordres", "", "404", `"nearest":"orders"`)
	b.Want("PATCH /v1/topics/orders", `{"partitions":4}`, "200", "keys move")
	b.Want("PATCH /v1/topics/orders/config", `{"config":{"retention.ms":"86400000"}}`, "becomes 1 day", `"warnings":[]`)
	b.Want("PATCH /v1/topics/orders/config?dry_run=true", `{"config":{"retention.ms":"0"}}`, "Topic orders loses up to 9 records")
	b.Fill("prices", 1)
	if err := b.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "prices", Key: []byte("k0")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.Want("PATCH /v1/topics/prices/config?dry_run=true", `{"config":{"cleanup.policy":"compact"}}`, "last record of each key", `"irreversible":true`)
	b.Want("DELETE /v1/topics/prices", "", "200")
	b.Want("GET /v1/topics/orders", "", `"partitions":4`, `"records":9`, `"retention_ms":86400000`)
	b.Want("GET /v1/topics/orders/config", "", `"text":"1 day","default":"604800000","set":true`)
	b.Want("GET /v1/changes", "", "retention.ms of orders changed from 7 days to 1 day")
	b.Want("DELETE /v1/topics/orders/records?before=2&partition=0", "", "2 records of orders are deleted")
	b.Want("GET /v1/topics/orders/records/0/1", "", "404", "record_deleted")
	b.Want("DELETE /v1/topics/orders?dryrun=true", "", "400", "unknown parameter")
	b.Want("DELETE /v1/topics/orders?dry_run=true;", "", "400", "invalid query")
	b.Want("DELETE /v1/topics/orders?dry_run=true", "", "7 records")
	b.Want("DELETE /v1/topics/orders", "", "200")
	b.Want("GET /v1/topics/orders", "", "404", "orders was deleted ", " s ago")

	for _, name := range []string{"b", "c", "d"} {
		b.Want("POST /v1/topics", `{"name":"`+name+`"}`, "200")
	}
	first := apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?limit=2", "")
	b.Want("POST /v1/topics", `{"name":"a"}`, "200") // must not shift the next page
	if next := apptest.Fetch[console.List[console.Topic]](b, "GET /v1/topics?limit=2&cursor="+first.Next,
		""); len(next.Items) != 1 ||
		next.Items[0].Name != "d" || next.Total != 4 {
		t.Errorf("second page: %+v", next)
	}
}

func TestConsoleExplainsLag(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console.lag.warning.ms=50", "group.initial.rebalance.delay.ms=0")
	b.Fill("orders", 30)
	consumer := b.Kafka(kgo.ConsumerGroup("bill/ing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ClientID("billing-1"), kgo.SoftwareNameAndVersion("shop", "1.2"))
	first := consumer.PollRecords(t.Context(), 1).Records()[0]
	if err := consumer.CommitRecords(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	const group = "/v1/groups/bill%2Fing"
	b.Until("GET /v1/problems", " min behind")
	waited := *apptest.Fetch[console.GroupDetail](b, "GET "+group, "").LagSeconds
	if oldest := time.Since(first.Timestamp).Seconds() + 3; waited < 59*60 || waited > oldest { // each second has a record
		t.Errorf("the group is %.0f s behind, but its records are from an hour ago", waited)
	}
	b.Until("GET "+group, "billing-1 is connected, but has committed nothing")
	if g := apptest.Fetch[console.GroupDetail](b, "GET "+group, ""); g.Lag != 29 || !g.LagUpTo || !g.Behind || len(g.Offsets) != 3 {
		t.Errorf("group: %+v", g)
	}
	b.Want("GET /v1/cluster", "", "One thing needs attention", `"groups_behind":1`)
	b.Want("GET /v1/topics/orders/consumers", "", `"group":"bill/ing"`, `"lag":29`)
	b.Want("GET /v1/clients", "", `{"software":"shop","versions":["1.2"],"programs":["billing-1"]`)
	b.Want("POST /v1/problems/dismiss", `{"id":"group_behind/bill/ing","for":"1h"}`, "200")
	b.Want("GET /v1/problems", "", `"items":[]`, `"dismissed":[{"id":"group_behind/bill/ing"`)

	move := `{"topic":"orders","to":"end"}`
	b.Want("POST "+group+"/offsets?dry_run=true", move, `"members":1`, `"skipped":29`)
	b.Want("POST "+group+"/offsets", move, "409", "group_in_use")
	b.Want("DELETE "+group, "", "409", "group_in_use")
	go consumer.Close()
	b.Want("POST "+group+"/offsets", `{"topic":"orders","to":"end","when_empty":true}`, "200", "skips 29 records")
	b.Want("GET "+group, "", `"lag":0`, `"diagnosis":null`, "billing-1 on 127.0.0.1 left")
	b.Want("DELETE "+group, "", "200")
}

func TestConsoleWarnsAboutStateOfStreamApplication(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 3)
	brokers := admin.New(b.Kafka(), time.Minute)
	changelog := admin.NewTopic{Name: "app-counts-changelog", Partitions: 1, Replication: 1,
		Configs: map[string]*string{"cleanup.policy": new("compact"), "message.timestamp.type": new("CreateTime")}}
	if _, err := brokers.CreateTopic(t.Context(), changelog); err != nil {
		t.Fatal(err)
	}
	for group, want := range map[string]string{"app": "gregor streams reset app", "billing": `"warnings":[]`} {
		if err := brokers.Groups.ResetGroup(t.Context(), group, []admin.OffsetReset{{Topic: "orders"}}, false); err != nil {
			t.Fatal(err)
		}
		b.Until("GET /v1/groups/"+group, `"orders"`)
		b.Want("POST /v1/groups/"+group+"/offsets?dry_run=true", `{"topic":"orders","to":"beginning"}`, want)
		b.Want("DELETE /v1/groups/"+group+"?dry_run=true", "", want)
	}
}

func TestConsoleShowsTransactions(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "transaction.state.log.num.partitions=1")
	b.Fill("orders", 0)
	producer := b.Kafka(kgo.TransactionalID("tx"))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	} else if err := producer.ProduceSync(t.Context(),
		&kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/transactions", `"partitions":[{"topic":"orders","partition":0}]`)
	b.Want("GET /v1/topics/orders/records", "", `"transaction":"open"`)
	b.Want("POST /v1/topics/orders/replay?dry_run=true", `{}`, `"matches":0`, `"done":true`)
	b.Want("DELETE /v1/transactions/tx", "", "200")
	b.Until("GET /v1/topics/orders/records", `"transaction":"aborted"`)
	b.Want("GET /v1/topics/orders/records/0/1", "", "404", "end of a transaction")
}

func TestConsoleSettingsRestrictIt(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console=read-only", "console.messages=off")
	apptest.CreateTopics(t, b.Daemon, nil, 1, 1, "t")
	b.Want("GET /v1/topics/t", "", "200", `"may":["read","describe_configs"]`)
	for _, request := range []string{"DELETE /v1/topics/t", "POST /v1/topics/t/records", "POST /v1/users"} {
		b.Want(request, "{}", "403", "read_only")
	}
	for _, path := range []string{"records", "records/0/0", "records/0/0/value", "download"} {
		b.Want("GET /v1/topics/t/"+path, "", "403", "messages_off")
	}
	apptest.StartConsole(t, "console=off").Want("GET /v1/session", "", "404")
}

func TestConsoleManagesQuotas(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	const ann = `{"entity":["user=ann","client-id=*"],"limits":`
	b.Want("PATCH /v1/quotas?dry_run=true", ann+`{"produce":"10MB"}}`, "producing is limited to 10", "gregor quota set user=ann")
	b.Want("GET /v1/quotas", "", `"total":0`)
	b.Want("PATCH /v1/quotas", ann+`{"produce":"10MB","cpu":"50"}}`, "200 ")
	b.Until("GET /v1/quotas", `"entity":["user=ann","client-id=*"],"limits":{"cpu":"50%","produce":"10`)
	b.Want("PATCH /v1/quotas", ann+`{"produce":"none"}}`, "the limit on producing is removed")
	b.Until("GET /v1/quotas", `"limits":{"cpu":"50%"}`)
	b.Want("PATCH /v1/quotas", ann+`{"produce":"lots"}}`, "400 ", "such as 500kB")
	b.Want("PATCH /v1/quotas", ann+`{"connections":"5"}}`, "400 ", "ip=ADDRESS")
	b.Want("PATCH /v1/quotas", `{"entity":[],"limits":{"cpu":"5"}}`, "400 ", `"field":"entity"`)
}

func TestConsoleShowsShareGroups(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "share.coordinator.state.topic.num.partitions=1")
	b.Want("POST /v1/topics", `{"name":"jobs","partitions":1}`, "200 ")
	for range 5 {
		b.Want("POST /v1/topics/jobs/records", `{"value":{"text":"job"}}`, "200 ")
	}
	b.Want("PATCH /v1/groups/workers/config", `{"config":{"share.auto.offset.reset":"earliest"}}`,
		"gregor config set --group workers share.auto.offset.reset=earliest")
	b.Until("GET /v1/groups/workers/config", `"value":"earliest","text":"earliest","default":"latest","set":true`)
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.Daemon.Addresses()[0].String()), kgo.ShareGroup("workers"),
		kgo.ConsumeTopics("jobs"), kgo.ClientID("worker"))
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	jobs := worker.PollFetches(t.Context()).Records()
	if len(jobs) != 5 {
		t.Fatalf("the worker got %d jobs, want 5", len(jobs))
	}
	worker.MarkAcks(kgo.AckAccept, jobs[0], jobs[2], jobs[3])
	if err := worker.FlushAcks(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/groups/workers", `"type":"share","state":"Stable","members":1,"topics":["jobs"],"lag":2`)
	b.Want("GET /v1/groups/workers", "", `"client":"worker"`, `"committed":"1"`, `"dead_letters":0`)
	worker.MarkAcks(kgo.AckReject, jobs[1])
	if err := worker.FlushAcks(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Until("GET /v1/groups/workers", `"dead_letters":1`)
}

func TestConsoleFollowsACLs(t *testing.T) {
	t.Parallel()
	stranger, admin := apptest.StartSecureConsole(t)
	for _, topic := range []string{"orders", "salaries"} {
		admin.Want("POST /v1/topics", `{"name":"`+topic+`"}`, "200")
		admin.Want("POST /v1/topics/"+topic+"/records", `{"value":{"text":"x"}}`, "200")
	}
	admin.Want("POST /registry/subjects/salaries-value/versions", `{"schema":"\"int\""}`, "200")
	admin.Until("GET /v1/find?q=salaries", "salaries-value")
	admin.Want("POST /v1/roles", `{"name":"sales"}`, "200")
	admin.Want("PUT /v1/roles/sales/members/ann", "", "200")
	admin.Want("POST /v1/access/allow", `{"principal":"Role:sales","consume":["ord*"]}`,
		"gregor role allow sales --consume 'ord*'")
	ann := stranger.LogIn("ann", "secret")
	for _, path := range []string{"topics", "find", "changes", "nodes", "problems", "cluster"} {
		if got := ann.Want("GET /v1/"+path, "", "200"); strings.Contains(got, "salaries") ||
			strings.Contains(got, "604800000") {
			t.Errorf("%s shows too much: %s", path, got)
		}
	}
	ann.Want("GET /v1/topics/orders/records", "", `"text":"x"`)
	for _, request := range []string{"GET topics/salaries", "GET topics/salaries/records",
		"GET topics/salaries/records/0/0",
		"GET topics/salaries/download", "GET topics/salaries/histogram", "GET series?name=records_in&topic=salaries",
		"GET topics/orders/config", "GET groups/g", "GET series?name=cpu", "GET clients", "GET users", "GET acls",
		"GET audit",
		"DELETE topics/orders", "DELETE topics/orders/records?before=end", "POST topics/orders/records",
		"POST topics/orders/replay", "PUT roles/admin/members/ann", "DELETE users/admin", "POST leaders/elect"} {
		ann.Want(strings.Replace(request, " ", " /v1/", 1), "{}", "403")
	}
	ann.Want("POST /v1/access/allow", `{"principal":"User:ann","consume":["*"]}`, "403")
	ann.Want("GET /v1/topics/salaries/records", "", "you may not read the topic salaries",
		"gregor user allow ann --consume salaries")

	admin.Want("GET /v1/users/ann", "", `"roles":["sales"]`, `"right":"read=salaries"`)
	admin.Want("GET /v1/access/explain?user=ann&right=read=orders", "",
		"because Role:sales may read any topic that starts with ord")
	admin.Want("GET /v1/access/explain?user=ann&right=write=orders", "", "no ACL allows it",
		"gregor user allow ann --produce orders")
	admin.Want("POST /v1/access/deny", `{"principal":"User:ann","consume":["orders"]}`, "200")
	admin.Want("GET /v1/access/explain?user=ann&right=read=orders", "", `"allowed":false`,
		"gregor user revoke ann --right read=orders --deny")
	ann.Want("GET /v1/topics/orders/records", "", "403")
	admin.Want("POST /v1/access/revoke", `{"principal":"User:ann"}`, "400", "missing rights")
	admin.Want("POST /v1/access/revoke", `{"principal":"User:ann","rights":["read=orders"],"deny":true}`, "200")
	ann.Want("GET /v1/topics/orders/records", "", "200")
	admin.Want("GET /v1/audit?by=admin&on=salaries", "", "admin created salaries")
	apptest.Fetch[console.List[console.Role]](admin, "GET /v1/roles", "")
	if !apptest.Fetch[console.UserDetail](admin, "GET /v1/users/admin", "").Super {
		t.Error("the admin is not shown as a super user")
	}
}
