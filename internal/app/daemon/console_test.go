package daemon

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/console"
)

// browser sends requests to a node's HTTP port.
type browser struct {
	t      *testing.T
	d      *Daemon
	web    *http.Client
	header []string // alternating names and values
}

func startConsole(t *testing.T, settings ...string) *browser {
	static := config.Static{"listeners": "127.0.0.1:0", "offsets.topic.num.partitions": "1"}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		static[key] = value
	}
	return &browser{t: t, d: startHTTP(t, Config{FS: vfs.NewMemory(), Dir: "/data", Static: static}),
		web: new(http.Client)}
}

func (b browser) with(header ...string) *browser {
	b.header = append(header, b.header...)
	return &b
}

// open sends a request such as "GET /v1/topics".
func (b *browser) open(request, body string) *http.Response {
	b.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(b.t.Context(), method, b.d.HTTPURL()+path, strings.NewReader(body))
	if err != nil {
		b.t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/json")
	for i := 0; i < len(b.header); i += 2 {
		r.Header.Set(b.header[i], b.header[i+1])
	}
	if host := r.Header.Get("Host"); host != "" {
		r.Host = host
	}
	response, err := b.web.Do(r)
	if err != nil {
		b.t.Fatalf("%s: %v", request, err)
	}
	b.t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

// text returns the status and the body of a response.
func (b *browser) text(request, body string) string {
	b.t.Helper()
	response := b.open(request, body)
	text, _ := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(text))
}

// want checks that a response contains all parts.
func (b *browser) want(request, body string, parts ...string) string {
	b.t.Helper()
	got := b.text(request, body)
	for _, part := range parts {
		if !strings.Contains(got, part) {
			b.t.Errorf("%s %s: %q is missing from %.1500s", request, body, part, got)
		}
	}
	return got
}

// until refreshes the console's snapshot of the cluster and repeats a request until the response contains part.
func (b *browser) until(request, part string) {
	b.t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !strings.Contains(b.text(request, ""), part); {
		if _, err := b.d.console.monitor.Refresh(b.t.Context()); err != nil || time.Now().After(deadline) {
			b.t.Fatalf("%s: %q never appeared in %s", request, part, b.text(request, ""))
		}
	}
}

// fetch decodes a successful response, and checks that no list in it is null.
func fetch[T any](b *browser, request, body string) (result T) {
	b.t.Helper()
	text, ok := strings.CutPrefix(b.text(request, body), "200 ")
	if err := json.Unmarshal([]byte(text), &result); err != nil || !ok {
		b.t.Fatalf("%s: %s: %v", request, text, err)
	}
	var check func(v reflect.Value, name string)
	check = func(v reflect.Value, name string) {
		switch v = reflect.Indirect(v); v.Kind() {
		case reflect.Struct:
			for f, value := range v.Fields() {
				if f.IsExported() && !(strings.Contains(string(f.Tag), "omitempty") && value.IsZero()) {
					check(value, f.Name)
				}
			}
		case reflect.Slice:
			if v.IsNil() {
				b.t.Errorf("%s: %s is null", request, name)
			}
			for i := range v.Len() {
				check(v.Index(i), name)
			}
		}
	}
	check(reflect.ValueOf(result), "the result")
	return result
}

func (b *browser) kafka(options ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.d.Addresses()[0].String()),
		kgo.MetadataMinAge(10*time.Millisecond), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(client.Close)
	return client
}

// fill creates a topic with three partitions. The first record is an hour old, and the records are a second apart.
func (b *browser) fill(topic string, n int) {
	b.t.Helper()
	b.want("POST /v1/topics", `{"name":"`+topic+`","partitions":3}`, "200")
	var records []*kgo.Record
	for i, start := 0, time.Now().Add(-time.Hour); i < n; i++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % 3), Key: fmt.Append(nil, "k", i),
			Timestamp: start.Add(time.Duration(i) * time.Second), Value: fmt.Appendf(nil, `{"id":%d,"kind":"k%d"}`, i, i%10)})
	}
	if err := b.kafka().ProduceSync(b.t.Context(), records...).FirstErr(); err != nil {
		b.t.Fatal(err)
	}
}

// search returns the keys that a search finds, and its last line.
func (b *browser) search(topic, query string) (keys string, last console.RecordsLine) {
	b.t.Helper()
	for d := json.NewDecoder(b.open("GET /v1/topics/"+topic+"/records?"+query, "").Body); d.More(); {
		last = console.RecordsLine{}
		if err := d.Decode(&last); err != nil {
			b.t.Fatal(err)
		}
		for _, r := range last.Records {
			keys += r.Key.Text + " "
		}
	}
	return strings.TrimSpace(keys), last
}

func TestConsoleAnswersWithoutNullLists(t *testing.T) {
	b := startConsole(t)
	for range 2 { // the cluster is empty in the first round, and has a topic in the second
		fetch[console.Session](b, "GET /v1/session", "")
		fetch[console.Problems](b, "GET /v1/problems", "")
		fetch[console.Nodes](b, "GET /v1/nodes", "")
		fetch[console.Clients](b, "GET /v1/clients", "")
		fetch[console.Series](b, "GET /v1/series?name=cpu,bytes_in&for=7d", "")
		fetch[console.List[diagnose.Event]](b, "GET /v1/changes", "")
		fetch[console.List[console.Found]](b, "GET /v1/find?q=a", "")
		fetch[console.List[console.Topic]](b, "GET /v1/topics?internal=true", "")
		fetch[console.List[console.Group]](b, "GET /v1/groups", "")
		fetch[console.List[console.Transaction]](b, "GET /v1/transactions", "")
		fetch[console.List[console.User]](b, "GET /v1/users", "")
		fetch[console.List[console.Role]](b, "GET /v1/roles", "")
		fetch[console.List[console.Rule]](b, "GET /v1/acls", "")
		fetch[console.List[console.AuditEntry]](b, "GET /v1/audit", "")
		b.text("POST /v1/topics", `{"name":"a"}`)
		fetch[console.TopicDetail](b, "GET /v1/topics/a", "")
		fetch[console.List[console.Partition]](b, "GET /v1/topics/a/partitions", "")
		fetch[console.List[console.Reader]](b, "GET /v1/topics/a/consumers", "")
		fetch[console.Histogram](b, "GET /v1/topics/a/histogram", "")
		fetch[console.Produced](b, "POST /v1/topics/a/records", `{"value":{"text":"x"}}`)
		fetch[console.Record](b, "GET /v1/topics/a/records/0/0", "")
	}
	b.want("GET /v1/openapi.json", "", `"/v1/topics/{topic}/records"`)
	b.with("If-None-Match", b.open("GET /v1/session", "").Header.Get("ETag")).want("GET /v1/session", "", "304")
}

func TestConsoleManagesTopics(t *testing.T) {
	b := startConsole(t)
	b.want("POST /v1/topics?dry_run=true", `{"name":"orders","partitions":2}`, "gregor topic create orders -p 2")
	b.want("GET /v1/topics/orders", "", "404")
	b.fill("orders", 9)
	b.want("POST /v1/topics", `{"name":"orders"}`, "409", "topic_exists")
	b.want("POST /v1/topics", `{"name":"my topic"}`, "400", `"field":"name"`)
	b.want("POST /v1/topics", `{"name":"x","partitons":3}`, "400", "partitons")
	b.want("GET /v1/topics/ordres", "", "404", `"nearest":"orders"`)
	b.want("PATCH /v1/topics/orders", `{"partitions":4}`, "200", "keys move")
	b.want("PATCH /v1/topics/orders/config", `{"config":{"retention.ms":"86400000"}}`, "becomes 1 day", "deleted within")
	b.want("GET /v1/topics/orders", "", `"partitions":4`, `"records":9`, `"retention_ms":86400000`)
	b.want("GET /v1/topics/orders/config", "", `"text":"1 day","default":"604800000","set":true`)
	b.want("GET /v1/changes", "", "retention.ms of orders changed from 7 days to 1 day")
	b.want("DELETE /v1/topics/orders/records?before=2&partition=0", "", "2 records of orders are deleted")
	b.want("GET /v1/topics/orders/records/0/1", "", "404", "record_deleted")
	b.want("DELETE /v1/topics/orders?dryrun=true", "", "400", "unknown parameter")
	b.want("DELETE /v1/topics/orders?dry_run=true;", "", "400", "invalid query")
	b.want("DELETE /v1/topics/orders?dry_run=true", "", "7 records")
	b.want("DELETE /v1/topics/orders", "", "200")
	b.want("GET /v1/topics/orders", "", "404", "orders was deleted 1 s ago")

	for _, name := range []string{"b", "c", "d"} {
		b.want("POST /v1/topics", `{"name":"`+name+`"}`, "200")
	}
	first := fetch[console.List[console.Topic]](b, "GET /v1/topics?limit=2", "")
	b.want("POST /v1/topics", `{"name":"a"}`, "200") // must not shift the next page
	if next := fetch[console.List[console.Topic]](b, "GET /v1/topics?limit=2&cursor="+first.Next,
		""); len(next.Items) != 1 ||
		next.Items[0].Name != "d" || next.Total != 4 {
		t.Errorf("second page: %+v", next)
	}
}

func TestConsoleSearchesRecords(t *testing.T) {
	b := startConsole(t)
	b.fill("orders", 300)
	for query, want := range map[string]string{
		"limit=4": "k299 k298 k297 k296", "limit=2&order=oldest": "k0 k1", "q=k123": "k123",
		"limit=2&partition=1":                      "k298 k295",
		"limit=1&order=oldest&from=50&partition=0": "k150", "until=1": "k2 k1 k0",
		"q=" + url.QueryEscape(`value.kind == "k7" && value.id < 30`): "k27 k17 k7",
	} {
		if got, last := b.search("orders", query); got != want || last.Done == "" {
			t.Errorf("%s: got %q and %+v, want %q", query, got, last, want)
		}
	}
	_, last := b.search("orders", "limit=298")
	if got, last := b.search("orders", "cursor="+last.Next); got != "k1 k0" || last.Done != "end" {
		t.Errorf("after the cursor: %q, %+v", got, last)
	}
	b.want("GET /v1/topics/orders/records?q=value.idd>1", "", `"missing":{"value.idd":300}`)
	b.want("GET /v1/topics/orders/records?q=value.id>", "", "400", "invalid_filter", `"position":10`)
	b.want("GET /v1/topics/orders/records?limit=1&columns=value.kind", "", `"columns":{"value.kind":"\"k9\""}`)
	b.want("GET /v1/topics/orders/histogram?buckets=4", "", `"counts":[300,0,0,0]`)
	b.want("GET /v1/topics/orders/download?q=k123", "", `"offset":41`)
	b.want("GET /rest/v1/topics/orders/records?until=end&limit=1&q=value.id==123", "", `"offset":41`)

	live := bufio.NewScanner(b.open("GET /v1/topics/orders/records?order=live&q=fresh", "").Body)
	live.Scan()
	b.want("POST /v1/topics/orders/records", `{"value":{"text":"stale"}}`, "200")
	b.want("POST /v1/topics/orders/records", `{"value":{"text":"fresh"}}`, "200")
	for live.Scan() && !strings.Contains(live.Text(), `"read":2,"of":0,"matches":1`) {
	}
	if !strings.Contains(live.Text(), "fresh") || strings.Contains(live.Text(), "stale") {
		t.Errorf("live: %s", live.Text())
	}
}

func TestConsoleProducesWithSchemasAndReplays(t *testing.T) {
	b := startConsole(t)
	b.fill("orders", 0)
	b.fill("dead", 0)
	b.want("POST /registry/subjects/orders-value/versions",
		`{"schema":"{\"type\":\"record\",\"name\":\"O\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`, "200")
	b.want("POST /v1/topics/orders/records?dry_run=true", `{"value":{"format":"schema","text":"{\"id\":\"x\"}"}}`,
		"400", "does not fit orders-value v1")
	record := `{"key":{"text":"a"},"value":{"format":"schema","text":"{\"id\":9007199254740993}"}}`
	planned := fetch[console.Produced](b, "POST /v1/topics/orders/records?dry_run=true", record)
	b.want("POST /v1/topics/orders/records", record, fmt.Sprintf(`"partition":%d,"offset":"0"`, *planned.Partition))
	b.want("GET /v1/topics/orders/records?q=value.id==9007199254740993", "", `{\"id\":9007199254740993}`, "AVRO")
	b.until("GET /v1/topics/orders", `"schema":"orders-value"`)

	b.want("POST /v1/topics/dead/records", `{"partition":1,"key":{"text":"b"},"value":{"format":"base64","text":"AAH/"},
		"headers":[{"key":"__connect.errors.topic","value":"orders"},{"key":"trace","value":"7"}]}`, "200")
	b.want("POST /v1/topics/dead/replay?dry_run=true", `{}`, `"matches":1,"sent":0`, `"topics":["orders"]`)
	b.want("POST /v1/topics/dead/replay", `{"rate":1000}`, `"sent":1`, `"done":true`)
	b.want("GET /v1/topics/orders/records?q=trace", "", `"format":"base64","text":"AAH/"`,
		`"headers":[{"key":"trace","value":"7"},{"key":"gregor.replayed-from","value":"dead/1/0"}]`)
	b.want("POST /v1/topics/dead/replay", `{"topic":"missing"}`, "404")
}

func TestConsoleExplainsLag(t *testing.T) {
	b := startConsole(t, "console.lag.warning.ms=50", "group.initial.rebalance.delay.ms=0")
	b.fill("orders", 30)
	consumer := b.kafka(kgo.ConsumerGroup("bill/ing"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit(),
		kgo.ClientID("billing-1"), kgo.SoftwareNameAndVersion("shop", "1.2"))
	first := consumer.PollRecords(t.Context(), 1).Records()[0]
	if err := consumer.CommitRecords(t.Context(), first); err != nil {
		t.Fatal(err)
	}
	const group = "/v1/groups/bill%2Fing"
	b.until("GET /v1/problems", "59 min behind")
	b.until("GET "+group, "billing-1 is connected, but has committed nothing")
	if g := fetch[console.GroupDetail](b, "GET "+group, ""); g.Lag != 29 || !g.LagUpTo || !g.Behind || len(g.Offsets) != 3 {
		t.Errorf("group: %+v", g)
	}
	b.want("GET /v1/cluster", "", "One thing needs attention", `"groups_behind":1`)
	b.want("GET /v1/topics/orders/consumers", "", `"group":"bill/ing"`, `"lag":29`)
	b.want("GET /v1/clients", "", `{"software":"shop","versions":["1.2"],"programs":["billing-1"]`)
	b.want("POST /v1/problems/dismiss", `{"id":"group_behind/bill/ing","for":"1h"}`, "200")
	b.want("GET /v1/problems", "", `"items":[]`, `"dismissed":[{"id":"group_behind/bill/ing"`)

	move := `{"topic":"orders","to":"end"}`
	b.want("POST "+group+"/offsets?dry_run=true", move, `"members":1`, `"skipped":29`)
	b.want("POST "+group+"/offsets", move, "409", "group_in_use")
	b.want("DELETE "+group, "", "409", "group_in_use")
	go consumer.Close()
	b.want("POST "+group+"/offsets", `{"topic":"orders","to":"end","when_empty":true}`, "200", "skips 29 records")
	b.want("GET "+group, "", `"lag":0`, `"diagnosis":null`, "billing-1 on 127.0.0.1 left")
	b.want("DELETE "+group, "", "200")
}

func TestConsoleShowsTransactions(t *testing.T) {
	b := startConsole(t, "transaction.state.log.num.partitions=1")
	b.fill("orders", 0)
	producer := b.kafka(kgo.TransactionalID("tx"))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	} else if err := producer.ProduceSync(t.Context(),
		&kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	b.until("GET /v1/transactions", `"partitions":[{"topic":"orders","partition":0}]`)
	b.want("GET /v1/topics/orders/records", "", `"transaction":"open"`)
	b.want("POST /v1/topics/orders/replay?dry_run=true", `{}`, `"matches":0`, `"done":true`)
	b.want("DELETE /v1/transactions/tx", "", "200")
	b.until("GET /v1/topics/orders/records", `"transaction":"aborted"`)
	b.want("GET /v1/topics/orders/records/0/1", "", "404", "end of a transaction")
}

func TestHostileRecordsStayData(t *testing.T) {
	b := startConsole(t)
	b.fill("t", 0)
	const script = `<script>alert(1)</script>`
	many := make([]kgo.RecordHeader, 20_000)
	if err := b.kafka().ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Key: []byte("=cmd|'/c calc'!A0"), Value: []byte(script)},
		&kgo.Record{Topic: "t", Partition: 1, Key: []byte{0xff}, Value: bytes.Repeat([]byte("é"), 100_000), Headers: many},
		&kgo.Record{Topic: "t", Partition: 2, Key: []byte("k"), Timestamp: time.UnixMilli(1)},
	).FirstErr(); err != nil {
		t.Fatal(err)
	}
	got := b.want("GET /v1/topics/t/records", "", `\u003cscript\u003e`, `"truncated":true`, `"value":null`, `"done":"end"`)
	if strings.Contains(got, "<") || len(got) > 4000 {
		t.Errorf("%d bytes: %.500s", len(got), got)
	}
	b.want("GET /v1/topics/t/download?format=csv&partition=0", "", `,'=cmd`)
	h := b.open("GET /v1/topics/t/records/0/0/value", "").Header
	if h.Get("Content-Type") != "application/octet-stream" || h.Get("X-Content-Type-Options") != "nosniff" ||
		!strings.HasPrefix(h.Get("Content-Disposition"), "attachment") ||
		!strings.Contains(h.Get("Content-Security-Policy"), "sandbox") {
		t.Errorf("these headers would let a browser run a script in the value: %v", h)
	}
	b.want("POST /v1/topics/t/records",
		`{"partition":0,"headers":[{"key":"__connect.errors.topic","value":"__consumer_offsets"}]}`, "200")
	b.want("POST /v1/topics/t/replay", `{"partitions":[0],"from":"1"}`, "400", "internal topic")
}

func TestConsoleSettingsRestrictIt(t *testing.T) {
	b := startConsole(t, "console=read-only", "console.messages=off")
	createTopics(t, b.d, nil, 1, 1, "t")
	b.want("GET /v1/topics/t", "", "200", `"may":["read","describe_configs"]`)
	for _, request := range []string{"DELETE /v1/topics/t", "POST /v1/topics/t/records", "POST /v1/users"} {
		b.want(request, "{}", "403", "read_only")
	}
	for _, path := range []string{"records", "records/0/0", "records/0/0/value", "download"} {
		b.want("GET /v1/topics/t/"+path, "", "403", "messages_off")
	}
	startConsole(t, "console=off").want("GET /v1/session", "", "404")
}

func TestOpenPortIsNoWayAroundProtectedListeners(t *testing.T) {
	b := startConsole(t)
	b.fill("orders", 1)
	b.d.ownMachineOnly = true // as if the port listened on all interfaces
	for _, path := range []string{"/v1/topics", "/rest/v1/topics/orders/records?until=end", "/registry/subjects"} {
		w := httptest.NewRecorder()
		b.d.http.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://192.0.2.7:9464"+path, nil))
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "own machine") {
			t.Errorf("%s from another machine: %d %s", path, w.Code, w.Body)
		}
	}
	b.want("GET /rest/v3/clusters", "", "200")
}

func TestConsoleManagesQuotas(t *testing.T) {
	b := startConsole(t)
	const ann = `{"entity":["user=ann","client-id=*"],"limits":`
	b.want("PATCH /v1/quotas?dry_run=true", ann+`{"produce":"10MB"}}`, "producing is limited to 10", "gregor quota set user=ann")
	b.want("GET /v1/quotas", "", `"total":0`)
	b.want("PATCH /v1/quotas", ann+`{"produce":"10MB","cpu":"50"}}`, "200 ")
	b.until("GET /v1/quotas", `"entity":["user=ann","client-id=*"],"limits":{"cpu":"50%","produce":"10`)
	b.want("PATCH /v1/quotas", ann+`{"produce":"none"}}`, "the limit on producing is removed")
	b.until("GET /v1/quotas", `"limits":{"cpu":"50%"}`)
	b.want("PATCH /v1/quotas", ann+`{"produce":"lots"}}`, "400 ", "such as 500kB")
	b.want("PATCH /v1/quotas", ann+`{"connections":"5"}}`, "400 ", "ip=ADDRESS")
	b.want("PATCH /v1/quotas", `{"entity":[],"limits":{"cpu":"5"}}`, "400 ", `"field":"entity"`)
}

func TestConsoleShowsShareGroups(t *testing.T) {
	b := startConsole(t, "share.coordinator.state.topic.num.partitions=1")
	b.want("POST /v1/topics", `{"name":"jobs","partitions":1}`, "200 ")
	for range 5 {
		b.want("POST /v1/topics/jobs/records", `{"value":{"text":"job"}}`, "200 ")
	}
	b.want("PATCH /v1/groups/workers/config", `{"config":{"share.auto.offset.reset":"earliest"}}`,
		"gregor config set --group workers share.auto.offset.reset=earliest")
	b.until("GET /v1/groups/workers/config", `"value":"earliest","text":"earliest","default":"latest","set":true`)
	worker, err := kgo.NewClient(kgo.SeedBrokers(b.d.Addresses()[0].String()), kgo.ShareGroup("workers"),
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
	b.until("GET /v1/groups/workers", `"type":"share","state":"Stable","members":1,"topics":["jobs"],"lag":2`)
	b.want("GET /v1/groups/workers", "", `"client":"worker"`, `"committed":"1"`)
}
