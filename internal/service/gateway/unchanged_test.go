package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

func TestUnknownFieldsAreRefused(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	const v1, v2, v3, consumer = "POST /v1/topics/t/records", "POST /topics/t", "POST /v3/clusters/$ID/topics/t", "POST /consumers/g"
	wantFromProxy(b, consumer+` as v2 {"name":"i","auto.commit.interval.ms":1,"client.id":"x"}`, "200")
	for request, name := range map[string]string{
		v1 + "?Key=x a":     "Key",
		v1 + "?delay=10m a": "delay",
		"DELETE /v3/clusters/$ID/topics/t?dry_run=true":                           "dry_run",
		"GET /v1/topics/t/records?until=end&isolation.level=read_committed":       "isolation.level",
		v2 + ` as avro {"value_schema_id":11,"records":[{"my_field":12}]}`:        "records.my_field",
		v2 + ` as json {"records":[{"value":1},{"key":"ann","payload":{"n":6}}]}`: "records.payload",
		v2 + ` as json {"records":[{"headers":[{"name":"k"}]}]}`:                  "records.headers.name",
		v2 + `?key=ann as json {"records":[{"value":1}]}`:                         "key",
		v3 + `/records {"value":{"my_field":12}}`:                                 "value.my_field",
		v3 + `/records {"value":{"type":"STRING","value":"x"}}`:                   "value.value",
		v3 + `/records {"records":[{"value":"x"}]}`:                               "records",
		v3 + `/records { "partition" : 7 }`:                                       "partition",
		v3 + `/records {"headers":[{"key":"k","value":"aGk="}]}`:                  "headers.key",
		v3 + `/records:batch {"entries":[{"id":"1","vaule":{}}]}`:                 "entries.vaule",
		v3 + `/configs:alter {"data":[{"name":"retention.ms","val":"-1"}]}`:       "data.val",
		`POST /v3/clusters/$ID/topics {"topic_name":"u","config":[]}`:             "config",
		consumer + ` as v2 {"auto_offset_reset":"earliest"}`:                      "auto_offset_reset",
		consumer + `/instances/i/offsets as v2 {"partitions":[]}`:                 "partitions",
		consumer + `/instances/i/positions as v2 {"offsets":[{"ofset":1}]}`:       "offsets.ofset",
	} {
		wantFromProxy(b, request, `400 {"error_code":400,"message":"unknown `)
		wantFromProxy(b, request, ` \"`+name+`\": use `)
		wantFromProxy(b, request, "ignore_unknown=true")
	}
	if got := sendJSON(t, b.Daemon.Web.URL()+"/rest", "GET /v1/topics/t/records?until=end"); got != "200 " {
		t.Errorf("refused requests have written %s", got)
	}
	for _, request := range []string{
		v1 + "?token=x&ignore_unknown=true a",
		v2 + `?ignore_unknown=true as json {"records":[{"value":1,"note":2}]}`,
		v2 + ` as json {"records":[{"topic":"t","offset":7,"Value":{"any":[{"field":1}]},"note":null}]}`,
		v3 + `/records?ignore_unknown=true {"note":1}`,
		v3 + `/records {"value":{"type":"JSON","data":{"any":1}},"timestamp":"2026-01-01T00:00:00Z"}`,
	} {
		wantFromProxy(b, request, `"offset":`)
	}
}

func TestRecordsMayBeAsLargeAsTheTopicAllows(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	large := strings.Repeat("x", 1_500_000)
	requests := []string{"POST /v1/topics/t/records " + large, `POST /topics/t as json {"records":[{"value":"` + large + `"}]}`,
		`POST /v3/clusters/$ID/topics/t/records {"value":{"type":"STRING","data":"` + large + `"}}`}
	for _, request := range requests {
		wantFromProxy(b, request, "max.message.bytes")
	}
	raise := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("10000000")}}
	if _, err := kadm.NewClient(b.Kafka()).AlterTopicConfigs(t.Context(), raise, "t"); err != nil {
		t.Fatal(err)
	}
	for _, request := range requests {
		wantFromProxy(b, request, `"offset":`)
	}
	wantFromProxy(b, requests[0]+large, "the limit is 2 MiB")
	b.Want("POST /v1/topics/t/records", `{"value":{"text":"`+large+`"}}`, `"offset"`) // the console
	b.Want("POST /v1/topics/t/replay", `{}`, `"sent":4`, `"done":true`)
}

func TestRefusedDeliveryTimeIsExplained(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	wantFromProxy(b, `POST /v3/clusters/$ID/topics {"topic_name":"t","configs":[{"name":"timed.delivery.enable","value":"true"}]}`, "201")
	wantFromProxy(b, `POST /topics/t as json {"records":[{"headers":[{"key":"deliver-at","value":"MTc5OTAwMDAwMA=="}]}]}`, "Unix milliseconds")
}

// consume creates a consumer of partition 0 of a topic, and returns the request that polls it.
func consume(b *apptest.Browser, topic, name, format, settings string) string {
	instance := "/consumers/" + name + "/instances/i"
	wantFromProxy(b, fmt.Sprintf(`POST /consumers/%s as v2 {"name":"i","auto.offset.reset":"earliest","format":%q%s}`, name, format, settings), "200")
	wantFromProxy(b, fmt.Sprintf(`POST %s/assignments as v2 {"partitions":[{"topic":%q,"partition":0}]}`, instance, topic), "204")
	return "GET " + instance + "/records as " + format
}

func wantPolled(b *apptest.Browser, poll, want string) {
	b.T.Helper()
	var got string
	harness.Eventually(b.T, "the poll has an answer", func() bool {
		got = sendJSON(b.T, b.Daemon.Web.URL()+"/rest", poll)
		return got != "200 []\n"
	})
	if !strings.Contains(got, want) {
		b.T.Errorf("%s: %q is missing from %s", poll, want, got)
	}
}

func TestJSONConsumerStopsAtInvalidUTF8(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	err := b.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("1")},
		&kgo.Record{Topic: "t", Value: []byte("{\"n\":\"M\xfcller\"}")}).FirstErr()
	if err != nil {
		t.Fatal(err)
	}
	poll := consume(b, "t", "g", "json", "")
	wantPolled(b, poll, `"offset":0}]`)
	wantPolled(b, poll, `"error_code":50002,"message":"the record at offset 1`)
}

func TestCommitOfAnEmptyListCommitsNothing(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	wantFromProxy(b, "POST /v1/topics/t/records?partition=0 1", "200")
	wantPolled(b, consume(b, "t", "g", "json", `,"enable.auto.commit":false`), `"offset":0`)
	const offsets = " /consumers/g/instances/i/offsets as v2"
	const committed = "GET" + offsets + ` {"partitions":[{"topic":"t","partition":0}]}`
	wantFromProxy(b, "POST"+offsets+` {"offsets":[]}`, "200")
	wantFromProxy(b, "POST"+offsets+` {"offsets":[{"topic":"t","partition":0}]}`, "missing offset")
	wantFromProxy(b, committed, `{"offsets":[]}`)
	wantFromProxy(b, "POST"+offsets, "200")
	wantFromProxy(b, committed, `"offset":1`)
}

func TestSchemasInContexts(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	for subject, fields := range map[string][2]string{"us-value": {"tax", "net"}, ":.eu:pay-value": {"net", "tax"}} {
		text := fmt.Sprintf(`{"type":"record","name":"P","fields":[{"name":%q,"type":"long"},{"name":%q,"type":"long"}]}`, fields[0], fields[1])
		b.Want("POST /registry/subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, text), `"id":1`)
	}
	const data = `{"net":100,"tax":19}`
	for topic, more := range map[string]string{"pay": "", "copy": `"schema_id":1,`} {
		b.Fill(topic, 0)
		wantFromProxy(b, "POST /v3/clusters/$ID/topics/"+topic+`/records {"partition_id":0,"value":{`+more+
			`"subject":":.eu:pay-value","data":`+data+`}}`, `"error_code":200`)
		wantFromProxy(b, "GET /v1/topics/"+topic+"/records?until=end&format=base64", `"AAAAAAHIASY="`) // 100, and then 19
	}
	wantFromProxy(b, "GET /v1/topics/pay/records?until=end&format=schema&q=value.net==100", data)
	wantPolled(b, consume(b, "pay", "a", "avro", ""), data)
	b.Want("GET /v1/topics/pay/records?q=value.net==100", "", `{\"net\":100,\"tax\":19}`) // the console

	// No subject belongs to the other topic.
	wantFromProxy(b, "GET /v1/topics/copy/records?until=end&format=schema", "choose one with schema_context")
	wantFromProxy(b, "GET /v1/topics/copy/records?until=end&format=schema&schema_context=.eu", data)
	wantPolled(b, consume(b, "copy", "b", "avro", ""), "choose one with schema.context")
	wantPolled(b, consume(b, "copy", "c", "avro", `,"schema.context":"eu"`), data)
	b.Want("GET /v1/topics/copy/records", "", `"format":"base64"`)
}

// toHost passes requests to the gateway that hosts the consumers. fault may return an error in place of a response.
type toHost struct {
	host  *gateway.Gateway
	fault func(r *http.Request, response string) error
}

func (h *toHost) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := h.fault(r, ""); err != nil {
		return nil, err
	}
	w := httptest.NewRecorder()
	h.host.Serve(connection{w}, r.WithContext(context.Background()), gateway.Session{Forwarded: true})
	return w.Result(), h.fault(r, w.Body.String())
}

func TestForwardedPollTakesOnlyWhatItDelivers(t *testing.T) {
	t.Parallel()
	connect := kit.Clients(gregortest.Start(t).Addr(), nil)
	producer, err := connect(kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	start := func(other http.RoundTripper) *gateway.Gateway {
		g := gateway.New(gateway.Options{Connect: func(gateway.Client) kit.Connect { return connect }, MaxStreams: 1,
			Elsewhere: func(string, gateway.Session) http.RoundTripper { return other }})
		t.Cleanup(g.Close)
		return g
	}
	host := start(nil)
	send := func(ctx context.Context, fault func(*http.Request, string) error, method, path, body string) string {
		w := httptest.NewRecorder()
		request := httptest.NewRequestWithContext(ctx, method, "/consumers/g"+path, strings.NewReader(body))
		start(&toHost{host, fault}).Serve(connection{w}, request, gateway.Session{})
		return w.Body.String()
	}
	none := func(*http.Request, string) error { return nil }
	for i, name := range []string{"the client leaves", "the forwarding node dies"} {
		if err := producer.ProduceSync(t.Context(), kgo.StringRecord(name)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			send(t.Context(), none, "POST", "", `{"name":"i","format":"json","auto.offset.reset":"earliest"}`)
			send(t.Context(), none, "POST", "/instances/i/assignments", `{"partitions":[{"topic":"t","partition":0}]}`)
		}
		ctx, leave := context.WithCancel(t.Context())
		defer leave()
		harness.Eventually(t, "the host has answered with the record", func() bool {
			send(ctx, func(_ *http.Request, response string) error {
				if strings.Contains(response, name) {
					leave()
				}
				if i == 1 && ctx.Err() != nil {
					return errors.New("killed")
				}
				return nil
			}, "GET", "/instances/i/records", "")
			return ctx.Err() != nil
		})
		if got := send(t.Context(), none, "GET", "/instances/i/records", ""); strings.Count(got, "offset") != 1 || !strings.Contains(got, name) {
			t.Errorf("after %s, the next poll returns %s", name, got)
		}
	}
}
