package bento

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	_ "github.com/warpstreamlabs/bento/public/components/io"
	_ "github.com/warpstreamlabs/bento/public/components/pure"
	"github.com/warpstreamlabs/bento/public/service"

	"github.com/gregorhq/gregor/connect"
)

// find returns the source or sink connector with the given class.
func find(t *testing.T, class string, sink bool) *connect.Plugin {
	t.Helper()
	for _, p := range Connectors() {
		if p.Class == class && (p.Sink != nil) == sink {
			return p
		}
	}
	t.Fatalf("there is no connector %s", class)
	return nil
}

func TestEachComponentHasConnector(t *testing.T) {
	p := find(t, "io.bento.HttpClientSink", true)
	options := map[string]connect.Option{}
	for _, o := range p.Options {
		options[strings.TrimPrefix(o.Name, "bento.output.http_client.")] = o
	}
	if o := options["url"]; !o.Required || o.Importance != "HIGH" || o.Doc == "" {
		t.Errorf("url: %+v", o)
	}
	if o := options["basic_auth.password"]; o.Type != connect.PasswordOption || o.Required {
		t.Errorf("password: %+v", o)
	}
	if o := options["batching.count"]; o.Required {
		t.Errorf("batching.count: %+v", o)
	}
	if o := options["max_in_flight"]; o.Type != connect.LongOption || o.Default != "" {
		t.Errorf("max_in_flight: %+v", o)
	}
	find(t, "io.bento.HttpServerSource", false)
	find(t, "io.bento.GenerateSource", false)
	find(t, "bento", false)
	find(t, "bento", true)
	for _, p := range Connectors() {
		if p.Class == "io.bento.BrokerSink" {
			t.Error("the broker output, which only combines other outputs, has a connector")
		}
	}
}

func TestOptionsBecomeTree(t *testing.T) {
	c, err := read(output, "", connect.Config{
		"topics": "orders", "bento.output.http_client.url": "http://localhost: # no comment", "bento.output.http_client.headers.X-A.b": "7",
		"bento.output.http_client.basic_auth.password": "0123", "bento.output.http_client.max_in_flight": "3", "bento.output.http_client.timeout": "",
		"bento.output.http_client.successful_on": "[201, 204]", "bento.output.processors": "- mapping: root = this.a",
	})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]any{
		"http_client": map[string]any{
			"url": "http://localhost: # no comment", "headers": map[string]any{"X-A.b": "7"}, "basic_auth": map[string]any{"password": "0123"},
			"max_in_flight": 3, "successful_on": []any{201, 204},
		},
		"processors": []any{map[string]any{"mapping": "root = this.a"}},
	}
	if !reflect.DeepEqual(c.tree, want) {
		t.Errorf("got %v\nwant %v", c.tree, want)
	}
}

// TestStringsNeedNoQuotes sends headers whose values look like numbers and dates.
func TestStringsNeedNoQuotes(t *testing.T) {
	headers := make(chan http.Header, 1)
	s := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { headers <- r.Header }))
	defer s.Close()
	want := map[string]string{"A": "2023-06-01", "B": "1.10", "C": "0123", "D": "12345678901234567890123", "E": "yes", "F": "7", "G": "1e3"}
	text := "output:\n  http_client:\n    url: " + s.URL + "\n    timeout: 60s\n    max_in_flight: 1\n    headers:\n"
	for name, value := range want {
		text += "      " + name + ": " + value + "\n"
	}
	put(t, startSink(t, connect.Config{"bento.config": text}), records(1))
	got := <-headers
	for name, value := range want {
		if got.Get(name) != value {
			t.Errorf("%s: got %s, want %s", name, got.Get(name), value)
		}
	}
}

func TestCheckFindsMistakes(t *testing.T) {
	sinks, sources := find(t, "bento", true), find(t, "bento", false)
	for _, c := range []struct {
		plugin           *connect.Plugin
		option, contains string
		config           connect.Config
	}{
		{sinks, "bento.output", "the output type is missing", nil},
		{sinks, "bento.output", `no output "htp"; use one of`, connect.Config{"bento.output.htp.url": "x"}},
		{sinks, "bento.output", "only one output, got drop and http_client", connect.Config{"bento.output.http_client.url": "x", "bento.output.drop": "{}"}},
		{sinks, "bento.output.http_client.ulr", "there is no such option", connect.Config{"bento.output.http_client.ulr": "x"}},
		{sinks, "bento.output.http_client.max_in_flight", "not valid YAML", connect.Config{"bento.output.http_client.max_in_flight": "[", "bento.output.http_client.url": "x"}},
		{sinks, "bento.output.http_client", "url", connect.Config{"bento.output.http_client.verb": "PUT"}},
		{sinks, "bento.config", `must contain the object "output"`, connect.Config{"bento.config": "input: {}"}},
		{sinks, "bento.config", `remove "pipeline"`, connect.Config{"bento.config": "output: {drop: {}}\npipeline: {}"}},
		{sources, "exactly.once.support", "redeliver messages", connect.Config{"topic": "a", "exactly.once.support": "required", "bento.input.generate.mapping": "root = 1"}},
		{find(t, "io.bento.FileSink", true), "bento.output", "uses the file output, not drop", connect.Config{"bento.output.drop": "{}"}},
	} {
		found, err := c.plugin.Check(t.Context(), c.config)
		if err != nil || len(found) != 1 || !strings.Contains(found[c.option], c.contains) {
			t.Errorf("%v: got %v, %v", c.config, found, err)
		}
	}
	config := connect.Config{"bento.config": "output:\n  http_client: {url: http://localhost, rate_limit: slow}\nrate_limit_resources:\n- label: slow\n  local: {count: 1}"}
	if found, err := sinks.Check(t.Context(), config); err != nil || len(found) > 0 {
		t.Errorf("valid YAML: got %v, %v", found, err)
	}
}

func TestStartFindsMistakes(t *testing.T) {
	_, err := find(t, "bento", true).Sink(t.Context(), connect.Config{"bento.output.http_client.url": "http://localhost", "bento.output.http_client.rate_limit": "slow"})
	if err == nil || err.Error() != "bento.output.http_client: failed to init output: rate limit resource 'slow' was not found" {
		t.Errorf("missing rate limit: got %v", err)
	}
	_, err = find(t, "bento", false).Source(t.Context(), connect.Config{"topic": "a", "bento.input.http_server.path": "/a"}, nil)
	if err == nil || !strings.Contains(err.Error(), "set an address") {
		t.Errorf("missing address: got %v", err)
	}
}

// server records request bodies. It rejects some requests.
type server struct {
	*httptest.Server
	mu       sync.Mutex
	received []string
}

// startServer starts a server. The status function chooses the status code from the parts of the request body; 0 means
// 200.
func startServer(t *testing.T, status func(parts []string) int) *server {
	s := &server{}
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var parts []string
		if kind, values, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); strings.HasPrefix(kind, "multipart/") {
			for reader := multipart.NewReader(r.Body, values["boundary"]); ; {
				part, err := reader.NextPart()
				if err != nil {
					break
				}
				text, _ := io.ReadAll(part)
				parts = append(parts, string(text))
			}
		} else {
			text, _ := io.ReadAll(r.Body)
			parts = []string{string(text)}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if code := cmp.Or(status(parts), http.StatusOK); code != http.StatusOK {
			http.Error(w, "no", code)
		} else {
			s.received = append(s.received, parts...)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func records(count int) (all []*connect.Record) {
	for i := range count {
		offset := int64(i)
		all = append(all, &connect.Record{Topic: "orders", Offset: &offset, KeySchema: bytesSchema, Key: []byte{byte(i % 7)}, ValueSchema: bytesSchema, Value: fmt.Appendf(nil, "%03d", i)})
	}
	return all
}

func startSink(t *testing.T, config connect.Config) connect.Sink {
	t.Helper()
	if config["plugin.timeout.ms"] == "" {
		config["plugin.timeout.ms"] = "60000"
	}
	s, err := find(t, "bento", true).Sink(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// put writes records, and returns the indexes of the rejected ones.
func put(t *testing.T, s connect.Sink, records []*connect.Record) []int {
	t.Helper()
	for {
		err := s.Put(t.Context(), records)
		var retry *connect.RetryError
		var rejected connect.Rejected
		if errors.As(err, &retry) {
			continue
		}
		if err != nil && !errors.As(err, &rejected) {
			t.Fatal(err)
		}
		return slices.Sorted(maps.Keys(rejected))
	}
}

func refuseTenth(parts []string) int {
	if slices.ContainsFunc(parts, func(text string) bool { return strings.HasSuffix(text, "7") }) {
		return http.StatusBadRequest
	}
	return 0
}

var tenth = []int{7, 17, 27, 37, 47, 57, 67, 77, 87, 97}

func TestSinkRejectsOnlyRefusedRecords(t *testing.T) {
	failures := 5
	s := startServer(t, func(parts []string) int {
		if failures--; failures >= 0 {
			return http.StatusServiceUnavailable
		}
		return refuseTenth(parts)
	})
	sink := startSink(t, connect.Config{"bento.output.http_client.url": s.URL})
	if got := put(t, sink, records(100)); !slices.Equal(got, tenth) {
		t.Errorf("rejected %v", got)
	}
	last := map[int]string{}
	for _, text := range s.received {
		n, _ := strconv.Atoi(text)
		if text <= last[n%7] {
			t.Errorf("%s came after %s, but has the same key", text, last[n%7])
		}
		last[n%7] = text
	}
	if len(s.received) != 90 {
		t.Errorf("the server received %d records", len(s.received))
	}
}

func TestSinkFindsRefusedRecordsInBatch(t *testing.T) {
	s := startServer(t, refuseTenth)
	sink := startSink(t, connect.Config{"bento.output.http_client.url": s.URL, "bento.output.http_client.batch_as_multipart": "true"})
	if got := put(t, sink, records(100)); !slices.Equal(got, tenth) {
		t.Errorf("rejected %v", got)
	}
	if len(s.received) != 90 || !slices.IsSorted(s.received) {
		t.Errorf("the server received %v", s.received)
	}
}

// table is an output that reports which messages in a batch it has rejected. It is unavailable at first.
type table struct {
	rows     []string
	failures int
}

func (*table) Connect(context.Context) error { return nil }
func (*table) Close(context.Context) error   { return nil }

func (o *table) WriteBatch(_ context.Context, batch service.MessageBatch) error {
	var failed *service.BatchError
	for i, m := range batch {
		text, err := m.AsBytes()
		if o.failures--; o.failures >= 0 {
			err = io.ErrUnexpectedEOF
		} else if refuseTenth([]string{string(text)}) != 0 {
			err = errors.New("invalid")
		}
		if err == nil {
			o.rows = append(o.rows, string(text))
			continue
		}
		if failed == nil {
			failed = service.NewBatchError(batch, err)
		}
		failed.Failed(i, err)
	}
	if failed != nil {
		return failed
	}
	return nil
}

// register makes an output available under a name.
func register(t *testing.T, name string, o service.BatchOutput) {
	t.Helper()
	err := service.RegisterBatchOutput(name, service.NewConfigSpec().Field(service.NewBatchPolicyField("batching")),
		func(config *service.ParsedConfig, _ *service.Resources) (service.BatchOutput, service.BatchPolicy, int, error) {
			policy, err := config.FieldBatchPolicy("batching")
			return o, policy, 1, err
		})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSinkUsesPerMessageErrors(t *testing.T) {
	o := &table{failures: 130}
	register(t, "table", o)
	if got := put(t, startSink(t, connect.Config{"bento.output.table": "{}"}), records(100)); !slices.Equal(got, tenth) {
		t.Errorf("rejected %v", got)
	}
	if len(o.rows) != 90 {
		t.Errorf("the table has %v", o.rows)
	}
}

func TestSinkRejectsRecordsThatProcessorsCannotHandle(t *testing.T) {
	s := startServer(t, func([]string) int { return 0 })
	sink := startSink(t, connect.Config{"bento.output.http_client.url": s.URL,
		"bento.output.processors": `- mapping: 'root = if content().string().has_suffix("7") { throw("bad") } else { content().uppercase() + "@" + @kafka_topic + "${HOME}" }'`})
	if got := put(t, sink, records(20)); !slices.Equal(got, []int{7, 17}) {
		t.Errorf("rejected %v", got)
	}
	if !slices.Contains(s.received, "019@orders${HOME}") {
		t.Errorf("the server received %v", s.received)
	}
}

// TestSinkWritesRestOfBatchIfProcessorFails checks that when a processor fails on some records in a batch, the
// remaining records are still written.
func TestSinkWritesRestOfBatchIfProcessorFails(t *testing.T) {
	o := &table{}
	register(t, "processed_table", o)
	sink := startSink(t, connect.Config{"bento.output.processed_table": "{}",
		"bento.output.processors": `- mapping: 'root = if content().string().has_suffix("3") { throw("bad") } else { content() }'`})
	got := put(t, sink, records(20))
	if slices.Sort(o.rows); !slices.Equal(got, []int{3, 7, 13, 17}) || len(slices.Compact(o.rows)) != 16 {
		t.Errorf("rejected %v; the table has %v", got, o.rows)
	}
}

func TestSinkRetriesRecordsIfSystemIsUnavailable(t *testing.T) {
	for text, want := range map[string]bool{
		"failed to receive acknowledgement":          true,
		"nats: timeout":                              true,
		"nats: no response from stream":              true,
		"nats: maximum payload exceeded":             false,
		"message send timeout":                       true,
		"message size exceeds MaxMessageSize":        false,
		"rpc error: code = Unavailable desc = x":     true,
		"rpc error: code = InvalidArgument desc = x": false,
		"operation error SNS: Publish, https response error StatusCode: 400, RequestID: 5030, api error InvalidParameter: x":          false,
		"operation error SNS: Publish, exceeded maximum number of attempts, 3, https response error StatusCode: 503, RequestID: 1, x": true,
		"http://a: HTTP request returned unexpected response code (503): x":                                                           true,
		"http://a: HTTP request returned unexpected response code (400): rpc error: code = Unavailable desc = x":                      false,
	} {
		if got := temporary(errors.New(text)); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

// TestSinkRejectsRecordsEvenIfProcessorsCatchErrors uses a mapping that calls Bloblang's catch method. That would
// normally make Bento write all messages, including those on which the mapping failed.
func TestSinkRejectsRecordsEvenIfProcessorsCatchErrors(t *testing.T) {
	o := &table{}
	register(t, "catching_table", o)
	s := startServer(t, func([]string) int { return 0 })
	for _, config := range []connect.Config{{"bento.output.catching_table": "{}"}, {"bento.output.http_client.url": s.URL}} {
		config["bento.output.processors"] = `- mapping: 'root = if content().string().has_suffix("3") { throw("bad") } else { "x".number().catch(content().string()) }'`
		if got := put(t, startSink(t, config), records(20)); !slices.Equal(got, []int{3, 7, 13, 17}) && !slices.Equal(got, []int{3, 13}) {
			t.Errorf("rejected %v", got)
		}
	}
	if len(o.rows) != 16 || len(s.received) != 18 {
		t.Errorf("the table has %v; the server received %v", o.rows, s.received)
	}
}

func TestSinkRejectsIncompleteJSON(t *testing.T) {
	s := startServer(t, func([]string) int { return 0 })
	register(t, "json_table", &table{})
	const mapping = "- mapping: root = this.a"
	for _, config := range []connect.Config{
		{"bento.output.json_table": "{}", "bento.output.processors": mapping},
		{"bento.output.http_client.url": s.URL, "bento.output.processors": mapping},
		{"bento.output.http_client.url": s.URL + `/${! json("a") }`},
	} {
		incomplete := records(2)
		incomplete[0].Value, incomplete[1].Value = []byte(`{"a":"x"}`), []byte(`{"a":`)
		if got := put(t, startSink(t, config), incomplete); !slices.Equal(got, []int{1}) {
			t.Errorf("rejected %v", got)
		}
	}
}

// TestSinkDoesNotWaitForLargerBatches uses a batch policy that would wait for more records. One of the policy's
// processors fails on one record.
func TestSinkDoesNotWaitForLargerBatches(t *testing.T) {
	o := &table{}
	register(t, "batched_table", o)
	sink := startSink(t, connect.Config{"bento.output.batched_table.batching.count": "10", "bento.output.batched_table.batching.period": "1h",
		"bento.output.batched_table.batching.processors": `[{mapping: 'root = if content() == "003" { throw("bad") } else { content() }'}, {archive: {format: lines}}]`})
	got := put(t, sink, records(20))
	want := []string{"000\n001\n002\n004\n005\n006\n007\n008\n009", "010\n011\n012\n013\n014\n015\n016\n017\n018\n019"}
	if !slices.Equal(got, []int{3}) || !slices.Equal(o.rows, want) {
		t.Errorf("rejected %v; the table has %q", got, o.rows)
	}
}

// TestSinkContinuesAfterTimeout writes to a server that responds only after the sink has asked for a retry.
func TestSinkContinuesAfterTimeout(t *testing.T) {
	answer := make(chan bool)
	s := startServer(t, func([]string) int { <-answer; return 0 })
	sink := startSink(t, connect.Config{"bento.output.http_client.url": s.URL, "plugin.timeout.ms": "20"})
	var retry *connect.RetryError
	if err := sink.Put(t.Context(), records(1)); !errors.As(err, &retry) || !strings.Contains(err.Error(), "not written the records yet") {
		t.Errorf("got %v", err)
	}
	close(answer)
	if got := put(t, sink, records(1)); len(got) > 0 || len(s.received) != 1 {
		t.Errorf("rejected %v; the server received %v", got, s.received)
	}
}

func startSource(t *testing.T, config connect.Config) connect.Source {
	t.Helper()
	s, err := find(t, "bento", false).Source(t.Context(), config, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// TestSourceAcknowledgesAfterCommit checks that an HTTP client receives its response only after the worker has written
// the record.
func TestSourceAcknowledgesAfterCommit(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := free.Addr().String()
	free.Close()
	source := startSource(t, connect.Config{"topic": `events-${! json("type") }`, "key": `${! json("id") }`, "headers": "X-Trace",
		"bento.input.http_server.address": address, "bento.input.http_server.path": "/events"})
	status := make(chan int, 2)
	post := func() {
		for {
			request, _ := http.NewRequestWithContext(t.Context(), "POST", "http://"+address+"/events", strings.NewReader(`{"type":"a","id":5}`))
			request.Header.Set("X-Trace", "t")
			response, err := http.DefaultClient.Do(request)
			if err != nil && t.Context().Err() == nil { // the server has not started yet
				time.Sleep(10 * time.Millisecond)
				continue
			} else if err == nil {
				response.Body.Close()
				status <- response.StatusCode
			}
			return
		}
	}
	go post()
	polled, err := source.Poll(t.Context())
	if err != nil || len(polled) != 1 {
		t.Fatalf("got %v, %v", polled, err)
	}
	if r := polled[0]; r.Topic != "events-a" || string(r.Key.([]byte)) != "5" || string(r.Value.([]byte)) != `{"type":"a","id":5}` || len(r.Headers) != 1 {
		t.Errorf("got %+v", r)
	}
	if len(status) > 0 {
		t.Error("the client received a response before the commit")
	}
	if err := source.(connect.Committer).Commit(t.Context()); err != nil {
		t.Error(err)
	}
	if got := <-status; got != http.StatusOK {
		t.Errorf("the client received status %d", got)
	}
	go post()
	if _, err := source.Poll(t.Context()); err != nil {
		t.Error(err)
	}
	if err := source.Close(); err != nil {
		t.Error(err)
	}
	if got := <-status; got == http.StatusOK {
		t.Error("the client received 200 OK for a record that the worker has not written")
	}
}

func TestSourceFailsIfProcessorFails(t *testing.T) {
	source := startSource(t, connect.Config{"topic": "numbers", "bento.input.generate.mapping": "root = 1", "bento.input.generate.count": "1",
		"bento.input.processors": `- mapping: 'root = throw("bad")'`})
	if polled, err := source.Poll(t.Context()); err == nil || !strings.Contains(err.Error(), "bad") {
		t.Errorf("got %v, %v", polled, err)
	}
	if err := source.Close(); err != nil {
		t.Error(err)
	}
}

// TestSourceRetriesProcessors uses a server that is unavailable at first.
func TestSourceRetriesProcessors(t *testing.T) {
	failures := 1
	s := startServer(t, func([]string) int {
		if failures--; failures >= 0 {
			return http.StatusServiceUnavailable
		}
		return 0
	})
	source := startSource(t, connect.Config{"topic": "numbers", "bento.input.generate.mapping": "root = 1", "bento.input.generate.count": "1",
		"bento.input.processors": "- http: {url: '" + s.URL + "', retries: 0}"})
	defer source.Close()
	for {
		polled, err := source.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if len(polled) > 0 {
			break
		}
	}
	if err := source.(connect.Committer).Commit(t.Context()); err != nil || !slices.Equal(s.received, []string{"1"}) {
		t.Errorf("the server received %v; %v", s.received, err)
	}
}

// TestSourceClosesInputWithProcessors closes an input whose processors already hold the next messages.
func TestSourceClosesInputWithProcessors(t *testing.T) {
	source := startSource(t, connect.Config{"topic": "numbers", "bento.input.generate.mapping": "root = 1", "bento.input.generate.interval": "1us",
		"bento.input.processors": "- mapping: root = content()"})
	if polled, err := source.Poll(t.Context()); err != nil || len(polled) == 0 {
		t.Errorf("got %d records, %v", len(polled), err)
	}
	if err := source.Close(); err != nil {
		t.Error(err)
	}
}

// images is an input whose batches are larger than a single Poll can return.
type images []byte

func (images) Connect(context.Context) error { return nil }
func (images) Close(context.Context) error   { return nil }
func (i images) ReadBatch(context.Context) (batch service.MessageBatch, _ service.AckFunc, _ error) {
	for range 10 {
		batch = append(batch, service.NewMessage(i))
	}
	return batch, func(context.Context, error) error { return nil }, nil
}

func TestSourceBuffersOnlyOneLargeBatch(t *testing.T) {
	err := service.RegisterBatchInput("images", service.NewConfigSpec(), func(*service.ParsedConfig, *service.Resources) (service.BatchInput, error) {
		return make(images, 1<<20), nil
	})
	if err != nil {
		t.Fatal(err)
	}
	s := startSource(t, connect.Config{"topic": "images", "bento.input.images": "{}"})
	defer s.Close()
	for range 10 {
		if polled, err := s.Poll(t.Context()); err != nil || len(polled) == 0 {
			t.Fatalf("got %d records, %v", len(polled), err)
		}
		if err := s.(connect.Committer).Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if kept := len(s.(*source).records); kept >= 10 {
		t.Errorf("the source buffers %d records", kept)
	}
}

func TestSourceSplitsLargeBatches(t *testing.T) {
	source := startSource(t, connect.Config{"topic": "numbers", "bento.input.generate.mapping": "root = counter()", "bento.input.generate.count": "5000",
		"bento.input.generate.interval": "", "bento.input.generate.batch_size": "5000"})
	defer source.Close()
	for next := 1; next <= 5000; {
		polled, err := source.Poll(t.Context())
		if err != nil || len(polled) == 0 || len(polled) > maxRecords {
			t.Fatalf("got %d records, %v", len(polled), err)
		}
		for _, r := range polled {
			if got := string(r.Value.([]byte)); got != fmt.Sprint(next) {
				t.Fatalf("got %s, want %d", got, next)
			}
			next++
		}
		if err := source.(connect.Committer).Commit(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if polled, err := source.Poll(ctx); err != nil || len(polled) > 0 {
		t.Errorf("after the end: got %v, %v", polled, err)
	}
}
