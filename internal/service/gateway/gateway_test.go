package gateway

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// newTestGateway returns a gateway that cannot reach its cluster.
func newTestGateway(t *testing.T) *Gateway {
	g := New(Options{
		Connect: func(Client) kit.Connect {
			return func(options ...kgo.Opt) (*kgo.Client, error) {
				return kgo.NewClient(append(options, kgo.SeedBrokers("127.0.0.1:1"))...)
			}
		},
		Elsewhere: func(string, Session) http.RoundTripper { return nil },
	})
	t.Cleanup(g.Close)
	return g
}

func send(g *Gateway, client, method, path, body string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s := Session{Client: Client{Principal: auth.Principal{Type: "User", Name: client}}, Valid: func() bool { return true }}
	g.Serve(w, httptest.NewRequest(method, path, strings.NewReader(body)), s)
	return w
}

func TestConsumersOfOneUserAreLimited(t *testing.T) {
	g := newTestGateway(t)
	if w := send(g, "ann", "POST", "/consumers/g", `{"name":"`+strings.Repeat("x", 1<<20)+`"}`); w.Code != http.StatusUnprocessableEntity {
		t.Errorf("long name: %d %.100s", w.Code, w.Body)
	}
	for i := range maxClientConsumers + 1 {
		want := http.StatusOK
		if i == maxClientConsumers {
			want = http.StatusTooManyRequests
		}
		if w := send(g, "ann", "POST", "/consumers/g", `{}`); w.Code != want {
			t.Fatalf("consumer %d: %d %s", i, w.Code, w.Body)
		}
	}
	if w := send(g, "bob", "POST", "/consumers/g", `{}`); w.Code != http.StatusOK {
		t.Errorf("another user: %d %s", w.Code, w.Body)
	}
}

// TestConsumerEndsWhenItsGroupMoves changes which node hosts a group's consumers, as when a node joins the cluster.
func TestConsumerEndsWhenItsGroupMoves(t *testing.T) {
	g := newTestGateway(t)
	if w := send(g, "ann", "POST", "/consumers/g", `{"name":"one"}`); w.Code != http.StatusOK {
		t.Fatal(w.Code, w.Body)
	}
	s := g.consumers[consumerKey{"User:ann", "g", "one"}]
	s.expire()
	if len(g.consumers) != 1 {
		t.Fatal("the consumer expired too early")
	}
	g.Elsewhere = func(string, Session) http.RoundTripper { return http.DefaultTransport }
	s.expire()
	if len(g.consumers) != 0 {
		t.Error("the consumer still exists")
	}
}

// TestCommitFailsWithoutBroker checks that commitAsMember returns an error if no broker responds.
func TestCommitFailsWithoutBroker(t *testing.T) {
	kafka, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	if err := commitAsMember(ctx, kafka, map[admin.TopicPartition]admin.Commit{{Topic: "orders"}: {Offset: 1}}); err == nil {
		t.Error("the commit succeeded")
	}
}

// TestWrittenRecordsNeedNoMemory checks that a write's result does not retain the record's data while the result waits
// to be sent to a slow client.
func TestWrittenRecordsNeedNoMemory(t *testing.T) {
	g := newTestGateway(t)
	own, err := g.acquire(Client{})
	if err != nil {
		t.Fatal(err)
	}
	defer g.release(own)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := &call{gateway: g, own: own, r: httptest.NewRequestWithContext(ctx, "POST", "/", nil)}
	record := &kgo.Record{Topic: "orders", Partition: -1, Key: []byte("k"), Value: []byte("v"), Headers: []kgo.RecordHeader{{Key: "h"}}}
	if err := c.writer("orders").write(record)(); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if record.Key != nil || record.Value != nil || record.Headers != nil {
		t.Errorf("%+v", record)
	}
}

// TestResponseIsLimited reads records that become much larger when encoded as JSON, and records with large headers.
func TestResponseIsLimited(t *testing.T) {
	s := &consumer{options: consumerOptions{format: "json"}, at: newPositions()}
	s.at.next[admin.TopicPartition{Topic: "orders"}] = 0
	var records []*kgo.Record
	for i := range 8 {
		records = append(records, &kgo.Record{Topic: "orders", Offset: int64(i), Value: []byte(strings.Repeat("\x01", 100_000))}) // \u0001 in JSON
	}
	s.at.add(records)
	for next := int64(0); next < 8; {
		taken, _, _ := s.at.peek(maxResponse)
		answer, sent, err := s.encode(t.Context(), taken)
		if err != nil || len(answer) > maxAnswer+2 || len(sent) == 0 || sent[0].Offset != next {
			t.Fatalf("%d bytes, %d records from %d: %v", len(answer), len(sent), next, err)
		}
		s.at.advance(sent)
		next += int64(len(sent))
		if s.at.next[admin.TopicPartition{Topic: "orders"}] != next {
			t.Fatal(s.at.next, next)
		}
	}
	for _, r := range records {
		r.Value, r.Headers = nil, []kgo.RecordHeader{{Value: make([]byte, maxResponse/2)}}
	}
	s.at.add(records)
	if taken, _, full := s.at.peek(maxResponse); len(taken) != 2 || !full {
		t.Errorf("%d records with large headers, %t", len(taken), full)
	}
}

func TestListsInRequestsAreLimited(t *testing.T) {
	for text, want := range map[string]string{
		`null`:      "0 <nil>",
		`[]`:        "0 <nil>",
		`[{},{}]`:   "2 <nil>",
		`7`:         "0 invalid JSON",
		`[{},"no"]`: "2 invalid JSON",
		"[" + strings.Repeat("{},", maxItems) + "{}]": "10000 a list in the request has more than 10000 items",
	} {
		var list items[struct{}]
		err := explainJSON(json.Unmarshal([]byte(text), &list))
		if got := fmt.Sprint(len(list), " ", err); !strings.HasPrefix(got, want) {
			t.Errorf("%.20s: %s, want %s", text, got, want)
		}
	}
}

// TestPanicReleasesMemory sends large requests to a handler that panics, which net/http allows handlers to do.
// Together, the requests would exceed the memory limit if a panic leaked their memory.
func TestPanicReleasesMemory(t *testing.T) {
	g := newTestGateway(t)
	g.handle("POST /panic", func(c *call) error {
		_ = c.decode(new(any))
		panic(http.ErrAbortHandler)
	})
	for range 10 {
		func() {
			defer func() { _ = recover() }()
			send(g, "ann", "POST", "/panic", `"`+strings.Repeat("x", 100_000)+`"`)
		}()
	}
}

func TestEncodingFailsIfRequestIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	c := &call{gateway: newTestGateway(t), r: httptest.NewRequestWithContext(ctx, "POST", "/", nil)}
	if _, err := c.encodeWith(new(registered), []byte("1")); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
