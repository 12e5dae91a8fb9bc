package gateway_test

import (
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/keyed"
)

const eventsPath = "/rest/v1/topics/events/records"

func startIndexed(t *testing.T) *apptest.Browser {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Want("POST /v1/topics", `{"name":"events","partitions":3,"config":{"key.index.enable":"true"}}`, "200 ")
	return b
}

func TestVersionIsTheETag(t *testing.T) {
	b, key := startIndexed(t), eventsPath+"?key=%00%FF"
	want := func(r *http.Response, status int, tag string) {
		t.Helper()
		if r.StatusCode != status || r.Header.Get("ETag") != tag {
			t.Errorf("got %d with the ETag %s, want %d with %s", r.StatusCode, r.Header.Get("ETag"), status, tag)
		}
	}
	want(b.Open("GET "+key, ""), 200, `"none"`)
	want(b.With("If-None-Match", "*").Open("POST "+key, "opened"), 200, `"0"`)
	want(b.With("If-Match", `"none"`).Open("POST "+key, "again"), 412, "")
	var writers sync.WaitGroup
	var conflicts atomic.Int32
	for range 8 {
		writers.Go(func() {
			if strings.HasPrefix(b.With("If-Match", `"0"`).Text("POST "+key, "paid"), "412 ") {
				conflicts.Add(1)
			}
		})
	}
	if writers.Wait(); conflicts.Load() != 7 {
		t.Errorf("%d of 8 writers had a conflict", conflicts.Load())
	}
	want(b.Open("GET "+key+"&limit=1", ""), 200, "")
	want(b.Open("GET "+key+"&from=2", ""), 200, `"1"`)
	want(b.With("If-None-Match", `"0"`).Open("GET "+key, ""), 200, `"1"`)
	want(b.With("If-None-Match", `"1"`).Open("GET "+key, ""), 304, `"1"`)
	if got := b.Want("GET "+key+"&last=true", "", `"paid"`, `"key_base64":"AP8="`); strings.Contains(got, "opened") {
		t.Error(got)
	}
	for _, key := range strings.Fields("a b c d e f") {
		b.Want("POST "+eventsPath+"?key="+key, "unconditional", "200 ")
	}
}

func TestOnlyTheLastPageHasAnETag(t *testing.T) {
	b := startIndexed(t)
	for key, size := range map[string]int{"many": 1, "large": 700} {
		records := make([]*kgo.Record, 1200)
		for i := range records {
			records[i] = &kgo.Record{Value: make([]byte, size)} // six times as long in JSON
		}
		if _, err := keyed.New(b.Kafka()).Append(t.Context(), "events", []byte(key), keyed.None, records...); err != nil {
			t.Fatal(err)
		}
		for query, read := "?key="+key, 0; query != ""; {
			r := b.Open("GET "+eventsPath+query, "")
			body, _ := io.ReadAll(r.Body)
			read += strings.Count(string(body), "\n")
			query, _, _ = strings.Cut(strings.TrimPrefix(r.Header.Get("Link"), "<"), ">")
			if all := read == len(records); all != (r.Header.Get("ETag") != "") || all != (query == "") || len(body) > 3<<20 {
				t.Fatalf("%s: after %d records: %v", key, read, r.Header)
			}
		}
	}
}

func TestConditionsAreNeverIgnored(t *testing.T) {
	b := startIndexed(t)
	b.Want("POST /v1/topics", `{"name":"plain"}`, "200 ")
	first := b.With("If-None-Match", "*")
	first.Want("POST /rest/v1/topics/plain/records?key=k", "v", "400 ", "key.index.enable")
	first.Want("POST /rest/v1/topics/missing/records?key=k", "v", "404 ")
	first.Want("POST "+eventsPath, "v", "400 ", "needs the parameter key")
	first.Want("POST /v1/topics/plain/records", `{}`, "400 ", "cannot check")
	first.With("Content-Type", "application/vnd.kafka.json.v2+json").Want("POST /rest/topics/plain", `{"records":[{"value":1}]}`, "cannot check")
	first.With("If-Match", `"0"`).Want("POST "+eventsPath+"?key=k", "v", "400 ")
	for _, tag := range []string{"", "*", `"-1"`, `"0", "1"`} {
		b.With("If-Match", tag).Want("POST "+eventsPath+"?key=k", "v", "400 ", "invalid If-Match")
	}
	b.Want("POST "+eventsPath, "v", "400 ", "needs a key")
	b.Want("GET /rest/v1/topics/plain/records?key=k", "", "400 ", "key.index.enable")
	for _, query := range []string{"&q=word", "&until=3", "&from=-1", "&last=yes", "&key=other", ";x"} {
		b.Want("GET "+eventsPath+"?key=k"+query, "", "400 ")
	}
	for _, topic := range []string{"plain", "events"} {
		if got := b.Text("GET /rest/v1/topics/"+topic+"/records?until=end", ""); got != "200 " {
			t.Errorf("%s has %s", topic, got)
		}
	}
}
