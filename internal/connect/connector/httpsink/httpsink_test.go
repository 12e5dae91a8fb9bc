package httpsink_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/httpsink"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
)

// receiver is a server that rejects every tenth record and is sometimes unavailable.
type receiver struct {
	*httptest.Server
	mu       sync.Mutex
	requests int
	got      map[int]int // how many times it has accepted each record
	last     map[string]int
	t        *testing.T
}

func startReceiver(t *testing.T) *receiver {
	r := &receiver{got: map[int]int{}, last: map[string]int{}, t: t}
	r.Server = httptest.NewServer(r)
	t.Cleanup(r.Close)
	return r
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.requests++; r.requests%50 == 0 {
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	body, _ := io.ReadAll(request.Body)
	var numbers []int
	for line := range strings.SplitSeq(string(body), "\n") {
		var value struct{ N int }
		if err := json.Unmarshal([]byte(line), &value); err != nil {
			r.t.Errorf("%s: %v", body, err)
		}
		numbers = append(numbers, value.N)
		if value.N%10 == 0 {
			w.WriteHeader(http.StatusUnprocessableEntity)
			return
		}
	}
	for _, n := range numbers {
		r.got[n]++
		if key := strconv.Itoa(n % 5); r.last[key] > n {
			r.t.Errorf("%d arrived after %d, which has the same key", n, r.last[key])
		} else {
			r.last[key] = n
		}
	}
}

// TestRefusedRecordsAreDeadLetters sends 1000 records in two ways: one at a time, and in batches.
func TestRefusedRecordsAreDeadLetters(t *testing.T) {
	t.Parallel()
	const count = 1000
	for name, options := range map[string]map[string]string{"single": {}, "batches": {"batching.enabled": "true", "batch.max.size": "50"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server, broker := startReceiver(t), gregortest.Start(t)
			client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.AllowAutoTopicCreation(), kgo.ConsumeTopics("failed"), kgo.MetadataMinAge(50*time.Millisecond), kgo.MetadataMaxAge(time.Second))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			var records []*kgo.Record
			for n := 1; n <= count; n++ {
				records = append(records, &kgo.Record{Topic: "orders", Key: []byte(strconv.Itoa(n % 5)), Value: fmt.Appendf(nil, `{"n": %d}`, n)})
			}
			if err := client.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
			url, _ := workertest.Start(t, broker.Addr(), httpsink.Plugins("1")...)
			config := map[string]string{
				"connector.class": "io.aiven.kafka.connect.http.HttpSinkConnector", "topics": "orders", "http.url": server.URL + "/${topic}",
				"key.converter": "StringConverter", "value.converter": "JsonConverter", "value.converter.schemas.enable": "false",
				"errors.tolerance": "all", "errors.deadletterqueue.topic.name": "failed",
			}
			maps.Copy(config, options)
			connecttest.Create(t, url, "send", config)
			var failed []int
			for len(failed) < count/10 {
				for _, r := range client.PollFetches(t.Context()).Records() {
					var value struct{ N int }
					if err := json.Unmarshal(r.Value, &value); err != nil {
						t.Fatal(err)
					}
					failed = append(failed, value.N)
				}
			}
			slices.Sort(failed)
			for i, n := range failed {
				if n != 10*(i+1) {
					t.Fatalf("record %d is an unexpected dead letter", n)
				}
			}
			connecttest.Eventually(t, func() bool {
				server.mu.Lock()
				defer server.mu.Unlock()
				return len(server.got) == count-count/10
			}, "records are missing")
			server.mu.Lock()
			defer server.mu.Unlock()
			for n, times := range server.got {
				if times != 1 {
					t.Errorf("the server received record %d %d times", n, times)
				}
			}
		})
	}
}

// put sends a record with the given key to a server.
func put(t *testing.T, url, key string, options map[string]string) error {
	t.Helper()
	plugin, config := httpsink.Plugins("1")[0], connect.Config{"http.url": url}
	for _, o := range plugin.Options {
		if config[o.Name] == "" {
			config[o.Name] = o.Default
		}
	}
	maps.Copy(config, options)
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	var partition int32
	var offset int64
	return sink.Put(t.Context(), []*connect.Record{{Topic: "t", Partition: &partition, Offset: &offset, Key: key, Value: "x"}})
}

// TestRedirectsDoNotLoseRecords sends a record to a URL that redirects. For some redirect status codes, HTTP clients
// follow up with a GET request, which drops the record.
func TestRedirectsDoNotLoseRecords(t *testing.T) {
	for _, status := range []int{http.StatusMovedPermanently, http.StatusFound, http.StatusSeeOther, http.StatusTemporaryRedirect, http.StatusPermanentRedirect} {
		got := ""
		mux := http.NewServeMux()
		mux.Handle("/old", http.RedirectHandler("/new", status))
		mux.HandleFunc("/new", func(_ http.ResponseWriter, r *http.Request) {
			body, _ := io.ReadAll(r.Body)
			got = string(body)
		})
		server := httptest.NewServer(mux)
		if err := put(t, server.URL+"/old", "k", nil); (err == nil) != (got == "x") {
			t.Errorf("%d: the server received %q, and Put returned %v", status, got, err)
		}
		server.Close()
	}
}

// TestKeyWithControlCharacters puts a record key that contains control characters into an HTTP header, which must not
// contain such characters.
func TestKeyWithControlCharacters(t *testing.T) {
	got := ""
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.Header.Get("X-Key") }))
	defer server.Close()
	if err := put(t, server.URL, "a\x00b\r\nc\x7fd", map[string]string{"http.headers.additional": "X-Key:${key}"}); err != nil || got != "base64:YQBiDQpjf2Q" {
		t.Errorf("got %q, %v", got, err)
	}
}

// TestRoutedRecordsKeepTheirIdentity writes records from two topics that a transformation has routed to one topic.
func TestRoutedRecordsKeepTheirIdentity(t *testing.T) {
	ids := make(chan string, 10)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ids <- r.Header.Get("Idempotency-Key")
	}))
	defer server.Close()
	plugin, config := httpsink.Plugins("1")[0], connect.Config{"http.url": server.URL}
	for _, o := range plugin.Options {
		config[o.Name] = cmp.Or(config[o.Name], o.Default)
	}
	sink, err := plugin.Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	defer sink.Close()
	for _, origin := range []string{"eu", "us"} {
		r := &connect.Record{Topic: "all", Origin: origin, Partition: new(int32), Offset: new(int64), Value: map[string]any{}}
		if err := sink.Put(t.Context(), []*connect.Record{r}); err != nil {
			t.Fatal(err)
		}
		if id := <-ids; !strings.Contains(id, origin+"-0-0") {
			t.Errorf("the record from %s was sent as %s", origin, id)
		}
	}
}

func TestReporterTopicsAreAcceptedWithAWarning(t *testing.T) {
	t.Parallel()
	url, _ := workertest.Start(t, gregortest.Start(t).Addr(), confluent)
	connecttest.Create(t, url, "hook", map[string]string{
		"connector.class": confluent.Class, "topics": "messages", "http.api.url": answer(t, 200, ""), "confluent.topic.bootstrap.servers": "localhost:9092",
		"reporter.bootstrap.servers": "localhost:9092", "reporter.result.topic.name": "successes", "reporter.result.topic.replication.factor": "1",
		"reporter.error.topic.name": "errors", "reporter.error.topic.replication.factor": "1",
	})
	var status struct{ Warnings []struct{ Option string } }
	err := workertest.Call("GET", url+"/connectors/hook/status", nil, &status)
	if got := fmt.Sprint(status.Warnings); err != nil || got != "[{reporter.error.topic.name} {reporter.result.topic.name}]" {
		t.Errorf("got warnings about %s, %v", got, err)
	}
}
