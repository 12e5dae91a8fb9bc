//go:build integration

package lifecycle

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// httpConsumer is a consumer of the gateway's v2 API.
type httpConsumer struct {
	*cell
	path, body string // the request that chooses what to read
	got        output
}

func httpMember(c *cell) reader {
	return &httpConsumer{cell: c, path: "/subscription", body: fmt.Sprintf(`{"topics":[%q]}`, c.topic)}
}

func httpAssigned(c *cell) reader {
	return &httpConsumer{cell: c, path: "/assignments", body: fmt.Sprintf(`{"partitions":[{"topic":%q,"partition":0}]}`, c.topic)}
}

func (r *httpConsumer) call(method, path, body string) (http.Header, []byte) {
	response, text := r.send(method, r.url("/rest/consumers/"+r.topic+path), body, "Content-Type", "application/vnd.kafka.v2+json")
	if response.StatusCode >= 300 {
		r.Fatalf("%s %s: %s", method, path, text)
	}
	return response.Header, text
}

func (r *httpConsumer) start() {
	r.call("POST", "", `{"name":"one","format":"json","auto.offset.reset":"earliest"}`)
	r.call("POST", "/instances/one"+r.path, r.body)
}

func (r *httpConsumer) stop() {
	r.call("POST", "/instances/one/offsets", "")
	r.call("DELETE", "/instances/one", "")
}

// hold has nothing to do, because the consumer fetches only once between two requests.
func (r *httpConsumer) hold() func() { return func() {} }

func (r *httpConsumer) poll() output {
	header, text := r.call("GET", "/instances/one/records?timeout=300", "")
	var records []struct{ Value string }
	r.Check(json.Unmarshal(text, &records))
	for _, one := range records {
		r.got.values = append(r.got.values, one.Value)
	}
	r.got.warnings = append(r.got.warnings, header.Values("Gregor-Notice")...)
	r.got.knowsTopic = r.mode == running
	return r.got
}

// feed collects the lines of endless responses.
type feed struct {
	body    io.Closer
	reading sync.WaitGroup
	mu      sync.Mutex
	lines   []string
}

func (f *feed) follow(c *cell, url string, headers ...string) {
	response := c.open("GET", url, "", headers...)
	if response.StatusCode != http.StatusOK {
		c.Fatalf("GET %s: %s", url, response.Status)
	}
	f.body = response.Body
	f.reading.Go(func() {
		for lines := bufio.NewScanner(response.Body); lines.Scan(); {
			f.mu.Lock()
			f.lines = append(f.lines, lines.Text())
			f.mu.Unlock()
		}
	})
}

func (f *feed) stop() {
	_ = f.body.Close()
	f.reading.Wait()
}

func (f *feed) received() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lines
}

// eventSource reads server-sent events like a browser.
type eventSource struct {
	*cell
	feed
	lastID string
}

func httpStream(c *cell) reader { return &eventSource{cell: c} }

func (r *eventSource) start() {
	url := r.url("/rest/v1/topics/" + r.topic + "/records?isolation=committed")
	r.follow(r.cell, url, "Accept", "text/event-stream", "Last-Event-ID", r.lastID)
}

// hold opens a transaction, which the stream cannot pass.
func (r *eventSource) hold() func() {
	producer := r.producer(kgo.TransactionalID(r.topic))
	r.Cleanup(producer.Close)
	r.Check(producer.BeginTransaction())
	r.writeWith(producer, 0, []string{""})
	open := r.records[len(r.records)-1]
	return func() {
		if r.restored { // which aborts the transaction
			open.fate = dropped
		} else if !r.recreated {
			r.Check(producer.EndTransaction(r.Context(), kgo.TryCommit))
		}
	}
}

func (r *eventSource) poll() output {
	got := output{knowsTopic: true}
	for _, line := range r.received() {
		if id, ok := strings.CutPrefix(line, "id: "); ok {
			r.lastID = id
		}
		if data, ok := strings.CutPrefix(line, "data: "); ok {
			var event struct{ Value, Message string }
			r.Check(json.Unmarshal([]byte(data), &event))
			if event.Message != "" {
				got.warnings = append(got.warnings, event.Message)
			} else {
				got.values = append(got.values, event.Value)
			}
		}
	}
	return got
}

// One of the two nodes forwards the consumer's requests to the other.
func TestNoticesPassThroughAnyNode(t *testing.T) {
	c := &cell{topic: "t"}
	c.use(harness.StartCluster(t, binary, 2, nodeFlags(t)...))
	c.create()
	c.Run("gregor produce t a b c && gregor topic trim t --before 2")
	r := httpAssigned(c).(*httpConsumer)
	r.start()
	for i := range c.Nodes {
		r.call("POST", "/instances/one/positions", `{"offsets":[{"topic":"t","partition":0,"offset":0}]}`)
		c.Eventually("the consumer passes the gap", func() bool { return len(r.poll().values) > i })
		c.Nodes[0], c.Nodes[1] = c.Nodes[1], c.Nodes[0]
	}
	if len(r.got.warnings) != len(c.Nodes) {
		t.Errorf("got %q", r.got.warnings)
	}
}
