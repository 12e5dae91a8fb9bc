package gateway_test

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

// wantFromProxy sends a request in the notation of testdata/rest_proxy.txt.
func wantFromProxy(b *apptest.Browser, request, want string) {
	b.T.Helper()
	request = strings.ReplaceAll(request, "$ID", b.Daemon.Node.ClusterID())
	if got := sendJSON(b.T, b.Daemon.Web.URL()+"/rest", request); !strings.Contains(got, want) {
		b.T.Errorf("%s: %q is missing from %s", request, want, got)
	}
}

func TestRESTProxyCreatesTopicsOnFirstUse(t *testing.T) {
	t.Parallel()
	const v2, v3 = ` as json {"records":[{"value":1}]}`, `/records {"value":{"type":"STRING","data":"x"}}`
	b := apptest.StartConsole(t)
	wantFromProxy(b, "POST /topics/a"+v2, `200 {"key_schema_id":null,"offsets":[{"partition":0,"offset":0,`)
	wantFromProxy(b, "POST /topics/b/partitions/0"+v2, `"offset":0,`)
	wantFromProxy(b, "POST /v3/clusters/$ID/topics/c"+v3, `"error_code":200`)
	wantFromProxy(b, `POST /v3/clusters/$ID/topics/d/records:batch {"entries":[{"id":"1"}]}`, `"failures":[]`)
	wantFromProxy(b, "POST /v1/topics/e/records x", "404")
	wantFromProxy(b, "GET /topics/f", "404")
	wantFromProxy(b, "GET /topics", `["a","b","c","d"]`)

	if _, err := kadm.NewClient(b.Kafka()).DeleteTopic(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(time.Minute); ; { // the gateway remembers for a moment that the topic exists
		if got := sendJSON(t, b.Daemon.Web.URL()+"/rest", "POST /topics/a"+v2); strings.Contains(got, `"partition":0,`) {
			break
		} else if time.Now().After(deadline) {
			t.Fatal(got)
		}
	}

	b = apptest.StartConsole(t, "auto.create.topics.enable=false")
	wantFromProxy(b, "POST /topics/a"+v2, `404 {"error_code":40401,"message":"Topic not found."}`)
	wantFromProxy(b, "POST /v3/clusters/$ID/topics/c"+v3, `200 {"error_code":40403,`)
}

func TestRESTProxyAcceptsFinalSlashAndByteOrderMark(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	for _, c := range [][2]string{
		{"POST /v3/clusters/$ID/topics/ \ufeff" + `{"topic_name":"a"}`, "201"},
		{"GET /topics/", `200 ["a"]`}, {"GET /", "200 {}"}, {"GET /topics/a/partitions/0/", `200 {"partition":0`},
		{"GET /v3/clusters/", "200"}, {"GET /kafka/v3/clusters/$ID/topics/a/", `"topic_name":"a"`}, {"GET /topics/a%2F", `"error_code"`},
		{"POST /topics/a/ as json \ufeff" + `{"records":[{"value":"é"}]}`, `"offset":0`},
		{"POST /v3/clusters/$ID/topics/a/records/ \ufeff" + `{"value":{"type":"JSON","data":"é"}}`, `"offset":1`},
		{"POST /consumers/g/ as v2 \ufeff" + `{"name":"i"}`, `"instance_id":"i"`}, {"DELETE /consumers/g/instances/i/ as v2", "204"},
	} {
		wantFromProxy(b, c[0], c[1])
	}
	b.Want("POST /rest/v3/clusters/"+b.Daemon.Node.ClusterID()+"/topics/a/records", `{"value":{"type":"STRING","data":"`+"\xe9"+`"}}`, "not valid UTF-8")
	b.Want("POST /rest/v1/topics/a/records", "\ufeffexact", "200") // this body is the record itself
	b.Want("GET /rest/v1/topics/a/records?from=beginning&until=end", "", `"value":"\"é\""`, "\ufeffexact")
}

// TestOnlyRESTProxyShowsStoredValues writes the same value through the console and the REST proxy, and reads it everywhere.
func TestOnlyRESTProxyShowsStoredValues(t *testing.T) {
	t.Parallel()
	quoted := func(s string) string { text, _ := json.Marshal(s); return string(text) }
	const readable, standard = `{"fee":1.25,"at":"1970-01-01T00:00:01.000Z"}`, `{"fee":{"bytes":"}"},"at":1000}`
	b := apptest.StartConsole(t)
	wantFromProxy(b, `POST /topics/pay as avro {"records":[{"value":`+standard+`}],"value_schema":`+quoted(`{"type":"record","name":"P","fields":[
		{"name":"fee","type":["null",{"type":"bytes","logicalType":"decimal","precision":6,"scale":2}]},
		{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}`)+`}`, `"offset":0`)
	b.Want("POST /v1/topics/pay/records", `{"value":{"format":"schema","text":`+quoted(readable)+`}}`, `"offset":"1"`)
	if one, other := b.Text("GET /v1/topics/pay/records/0/0/value", ""), b.Text("GET /v1/topics/pay/records/0/1/value", ""); one != other {
		t.Errorf("%q differs from %q", one, other)
	}
	b.Want("GET /v1/topics/pay/records?q=value.fee%3E1", "", quoted(readable), `"matches":2`)
	b.Want("GET /rest/v1/topics/pay/records?from=beginning&until=end&format=schema", "", readable)
	wantFromProxy(b, `POST /consumers/g as v2 {"name":"i","format":"avro","auto.offset.reset":"earliest"}`, "200")
	wantFromProxy(b, `POST /consumers/g/instances/i/assignments as v2 {"partitions":[{"topic":"pay","partition":0}]}`, "204")
	got := "200 []"
	for deadline := time.Now().Add(time.Minute); strings.HasPrefix(got, "200 []") && time.Now().Before(deadline); {
		got = sendJSON(t, b.Daemon.Web.URL()+"/rest", "GET /consumers/g/instances/i/records as avro")
	}
	if !strings.Contains(got, standard) {
		t.Error(got)
	}
}

func TestStreamsDoNotNameTheBranchesOfUnions(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	wantFromProxy(b, `POST /topics/n as avro {"records":[{"value":{"long":5}}],"value_schema":"[\"int\",\"long\"]"}`, `"offset":0`)
	b.Want("GET /rest/v1/topics/n/records?from=beginning&until=end&format=schema", "", `"value":5,`)
}

func TestGatewayExplainsMissingDeadLetters(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"strict.dlq"}`, "200 ")
	b.Want("POST /v1/topics", `{"name":"strict","config":{"confluent.value.schema.validation":"true","schema.validation.on.error":"dead-letter"}}`, "200 ")
	b.Want("POST /rest/v1/topics/strict/records", "no schema", `400 {"error_code":40002,`, "errors.deadletterqueue.group.enable")
	wantFromProxy(b, `POST /topics/strict as json {"records":[{"value":1}]}`, "errors.deadletterqueue.group.enable")
}
