package httpsink_test

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/httpsink"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

var aiven, confluent = httpsink.Plugins("1")[0], httpsink.Plugins("1")[1]

// answer starts a server that always gives the same response.
func answer(t *testing.T, status int, body string) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		fmt.Fprint(w, body)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// collect starts a server, and returns a function that lists the method, path and body of each request.
func collect(t *testing.T) (url string, requests func() []string) {
	var mu sync.Mutex
	var all []string
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		all = append(all, fmt.Sprintf("%s %s %s", r.Method, r.RequestURI, body))
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []string {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(all)
	}
}

func TestStatuses(t *testing.T) {
	for want, statuses := range map[string][]int{
		"written": {200, 204}, "rejected": {400, 409, 413, 422}, "retried": {404, 408, 423, 425, 429, 500, 503}, "failed": {304, 401, 403, 405, 501, 505},
	} {
		for _, status := range statuses {
			if err := put(t, answer(t, status, ""), "k", nil); connecttest.Outcome(err) != want {
				t.Errorf("%d: the record is not %s: %v", status, want, err)
			}
		}
	}
	if err := put(t, answer(t, 200, ""), "k", map[string]string{"http.headers.additional": "no name:x"}); connecttest.Outcome(err) != "failed" {
		t.Errorf("an invalid header gives %v", err)
	}
}

// TestWhoIsToBlame sends a record until the server has given each of its responses.
func TestWhoIsToBlame(t *testing.T) {
	const noResponse = 0
	for name, test := range map[string]struct {
		path     string
		options  connect.Config
		value    any
		statuses []int
		body     string
		want     string
	}{
		"slow first try":      {"/", nil, "v", []int{noResponse, 409, 409, 200}, "", "retried retried retried written"},
		"proxy gives up":      {"/", nil, "v", []int{504, 409, 200}, "", "retried retried written"},
		"try of another task": {"/", nil, "v", []int{409, 200}, "A request is outstanding for this Idempotency-Key", "retried written"},
		"real conflict":       {"/", nil, "v", []int{429, 409}, "", "retried rejected"},
		"already deleted":     {"/${key}", connect.Config{"behavior.on.null.values": "delete"}, nil, []int{404, 410}, "", "written written"},
		"deleted by value":    {"/${key}", connect.Config{"request.method": "DELETE"}, "v", []int{404}, "", "written"},
		"unknown key":         {"/${key}", nil, "v", []int{404}, "", "rejected"},
		"chosen statuses":     {"/", connect.Config{"reject.on.status.codes": "404, 500"}, "v", []int{404, 500}, "", "rejected rejected"},
	} {
		statuses := make(chan int, 1)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			status := <-statuses
			if status == noResponse {
				panic(http.ErrAbortHandler)
			}
			http.Error(w, test.body, status)
		}))
		defer server.Close()
		config := connect.Config{"http.api.url": server.URL + test.path}
		maps.Copy(config, test.options)
		sink := connecttest.OpenSink(t, confluent, config)
		var outcomes []string
		for _, status := range test.statuses {
			statuses <- status
			err := sink.Put(t.Context(), []*connect.Record{connecttest.Record("t", 0, "k", test.value)})
			outcomes = append(outcomes, connecttest.Outcome(err))
		}
		if got := strings.Join(outcomes, " "); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestTokenResponses(t *testing.T) {
	for _, test := range []struct {
		status           int
		body, want, text string
	}{
		{200, `{"access_token":"t","expires_in":"3599"}`, "written", ""},
		{200, `{"access_token":"t","expires_in":null}`, "written", ""},
		{401, `{"error":"invalid_client","error_description":"wrong secret"}`, "failed", "invalid_client wrong secret"},
		{400, `{"error":"invalid_scope"}`, "failed", "invalid_scope"},
		{200, `{"token":"t"}`, "failed", "access_token"},
		{400, `{"error":"temporarily_unavailable"}`, "retried", ""},
		{503, `<html>`, "retried", ""},
	} {
		err := put(t, answer(t, 200, ""), "k", map[string]string{"http.authorization.type": "oauth2", "oauth2.access.token.url": answer(t, test.status, test.body)})
		if connecttest.Outcome(err) != test.want || !strings.Contains(fmt.Sprint(err), test.text) {
			t.Errorf("%s: the record is not %s: %v", test.body, test.want, err)
		}
	}
}

func TestRefusedTokensStopTask(t *testing.T) {
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.PostFormValue("client_secret") == "s" {
			fmt.Fprint(w, `{"token":"t"}`)
		}
	}))
	defer provider.Close()
	sink := connecttest.OpenSink(t, confluent, connect.Config{
		"http.api.url": answer(t, 401, ""), "auth.type": "OAUTH2", "oauth2.token.url": provider.URL, "oauth2.client.secret": "s", "oauth2.client.auth.mode": "url", "oauth2.token.property": "token",
	})
	for _, want := range []string{"retried", "retried", "retried", "retried", "failed"} {
		if err := sink.Put(t.Context(), []*connect.Record{connecttest.Record("t", 0, "k", "x")}); connecttest.Outcome(err) != want {
			t.Fatalf("the record is not %s: %v", want, err)
		}
	}
}

// TestPanicFailsTask sends a record without an offset, which makes the goroutine for its partition panic.
func TestPanicFailsTask(t *testing.T) {
	err := connecttest.OpenSink(t, aiven, connect.Config{"http.url": answer(t, 200, "")}).Put(t.Context(), []*connect.Record{{Topic: "t", Partition: new(int32), Value: "x"}})
	if connecttest.Outcome(err) != "failed" || !strings.Contains(err.Error(), "panicked") {
		t.Errorf("got %v", err)
	}
}

func TestRequests(t *testing.T) {
	text := &connect.Schema{Type: connect.TypeString}
	partial := connecttest.Row("a", text, "x", "large", text, string(debezium.DefaultPlaceholder))
	numeric := connect.NewStruct(debezium.VariableScaleSchema).Set("scale", int32(3)).Set("value", []byte{0x30, 0x39})
	for name, test := range map[string]struct {
		path     string
		options  connect.Config
		records  []any // keys and values
		want     []string
		rejected int
	}{
		"binary keys":  {"/${key}", nil, []any{[]byte{1, 0x80}, "a", []byte{1, 0x81}, "b"}, []string{"POST /%01%80 a", "POST /%01%81 b"}, 0},
		"dot segments": {"/${key}", nil, []any{"", "a", "..", "b", "../", "c"}, []string{"POST /..%2F c"}, 2},
		"numeric":      {"/${key}", nil, []any{connecttest.Row("id", numeric.Schema, numeric), connecttest.Row("n", numeric.Schema, numeric)}, []string{`POST /12.345 {"n":12.345}`}, 0},
		"null":         {"/", nil, []any{"k", connecttest.Row("qty", &connect.Schema{Type: connect.TypeInt32, Optional: true, Default: int32(1)}, nil)}, []string{`POST / {"qty":null}`}, 0},
		"unchanged":    {"/", connect.Config{"request.method": "PATCH"}, []any{"k", partial}, []string{`PATCH / {"a":"x"}`}, 0},
		"replaced":     {"/", connect.Config{"request.method": "PUT"}, []any{"k", partial}, nil, 1},
		"lines":        {"/", connect.Config{"batch.max.size": "9", "batch.separator": "\n"}, []any{"k", "a\nb", "k", "{\n}", "k", "c"}, []string{"POST / {}\nc"}, 1},
		"ignored":      {"/", connect.Config{"behavior.on.null.values": "ignore"}, []any{"k", nil}, nil, 0},
		"arrays": {"/", connect.Config{"batch.max.size": "9", "batch.json.as.array": "true", "behavior.on.null.values": "delete"},
			[]any{"k", "1", "k", "x", "k", "2", "k", nil, "k", "3"}, []string{"POST / [1,2]", "DELETE / ", "POST / [3]"}, 1},
	} {
		url, requests := collect(t)
		config := connect.Config{"http.api.url": url + test.path}
		maps.Copy(config, test.options)
		var records []*connect.Record
		for pair := range slices.Chunk(test.records, 2) {
			records = append(records, connecttest.Record("t", len(records), pair[0], pair[1]))
		}
		err := connecttest.OpenSink(t, confluent, config).Put(t.Context(), records)
		if rejected, ok := err.(connect.Rejected); err != nil && !ok || len(rejected) != test.rejected || !slices.Equal(requests(), test.want) {
			t.Errorf("%s: got %q, %v", name, requests(), err)
		}
	}
}

func TestGeneratedValuesArriveEqual(t *testing.T) {
	judge := connecttest.Judge{NumericTimes: true}
	url, requests := collect(t)
	sink := connecttest.OpenSink(t, aiven, connect.Config{"http.url": url})
	for seed := range 50 {
		records := connecttest.Generated(fmt.Sprint("seed", seed), seed, 10)
		err := sink.Put(t.Context(), records)
		bodies := requests()[10*seed:]
		judge.Check(t, records, err, func(i int) any { return connecttest.ParseJSON(t, []byte(strings.TrimPrefix(bodies[i], "POST / "))) })
	}
	judge.Finish(t)
}
