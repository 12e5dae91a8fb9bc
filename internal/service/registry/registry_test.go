package registry_test

import (
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
)

// start returns the address of a new registry for the broker's cluster.
func start(t testing.TB, broker *gregortest.Broker, may func(auth.Operation, string, bool) bool) string {
	t.Helper()
	g := registry.New(registry.Options{
		Client: kit.Clients(broker.Addr(), nil), Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), ClusterID: func() string { return "c" },
	})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), may) }))
	t.Cleanup(func() {
		web.Close()
		g.Close()
	})
	return web.URL
}

var changing = regexp.MustCompile(`,"ts":\d+|"guid":"[0-9a-f-]{36}",`)

// ask sends a request such as "GET /subjects", and returns the status and the body without timestamps and GUIDs.
func ask(t testing.TB, url, request, body string) string {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(t.Context(), method, url+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(response.StatusCode, " ", changing.ReplaceAllString(string(text), ""))
}

// step is a request with the answer that clients expect. If the expected answer ends with "…", the text before the "…"
// only has to be a prefix of the actual answer.
type step struct{ request, body, want string }

func run(t *testing.T, url string, steps []step) {
	t.Helper()
	for _, s := range steps {
		got := ask(t, url, s.request, s.body)
		if start, open := strings.CutSuffix(s.want, "…"); got != s.want && !(open && strings.HasPrefix(got, start)) {
			t.Errorf("%s %s\n got %s\nwant %s", s.request, s.body, got, s.want)
		}
	}
}

const (
	order    = `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`
	wider    = `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"},{\"name\":\"note\",\"type\":\"string\",\"default\":\"\"}]}"}`
	stricter = `{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"},{\"name\":\"sum\",\"type\":\"int\"}]}"}`
)

func TestREST(t *testing.T) {
	t.Parallel()
	url := start(t, gregortest.Start(t), nil)
	orderText, widerText := strings.TrimSuffix(strings.TrimPrefix(order, `{`), `}`), strings.TrimSuffix(strings.TrimPrefix(wider, `{`), `}`)
	run(t, url, []step{
		{"GET /", "", `200 {}`},
		{"POST /", "", `200 {}`},
		{"GET /schemas/types", "", `200 ["JSON","PROTOBUF","AVRO"]`},
		{"GET /subjects", "", `200 []`},
		{"GET /contexts", "", `200 ["."]`},
		{"GET /v1/metadata/id", "", `200 {"scope":{"path":[],"clusters":{"kafka-cluster":"c","schema-registry-cluster":"schema-registry"}}}`},
		{"GET /v1/metadata/version", "", `200 {"commitId":"gregor","version":"8.0.0"}`},
		{"GET /subjects/orders-value/versions", "", `404 {"error_code":40401,"message":"Subject 'orders-value' not found."}`},
		{"GET /schemas/ids/1", "", `404 {"error_code":40403,"message":"Schema not found"}`},
		{"POST /compatibility/subjects/orders-value/versions/latest", order, `200 {"is_compatible":true}`},

		{"POST /subjects/orders-value/versions", order, `200 {"version":1,"id":1,"schemaType":"AVRO",` + orderText + `}`},
		{"POST /subjects/orders-value/versions", order, `200 {"version":1,"id":1,"schemaType":"AVRO",` + orderText + `}`},
		{"POST /subjects/other/versions", order, `200 {"version":1,"id":1,"schemaType":"AVRO",` + orderText + `}`},
		{"POST /subjects/orders-value/versions", stricter, `409 {"error_code":40901,"message":"Schema being registered is incompatible with an earlier schema for subject \"orders-value\", details: [{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', …`},
		{"POST /compatibility/subjects/orders-value/versions", stricter, `200 {"is_compatible":false}`},
		{"POST /compatibility/subjects/orders-value/versions/1?verbose=true", stricter, `200 {"is_compatible":false,"messages":["{errorType:'READER_FIELD_MISSING_DEFAULT_VALUE', …`},
		{"POST /compatibility/subjects/orders-value/versions/9", stricter, `404 {"error_code":40402,"message":"Version 9 not found."}`},
		{"POST /subjects/orders-value/versions", wider, `200 {"version":2,"id":2,"schemaType":"AVRO",` + widerText + `}`},
		{"POST /subjects/orders-value", order, `200 {"subject":"orders-value","version":1,"id":1,"schemaType":"AVRO",` + orderText + `}`},
		{"POST /subjects/orders-value", stricter, `404 {"error_code":40403,"message":"Schema not found"}`},
		{"POST /subjects/nothing", order, `404 {"error_code":40401,"message":"Subject 'nothing' not found."}`},

		{"GET /subjects", "", `200 ["orders-value","other"]`},
		{"GET /subjects?subjectPrefix=or", "", `200 ["orders-value"]`},
		{"GET /subjects?offset=1&limit=1", "", `200 ["other"]`},
		{"GET /subjects?limit=0", "", `200 []`},
		{"GET /subjects/orders-value/versions", "", `200 [1,2]`},
		{"GET /subjects/orders-value/versions/latest", "", `200 {"subject":"orders-value","version":2,"id":2,"schemaType":"AVRO",` + widerText + `,"deleted":false}`},
		{"GET /subjects/orders-value/versions/-1/schema", "", `200 {"type":"record",…`},
		{"GET /subjects/orders-value/versions/0", "", `422 {"error_code":42202,…`},
		{"GET /subjects/orders-value/versions/x", "", `422 {"error_code":42202,…`},
		{"GET /subjects/orders-value/versions/3", "", `404 {"error_code":40402,"message":"Version 3 not found."}`},
		{"GET /schemas/ids/1?subject=other&fetchMaxId=true", "", `200 {"subject":"orders-value","version":1,"maxId":2,"schemaType":"AVRO",` + orderText + `,"deleted":false}`},
		{"GET /schemas/ids/1/schema", "", `200 {"type":"record",…`},
		{"GET /schemas/ids/1/subjects", "", `200 ["orders-value","other"]`},
		{"GET /schemas/ids/1/versions", "", `200 [{"subject":"orders-value","version":1},{"subject":"other","version":1}]`},
		{"GET /schemas?latestOnly=true&subjectPrefix=o&limit=1", "", `200 [{"subject":"orders-value","version":2,…`},

		{"GET /config", "", `200 {"compatibilityLevel":"BACKWARD"}`},
		{"GET /config/orders-value", "", `404 {"error_code":40408,…`},
		{"PUT /config/orders-value", `{"compatibility":"NONE"}`, `200 {"compatibility":"NONE"}`},
		{"PUT /config", `{"compatibility":"full"}`, `200 {"compatibility":"FULL"}`},
		{"PUT /config", `{"compatibility":"SOME"}`, `422 {"error_code":42203,…`},
		{"GET /config/orders-value", "", `200 {"compatibilityLevel":"NONE"}`},
		{"GET /config/other?defaultToGlobal=true", "", `200 {"compatibilityLevel":"FULL"}`},
		{"POST /subjects/orders-value/versions", stricter, `200 {"version":3,"id":3,…`},
		{"DELETE /config/orders-value", "", `200 {"compatibilityLevel":"NONE"}`},
		{"DELETE /config/orders-value", "", `404 {"error_code":40408,…`},
		{"DELETE /config", "", `200 {"compatibilityLevel":"FULL"}`},

		{"GET /mode", "", `200 {"mode":"READWRITE"}`},
		{"GET /mode/other", "", `404 {"error_code":40409,…`},
		{"PUT /mode/other", `{"mode":"READONLY"}`, `200 {"mode":"READONLY"}`},
		{"POST /subjects/other/versions", wider, `422 {"error_code":42205,…`},
		{"DELETE /subjects/other", "", `422 {"error_code":42205,…`},
		{"DELETE /mode/other", "", `200 {"mode":"READONLY"}`},
		{"PUT /mode/other", `{"mode":"IMPORT"}`, `422 {"error_code":42205,…`},
		{"PUT /mode/other", `{"mode":"ANY"}`, `422 {"error_code":42204,…`},

		{"DELETE /subjects/orders-value/versions/1?permanent=true", "", `404 {"error_code":40407,…`},
		{"DELETE /subjects/orders-value/versions/1", "", `200 1`},
		{"DELETE /subjects/orders-value/versions/1", "", `404 {"error_code":40406,…`},
		{"GET /subjects/orders-value/versions", "", `200 [2,3]`},
		{"GET /subjects/orders-value/versions?deleted=true", "", `200 [1,2,3]`},
		{"GET /subjects/orders-value/versions/1", "", `404 {"error_code":40402,"message":"Version 1 not found."}`},
		{"GET /subjects/orders-value/versions/1?deleted=true", "", `200 {"subject":"orders-value","version":1,…`},
		{"DELETE /subjects/orders-value/versions/1?permanent=true", "", `200 1`},
		{"GET /subjects/orders-value/versions?deleted=true", "", `200 [2,3]`},
		{"DELETE /subjects/orders-value?permanent=true", "", `404 {"error_code":40405,…`},
		{"DELETE /subjects/orders-value", "", `200 [2,3]`},
		{"DELETE /subjects/orders-value", "", `404 {"error_code":40404,…`},
		{"GET /subjects", "", `200 ["other"]`},
		{"GET /subjects?deletedOnly=true", "", `200 ["orders-value"]`},
		{"GET /schemas/ids/3", "", `200 {"subject":"orders-value","version":3,…`},
		{"DELETE /subjects/orders-value?permanent=true", "", `200 [2,3]`},
		{"GET /schemas/ids/3", "", `404 {"error_code":40403,"message":"Schema not found"}`},
		{"POST /subjects/orders-value/versions", stricter, `200 {"version":1,"id":4,…`},

		{"POST /subjects/a%2Fb%20%C3%A9/versions", `{"schema":"\"int\""}`, `200 {"version":1,"id":5,"schemaType":"AVRO","schema":"\"int\""}`},
		{"GET /subjects/a%2Fb%20%C3%A9/versions", "", `200 [1]`},
		{"POST /subjects/bad/versions", `{"schema":"{"}`, `422 {"error_code":42201,"message":"Invalid schema: …`},
		{"POST /subjects/bad/versions", `{"schema":"\"int\"","schemaType":"XML"}`, `422 {"error_code":42201,…`},
		{"POST /subjects/bad/versions", `{"schema":"\"int\"","id":7}`, `422 {"error_code":42205,…`},
		{"POST /subjects/bad/versions", `{`, `400 {"error_code":400,…`},
		{"POST /subjects/bad/versions", strings.Repeat(" ", 5<<20), `422 {"error_code":42209,…`},
		{"GET /nothing", "", `404 {"error_code":404,…`},
		{"PUT /subjects", "", `405 {"error_code":405,…`},
	})
}

func TestGUIDsAndNormalization(t *testing.T) {
	t.Parallel()
	url := start(t, gregortest.Start(t), nil)
	const reordered = `{"schemaType":"JSON","schema":"{\"type\":\"object\",\"title\":\"A\"}"}`
	run(t, url, []step{
		{"POST /subjects/a/versions?normalize=true", `{"schemaType":"JSON","schema":"{\"title\":\"A\",\"type\":\"object\"}"}`, `200 {"version":1,"id":1,…`},
		{"POST /subjects/a", reordered, `404 {"error_code":40403,…`},
		{"POST /subjects/a?normalize=true", reordered, `200 {"subject":"a","version":1,"id":1,…`},
		{"POST /subjects/a/versions?normalize=true", reordered, `200 {"version":1,"id":1,…`},
	})
	response, err := http.Get(url + "/subjects/a/versions/1")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	var version struct{ GUID string }
	if err := json.NewDecoder(response.Body).Decode(&version); err != nil {
		t.Fatal(err)
	}
	run(t, url, []step{
		{"GET /schemas/guids/" + version.GUID, "", `200 {"subject":"a","version":1,"id":1,"schemaType":"JSON",…`},
		{"GET /schemas/guids/" + version.GUID + "/ids", "", `200 [{"context":".","id":1}]`},
		{"GET /schemas/guids/00000000-0000-0000-0000-000000000000", "", `404 {"error_code":40403,…`},
	})
}

func TestSameTextInTwoFormatsGetsTwoIDs(t *testing.T) {
	t.Parallel()
	const text = `"schema":"{\"type\":\"string\",\"title\":\"x\"}"}`
	run(t, start(t, gregortest.Start(t), nil), []step{
		{"POST /subjects/avro/versions", `{` + text, `200 {"version":1,"id":1,…`},
		{"POST /subjects/json/versions", `{"schemaType":"JSON",` + text, `200 {"version":1,"id":2,…`},
		{"POST /subjects/json2/versions", `{"schemaType":"JSON",` + text, `200 {"version":1,"id":2,…`},
	})
}

func TestContextsReferencesAndImport(t *testing.T) {
	t.Parallel()
	url := start(t, gregortest.Start(t), nil)
	run(t, url, []step{
		{"POST /subjects/price/versions", `{"schema":"{\"type\":\"record\",\"name\":\"Price\",\"fields\":[]}"}`, `200 {"version":1,"id":1,…`},
		{"POST /subjects/order/versions", `{"schema":"{\"type\":\"record\",\"name\":\"O\",\"fields\":[{\"name\":\"p\",\"type\":\"Price\"}]}","references":[{"name":"Price","subject":"price","version":-1}]}`,
			`200 {"version":1,"id":2,"schemaType":"AVRO","references":[{"name":"Price","subject":"price","version":1}],…`},
		{"POST /subjects/order/versions", `{"schema":"\"Price\"","references":[{"name":"Price","subject":"price","version":2}]}`, `422 {"error_code":42201,…`},
		{"GET /subjects/price/versions/1/referencedby", "", `200 [2]`},
		{"DELETE /subjects/price/versions/1", "", `422 {"error_code":42206,…`},
		{"DELETE /subjects/price", "", `422 {"error_code":42206,…`},
		{"DELETE /subjects/order", "", `200 [1]`},
		{"DELETE /subjects/price", "", `200 [1]`},
		{"DELETE /subjects/price?permanent=true", "", `422 {"error_code":42206,…`},

		{"POST /contexts/.test/subjects/s/versions", `{"schema":"\"int\""}`, `200 {"version":1,"id":1,…`},
		{"POST /subjects/:.test:s/versions", `{"schema":"\"long\""}`, `200 {"version":2,"id":2,…`},
		{"GET /contexts", "", `200 [".",".test"]`},
		{"GET /subjects", "", `200 [":.test:s"]`},
		{"GET /contexts/.test/subjects", "", `200 [":.test:s"]`},
		{"GET /schemas/ids/2?subject=:.test:s", "", `200 {"subject":":.test:s","version":2,…`},
		{"PUT /config/:.test:", `{"compatibility":"NONE"}`, `200 {"compatibility":"NONE"}`},
		{"GET /config/:.test:s?defaultToGlobal=true", "", `200 {"compatibilityLevel":"NONE"}`},

		{"PUT /mode/copy", `{"mode":"IMPORT"}`, `200 {"mode":"IMPORT"}`},
		{"POST /subjects/copy/versions", `{"schema":"\"int\"","id":100,"version":7}`, `200 {"version":7,"id":100,…`},
		{"POST /subjects/copy/versions", `{"schema":"\"string\"","id":100}`, `422 {"error_code":42207,…`},
		{"DELETE /mode/copy", "", `200 {"mode":"IMPORT"}`},
		{"POST /subjects/new/versions", `{"schema":"\"string\""}`, `200 {"version":1,"id":101,…`},

		{"POST /subjects/meta/versions", `{"schema":"\"int\"","metadata":{"properties":{"owner":"a"}},"ruleSet":{"domainRules":[]}}`, `200 {"version":1,"id":102,"schemaType":"AVRO","metadata":{"properties":{"owner":"a"}},"ruleSet":{"domainRules":[]},…`},
		{"POST /subjects/meta/versions", `{"metadata":{"properties":{"owner":"b"}}}`, `200 {"version":2,"id":103,…`},
		{"GET /subjects/meta/metadata?key=owner&value=a", "", `200 {"subject":"meta","version":1,…`},
		{"PUT /config/other", `{"alias":"meta"}`, `200 {"alias":"meta"}`},
		{"GET /subjects/other/versions", "", `200 [1,2]`},
		{"PUT /config/spaces", `{"normalize":true}`, `200 {"normalize":true}`},
		{"POST /subjects/spaces/versions", `{"schema":"{\"type\":\"string\",\"b\":1,\"a\":2}"}`, `200 {"version":1,"id":104,"schemaType":"AVRO","schema":"{\"type\":\"string\",\"a\":2,\"b\":1}"}`},
	})
}

// TestRegistriesShareTopic starts a second registry on the topic that the first one has written to. Each registry then
// sees what the other writes.
func TestRegistriesShareTopic(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	one := start(t, broker, nil)
	run(t, one, []step{
		{"POST /subjects/s/versions", order, `200 {"version":1,"id":1,…`},
		{"PUT /config/s", `{"compatibility":"FULL"}`, `200 {"compatibility":"FULL"}`},
		{"PUT /mode/t", `{"mode":"READONLY"}`, `200 {"mode":"READONLY"}`},
		{"POST /subjects/u/versions", order, `200 {"version":1,"id":1,…`},
		{"DELETE /subjects/u", "", `200 [1]`},
	})
	two := start(t, broker, nil)
	run(t, two, []step{
		{"GET /subjects?deleted=true", "", `200 ["s","u"]`},
		{"GET /config/s", "", `200 {"compatibilityLevel":"FULL"}`},
		{"GET /mode/t", "", `200 {"mode":"READONLY"}`},
		{"POST /subjects/s/versions", wider, `200 {"version":2,"id":2,…`},
	})
	run(t, one, []step{
		{"GET /schemas/ids/2", "", `200 {"subject":"s","version":2,…`},
		{"POST /subjects/v/versions", stricter, `200 {"version":1,"id":3,…`}, // after the other registry has fenced this one
	})
}

func TestConcurrentRegistrations(t *testing.T) {
	t.Parallel()
	url := start(t, gregortest.Start(t), nil)
	var all sync.WaitGroup
	for i := range 200 {
		all.Go(func() {
			body := fmt.Sprintf(`{"schema":"{\"type\":\"record\",\"name\":\"R%d\",\"fields\":[]}"}`, i%50)
			if got := ask(t, url, fmt.Sprintf("POST /subjects/s%d/versions", i%100), body); !strings.HasPrefix(got, `200 {"version":1,`) {
				t.Error(got)
			}
		})
	}
	all.Wait()
	run(t, url, []step{{"GET /schemas/ids/50", "", `200 …`}, {"GET /schemas/ids/51", "", `404 …`}})
}

func TestPermissions(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	admin := start(t, broker, nil)
	run(t, admin, []step{
		{"POST /subjects/orders-value/versions", order, `200 …`},
		{"POST /subjects/secret-value/versions", wider, `200 …`},
	})
	url := start(t, broker, func(o auth.Operation, topic string, _ bool) bool {
		return topic == "orders" || topic == "plans" && o == auth.Describe
	})
	run(t, url, []step{
		{"GET /subjects", "", `200 ["orders-value"]`},
		{"GET /schemas", "", `200 [{"subject":"orders-value",…`},
		{"GET /schemas/ids/1", "", `200 …`},
		{"GET /schemas/ids/2", "", `404 …`},
		{"GET /subjects/secret-value/versions", "", `403 {"error_code":40301,…`},
		{"POST /subjects/orders-key/versions", `{"schema":"\"int\""}`, `200 …`},
		{"POST /subjects/plans-value/versions", order, `403 {"error_code":40301,…`},
		{"GET /subjects/plans-value/versions", "", `404 …`},
		{"POST /subjects/orders-value/versions", `{"schema":"\"int\"","references":[{"name":"a","subject":"secret-value","version":1}]}`, `422 {"error_code":42201,"message":"Invalid schema: reference \"a\": there is no version 1 of subject \"secret-value\""}`},
		{"PUT /config/orders-value", `{"alias":"secret-value"}`, `200 …`},
		{"GET /subjects/orders-value/versions", "", `403 {"error_code":40301,…`},
		{"GET /config", "", `403 {"error_code":40301,…`},
	})
}
