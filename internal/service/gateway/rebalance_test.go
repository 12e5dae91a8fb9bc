package gateway_test

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/gateway"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// brokenConnection drops a response. Its Write method calls c.meanwhile with the response, then returns an error.
type brokenConnection struct {
	*httptest.ResponseRecorder
	meanwhile func(response string)
}

func (c brokenConnection) Write(response []byte) (int, error) {
	c.meanwhile(string(response))
	return 0, errors.New("connection reset")
}

func (brokenConnection) SetWriteDeadline(time.Time) error { return nil }

// connection delivers a response.
type connection struct{ *httptest.ResponseRecorder }

func (connection) SetWriteDeadline(time.Time) error { return nil }

// TestRevocationDuringReadSkipsNoRecords moves a partition to a second consumer while the first is sending records that
// never reach its client. The first consumer must not commit those records when the partition is revoked.
func TestRevocationDuringReadSkipsNoRecords(t *testing.T) {
	broker := gregortest.Start(t)
	connect := func(options ...kgo.Opt) (*kgo.Client, error) {
		return kgo.NewClient(append(options, kgo.SeedBrokers(broker.Addr()), kgo.HeartbeatInterval(100*time.Millisecond))...)
	}
	producer, err := connect(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	if _, err := kadm.NewClient(producer).CreateTopic(t.Context(), 2, 1, nil, "orders"); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("0")}, &kgo.Record{Topic: "orders", Partition: 1, Value: []byte("1")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	g := gateway.New(gateway.Options{
		Connect:    func(gateway.Client) kit.Connect { return connect },
		Elsewhere:  func(string, gateway.Session) http.RoundTripper { return nil },
		MaxStreams: 2,
	})
	defer g.Close()
	serve := func(w http.ResponseWriter, method, path, body string) {
		g.Serve(w, httptest.NewRequest(method, "/consumers/g"+path, strings.NewReader(body)), gateway.Session{Valid: func() bool { return true }})
	}
	send := func(method, path, body string) string {
		w := httptest.NewRecorder()
		if serve(connection{w}, method, path, body); w.Code >= 300 {
			t.Fatalf("%s %s: %d %s", method, path, w.Code, w.Body)
		}
		return w.Body.String()
	}
	join := func(name string) {
		send("POST", "", `{"name":"`+name+`","format":"json","auto.offset.reset":"earliest","auto.commit.enable":"true"}`)
		send("POST", "/instances/"+name+"/subscription", `{"topics":["orders"]}`)
	}
	deadline := time.Now().Add(time.Minute)
	until := func(problem string, done func() bool) {
		for ; !done(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal(problem)
			}
		}
	}

	join("one")
	moved := false
	until("the first consumer got no records", func() bool {
		serve(brokenConnection{httptest.NewRecorder(), func(response string) {
			if moved = strings.Count(response, `"offset"`) == 2; moved {
				join("two")
				until("no partition moved", func() bool { return strings.Contains(send("GET", "/instances/two/assignments", ""), "orders") })
			}
		}}, "GET", "/instances/one/records", "")
		return moved
	})
	for _, name := range []string{"one", "two"} {
		var records []struct{ Value int }
		until("consumer "+name+" skipped the record in its partition", func() bool {
			return json.Unmarshal([]byte(send("GET", "/instances/"+name+"/records", "")), &records) == nil && len(records) > 0
		})
		if len(records) != 1 {
			t.Errorf("consumer %s got %v", name, records)
		}
	}
}

func TestDroppedConsumerSkipsNoRecords(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 3)
	client := b.Kafka()
	member := func() string {
		groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "g")
		if err != nil || len(groups["g"].Members) != 1 {
			return ""
		}
		return groups["g"].Members[0].MemberID
	}
	const one = "/rest/consumers/g/instances/one"
	b.Want("POST /rest/consumers/g", `{"name":"one","auto.offset.reset":"latest","auto.commit.enable":"false"}`, "200 ")
	b.Want("POST "+one+"/subscription", `{"topics":["t"]}`, "204 ")
	b.Until("GET "+one+"/assignments", `"partition":0`)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("unread")}).FirstErr(); err != nil {
		t.Fatal(err)
	}

	dropped := member()
	leave := kmsg.LeaveGroupRequest{Group: "g", Members: []kmsg.LeaveGroupRequestMember{{MemberID: dropped}}}
	if _, err := leave.RequestWith(t.Context(), client); err != nil || dropped == "" {
		t.Fatalf("removing the member %q: %v", dropped, err)
	}
	harness.Eventually(t, "the consumer joins again", func() bool { return !slices.Contains([]string{"", dropped}, member()) })
	var records []struct{ Value []byte }
	harness.Eventually(t, "the consumer gets records", func() bool {
		records = apptest.Fetch[[]struct{ Value []byte }](b, "GET "+one+"/records", "")
		return len(records) > 0
	})
	if len(records) != 1 || string(records[0].Value) != "unread" {
		t.Errorf("the consumer got %q", records)
	}
}
