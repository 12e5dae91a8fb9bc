package gateway_test

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/kit"
)

func TestGatewayWritesAndReadsRecords(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t, "orders")
	large := strings.Repeat("x", 1<<20+1)
	for _, c := range []struct{ request, body, want string }{
		{"POST /v1/topics/orders/records?key=a&partition=1", "one", `200 {"topic":"orders","partition":1,"offset":0,`},
		{"POST /v1/topics/orders/records?partition=1", `{"n":2}`, `200 {"topic":"orders","partition":1,"offset":1,`},
		{"POST /v1/topics/orders/records?partition=1", "", `200 {"topic":"orders","partition":1,"offset":2,`},
		{"POST /v1/topics/orders/records?partition=2", "x", `404 {"error_code":40402,`},
		{"POST /v1/topics/orders/records?partition=x", "x", `400 {"error_code":400,`},
		{"POST /v1/topics/orders/records", large, `413 {"error_code":413,`},
		{"POST /v1/topics/orders/records", large[2:], `413 {"error_code":413,`},
		{"POST /v1/topics/plans/records", "x", `404 {"error_code":40403,`},
		{"DELETE /v1/topics/orders/records", "", "405 "},
		{"GET /v1/topics/plans/records", "", `404 {"error_code":40403,"message":"topic \"plans\" does not exist"`},
		{"GET /v1/topics/orders/records?from=here", "", "400 "},
		{"GET /v1/topics/orders/records?until=9999999999999999999", "", "400 "},
		{"GET /v1/topics/orders/records?limit=0", "", "400 "},
		{"GET /v1/topics/orders/records?format=xml", "", "400 "},
		{"GET /v1/topics/orders/records?isolation=none", "", "400 "},
		{"GET /v1/topics/orders/records?partition=0&until=end", "", "200 "},
		{"GET /v1/topics/orders/records?from=-2&limit=1", "", `200 {"topic":"orders","partition":1,"offset":1,`},
		{"GET /v1/topics/orders/records?from=latest&until=end", "", "200 "},
	} {
		if got := apptest.Send(t, http.DefaultClient, url, "", c.request, c.body); !strings.HasPrefix(got, c.want) || strings.HasPrefix(c.want, "200 ") && len(c.want) == 4 && got != c.want {
			t.Errorf("%s: %.200s, want %s", c.request, got, c.want)
		}
	}
	lines := strings.Split(apptest.Send(t, http.DefaultClient, url, "", "GET /v1/topics/orders/records?until=end&format=json", ""), "\n")
	for i, want := range []string{`"key":"a","value":"one"`, `"key":null,"value":{"n":2}`, `"key":null,"value":"","headers":[]}`, ""} {
		if len(lines) != 4 || !strings.Contains(lines[i], want) {
			t.Fatalf("%q, want %s", lines, want)
		}
	}
	if got := apptest.Send(t, http.DefaultClient, d.Web.URL()+"/registry", "", "POST /subjects/orders-value/versions", `{"schema":"\"long\""}`); !strings.HasPrefix(got, "200 ") {
		t.Fatal(got)
	}
	for _, value := range []string{"\x00\x00\x00\x00\x01\x0e", "\x00\x00\x00\x00\x09\x0e"} {
		if got := apptest.Send(t, http.DefaultClient, url, "", "POST /v1/topics/orders/records?partition=0", value); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
	}
	got := apptest.Send(t, http.DefaultClient, url, "", "GET /v1/topics/orders/records?until=end&partition=0&format=schema", "")
	if !strings.Contains(got, `"value":7,`) || !strings.Contains(got, `"value":"\u0000\u0000\u0000\u0000\t\u000e"`) {
		t.Errorf("decoded: %s", got)
	}
}

// open sends a GET request, and returns the response. The body may be a stream that does not end.
func open(t *testing.T, web *http.Client, url, user string, headers ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
		if headers[i] == "Host" {
			r.Host = headers[i+1]
		}
	}
	resp, err := web.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// nextEvent connects to a server-sent event stream, resuming after the given id, and returns the id and data of the
// first event. If wantData is false, the event need not have data, so nextEvent returns even if there are no records
// yet.
func nextEvent(t *testing.T, url, id string, wantData bool) (next, data string) {
	t.Helper()
	headers := []string{"Accept", "text/event-stream"}
	if id != "" {
		headers = append(headers, "Last-Event-ID", id)
	}
	resp := open(t, http.DefaultClient, url, "", headers...)
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), "id: "); ok {
			next = text
		}
		if text, ok := strings.CutPrefix(lines.Text(), "data: "); ok || !wantData && next != "" {
			return next, text
		}
	}
	t.Fatalf("the stream ended after %q", id)
	return "", ""
}

// TestGatewayEventsResume reads server-sent events like a browser that loses its connection after each event.
func TestGatewayEventsResume(t *testing.T) {
	t.Parallel()
	_, url := apptest.StartGateway(t, "orders")
	url += "/v1/topics/orders/records"
	if got := apptest.Send(t, http.DefaultClient, url, "", "POST ", "old"); !strings.HasPrefix(got, "200 ") {
		t.Fatal(got)
	}
	id, _ := nextEvent(t, url+"?from=latest", "", false)
	for i := range 6 {
		if got := apptest.Send(t, http.DefaultClient, url, "", fmt.Sprintf("POST ?partition=%d", i%2), fmt.Sprint(i)); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
	}
	seen := map[string]bool{}
	for range 6 {
		next, data := nextEvent(t, url+"?from=latest", id, true)
		id = next
		var r struct{ Value string }
		if err := json.Unmarshal([]byte(data), &r); err != nil || r.Value == "old" || seen[r.Value] {
			t.Fatalf("%s after %v: %v", data, seen, err)
		}
		seen[r.Value] = true
	}
	if resp := open(t, http.DefaultClient, url+"?until=end", "", "Accept", "text/event-stream", "Last-Event-ID", id); resp.StatusCode != http.StatusNoContent {
		t.Errorf("resuming after the last event: %s", resp.Status)
	}
	if resp := open(t, http.DefaultClient, url, "", "Last-Event-ID", "0:-1"); resp.StatusCode != http.StatusBadRequest {
		t.Errorf("invalid id: %s", resp.Status)
	}
}

func TestGatewayWebSocket(t *testing.T) {
	t.Parallel()
	_, url := apptest.StartGateway(t, "orders")
	url += "/v1/topics/orders/records"
	conn, _, err := websocket.Dial(t.Context(), url, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	for i := range 3 {
		if got := apptest.Send(t, http.DefaultClient, url, "", "POST ", fmt.Sprint(i)); !strings.HasPrefix(got, "200 ") {
			t.Fatal(got)
		}
		if _, text, err := conn.Read(t.Context()); err != nil || !strings.Contains(string(text), fmt.Sprintf(`"value":"%d"`, i)) {
			t.Fatalf("%s %v", text, err)
		}
	}
	ended, _, err := websocket.Dial(t.Context(), url+"?from=latest&until=end", nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := ended.Read(t.Context()); websocket.CloseStatus(err) != websocket.StatusNormalClosure {
		t.Error(err)
	}
	if _, _, err := websocket.Dial(t.Context(), url, &websocket.DialOptions{HTTPHeader: http.Header{"Origin": {"https://example.com"}}}); err == nil {
		t.Error("a cross-origin page can read records")
	}
	if resp := open(t, http.DefaultClient, url, "", "Host", "example.com"); resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("with a foreign Host header: %s", resp.Status)
	}
	if resp := open(t, http.DefaultClient, url+"?until=end", "", "Host", "localhost:1"); resp.StatusCode != http.StatusOK {
		t.Errorf("with Host localhost: %s", resp.Status)
	}
	if resp := open(t, http.DefaultClient, url+"?until=end", "", "Sec-Fetch-Site", "cross-site"); resp.StatusCode != http.StatusForbidden {
		t.Errorf("a cross-origin page can open a stream: %s", resp.Status)
	}
	// Some HTTP clients, such as Java's, offer HTTP/2 in this way.
	if resp := open(t, http.DefaultClient, url+"?until=end", "", "Connection", "Upgrade", "Upgrade", "h2c"); resp.StatusCode != http.StatusOK {
		t.Errorf("with an HTTP/2 upgrade offer: %s", resp.Status)
	}
}

func TestGatewayEndsStreamsWhenNodeStops(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t, "orders")
	conn, _, err := websocket.Dial(t.Context(), url+"/v1/topics/orders/records", nil)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.CloseNow()
	ended := make(chan error, 1)
	go func() {
		_, _, err := conn.Read(t.Context())
		ended <- err
	}()
	if err := d.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; websocket.CloseStatus(err) != websocket.StatusInternalError || !strings.Contains(err.Error(), "stopping") {
		t.Error(err)
	}
}

// lostConnection closes all connections after a record has been sent, and refuses new ones.
type lostConnection struct {
	dial kit.Dial
	mu   sync.Mutex
	open []net.Conn
	lost bool
}

func (l *lostConnection) connect(ctx context.Context, network, host string) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lost {
		return nil, errors.New("no route to host")
	}
	conn, err := l.dial(ctx, network, host)
	if err == nil {
		l.open = append(l.open, conn)
	}
	return conn, err
}

func (l *lostConnection) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if key != kmsg.Produce.Int16() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lost = true
	for _, conn := range l.open {
		_ = conn.Close()
	}
}

// TestGatewayWriteEndsWithoutBroker loses the connection to the broker during a write. The gateway must stop waiting
// for the broker when the HTTP client cancels the request.
func TestGatewayWriteEndsWithoutBroker(t *testing.T) {
	t.Parallel()
	d, _ := apptest.StartGateway(t, "orders")
	connect := d.Web.Gateway().Connect
	d.Web.Gateway().Connect = func(c gateway.Client) kit.Connect {
		l := &lostConnection{dial: d.Link.DialAs(auth.Identity{Principal: c.Principal}, c.Host)}
		return func(options ...kgo.Opt) (*kgo.Client, error) {
			return connect(c)(append(options, kgo.Dialer(l.connect), kgo.WithHooks(l))...)
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/topics/orders/records", strings.NewReader("x"))
	d.Web.Gateway().Serve(w, r, gateway.Session{Client: gateway.Client{Host: "127.0.0.1"}, Valid: func() bool { return true }})
	if w.Code < 500 {
		t.Error(w.Code, w.Body)
	}
}

// metadataRequests records the size of the largest metadata request.
type metadataRequests struct{ largest atomic.Int64 }

func (m *metadataRequests) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, size int, _, _ time.Duration, _ error) {
	if key == kmsg.Metadata.Int16() {
		m.largest.Store(max(m.largest.Load(), int64(size)))
	}
}

// TestGatewayForgetsUnknownTopics writes to topics that do not exist. The gateway's metadata requests must not contain
// the topics of earlier writes.
func TestGatewayForgetsUnknownTopics(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t)
	var requests metadataRequests
	connect := d.Web.Gateway().Connect
	d.Web.Gateway().Connect = func(c gateway.Client) kit.Connect {
		return func(options ...kgo.Opt) (*kgo.Client, error) {
			return connect(c)(append(options, kgo.WithHooks(&requests))...)
		}
	}
	for i := range 10 {
		topic := fmt.Sprint(strings.Repeat("x", 200), i)
		if got := apptest.Send(t, http.DefaultClient, url, "", "POST /v1/topics/"+topic+"/records", "x"); !strings.HasPrefix(got, "404 ") {
			t.Fatal(got)
		}
	}
	if size := requests.largest.Load(); size == 0 || size > 600 {
		t.Errorf("the largest metadata request was %d bytes", size)
	}
}

// TestGatewayWaitsForSlowReaders writes more than the connection's buffers can hold before the client reads anything.
func TestGatewayWaitsForSlowReaders(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t, "orders")
	resp := open(t, http.DefaultClient, url+"/v1/topics/orders/records", "")
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.DefaultProduceTopic("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	value := []byte(strings.Repeat("x", 100_000))
	const count = 300
	for range count {
		client.Produce(t.Context(), &kgo.Record{Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReaderSize(resp.Body, 1<<20)
	for i := range count {
		if line, err := lines.ReadString('\n'); err != nil || !strings.Contains(line, fmt.Sprintf(`"offset":%d,`, i)) {
			t.Fatalf("record %d: %.100s %v", i, line, err)
		}
	}
}

// decompressed counts the bytes that a client has decompressed.
type decompressed struct{ bytes atomic.Int64 }

func (d *decompressed) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	d.bytes.Add(int64(m.UncompressedBytes))
}

// TestGatewayLimitsDecompression reads batches that are small until they are decompressed. A single fetch returns all
// of them.
func TestGatewayLimitsDecompression(t *testing.T) {
	t.Parallel()
	d, url := apptest.StartGateway(t, "orders")
	url += "/v1/topics/orders/records?until=end"
	client, err := kgo.NewClient(kgo.SeedBrokers(d.Addresses()[0].String()), kgo.DefaultProduceTopic("orders"),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(8<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const count = 12
	for i := range int32(count) {
		if err := client.ProduceSync(t.Context(), &kgo.Record{Partition: i % 2, Value: bytes.Repeat([]byte("x"), 7<<20)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	var read decompressed
	connect := d.Web.Gateway().Connect
	d.Web.Gateway().Connect = func(c gateway.Client) kit.Connect {
		return func(options ...kgo.Opt) (*kgo.Client, error) {
			return connect(c)(append(options, kgo.WithHooks(&read))...)
		}
	}
	if got := apptest.Send(t, http.DefaultClient, url, "", "GET &limit=1", ""); !strings.HasPrefix(got, "200 {") {
		t.Fatalf("%.200s", got)
	}
	// The gateway's Kafka client decompresses three batches before it returns the first record, and may start on the
	// next three before the stream ends.
	if n := read.bytes.Load(); n == 0 || n > 6*8<<20 {
		t.Errorf("decompressed %d bytes to read one record", n)
	}
	if got := apptest.Send(t, http.DefaultClient, url, "", "GET ", ""); strings.Count(got, `{"topic":"orders"`) != count {
		t.Errorf("%d records: %.200s", strings.Count(got, `{"topic":"orders"`), got[max(0, len(got)-200):])
	}
}

func TestGatewayLimitsStreams(t *testing.T) {
	t.Parallel()
	_, url := apptest.StartGateway(t, "orders")
	url += "/v1/topics/orders/records"
	for i := range 17 { // a client may have 16 streams
		want := http.StatusOK
		if i == 16 {
			want = http.StatusTooManyRequests
		}
		if resp := open(t, http.DefaultClient, url, ""); resp.StatusCode != want {
			t.Errorf("stream %d: %s", i, resp.Status)
		}
	}
}

// TestGatewayActsAsItsClients uses a secure cluster in which each node leads one partition of each topic. Requests must
// run with the user's permissions on both nodes.
func TestGatewayActsAsItsClients(t *testing.T) {
	t.Parallel()
	first := apptest.StartHTTP(t, apptest.Secure(t, ""))
	invitation, err := host.Invite(first.Keys.Secrets.Dir, []string{first.Addresses()[0].String()})
	if err != nil {
		t.Fatal(err)
	}
	second := apptest.StartHTTP(t, apptest.Secure(t, invitation))
	admin := apptest.CreateTopics(t, first, apptest.AsAdmin(t, first), 2, 1, "orders", "plans")
	for user, operation := range map[string]kadm.ACLOperation{"writer": kadm.OpWrite, "reader": kadm.OpRead} {
		if altered, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha512, Password: "secret"}}); err != nil || altered.Error() != nil {
			t.Fatal(altered, err)
		}
		if results, err := admin.CreateACLs(t.Context(), kadm.NewACLs().Topics("orders").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:"+user).AllowHosts().Operations(operation)); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	web := apptest.WebClient(t, first)
	for _, d := range []*daemon.Daemon{first, second} {
		for _, c := range []struct{ user, request, want string }{
			{"", "POST /v1/topics/orders/records", "401 "},
			{"", "GET /v1/topics/orders/records", "401 "},
			{"writer", "POST /v1/topics/orders/records?partition=0", "200 "},
			{"writer", "POST /v1/topics/orders/records?partition=1", "200 "},
			{"writer", "POST /v1/topics/plans/records", `403 {"error_code":40301,`},
			{"writer", "GET /v1/topics/orders/records?until=end", `403 {"error_code":40301,`},
			{"reader", "POST /v1/topics/orders/records?partition=0", `403 {"error_code":40301,`},
			{"reader", "GET /v1/topics/plans/records", `403 {"error_code":40301,`},
			{"reader", "GET /v1/topics/orders/records?partition=0&until=end", `200 {"topic":"orders",`},
			{"reader", "GET /v1/topics/orders/records?partition=1&until=end", `200 {"topic":"orders",`},
		} {
			if got := apptest.Send(t, web, d.Web.URL()+"/rest", c.user, c.request, "x"); !strings.HasPrefix(got, c.want) {
				t.Errorf("node %d: %s as %q: %s, want %s", d.Node.ID(), c.request, c.user, got, c.want)
			}
		}
	}
}

// TestGatewayWhileClusterBecomesSecure uses a node that has TLS but does not require a login yet.
func TestGatewayWhileClusterBecomesSecure(t *testing.T) {
	t.Parallel()
	c := apptest.Secure(t, "")
	if err := apptest.Start(t, c).Close(); err != nil {
		t.Fatal(err)
	}
	apptest.WriteFile(t, filepath.Join(c.Secrets, "open"), "")
	d := apptest.StartHTTP(t, c)
	url := "http" + strings.TrimPrefix(d.Web.URL(), "https") + "/rest/v1/topics/orders/records"
	for host, want := range map[string]int{"localhost": http.StatusNotFound, "example.com": http.StatusMisdirectedRequest} {
		if resp := open(t, http.DefaultClient, url, "", "Host", host); resp.StatusCode != want {
			t.Errorf("with Host %s: %s", host, resp.Status)
		}
	}
	schemas := strings.Replace(url, "/rest/v1/topics/orders/records", "/registry/subjects", 1)
	if resp := open(t, http.DefaultClient, schemas, "", "Host", "example.com"); resp.StatusCode != http.StatusMisdirectedRequest {
		t.Errorf("schema registry with Host example.com: %s", resp.Status)
	}
}
