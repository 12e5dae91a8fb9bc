package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// meteredClient repeats a request, and notes when it was under way.
type meteredClient struct {
	frame []byte
	conns []net.Conn
	spans [][2]time.Time
}

// newMeteredClient returns a producer for partition 0 of a topic.
func newMeteredClient(t *testing.T, id, topic string, size int, nodes ...*daemon.Daemon) *meteredClient {
	batch := record.NewBuilder(record.DefaultBatchOptions())
	batch.Add(time.Now().UnixMilli(), nil, make([]byte, size))
	topics := []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch.Build()}}}}
	c := &meteredClient{frame: wire.AppendRequest(nil, 1, id, &kmsg.ProduceRequest{Version: 9, Acks: 1, Topics: topics})}
	for _, node := range nodes {
		conn, err := net.Dial("tcp", node.Addresses()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		c.conns = append(c.conns, conn)
	}
	return c
}

func (c *meteredClient) send(t *testing.T) {
	for _, conn := range c.conns {
		began := time.Now()
		_, err := conn.Write(c.frame)
		if err == nil {
			_, err = wire.NewFrameReader(conn).Next()
		}
		if err != nil {
			t.Error(err)
		}
		c.spans = append(c.spans, [2]time.Time{began, time.Now()})
	}
}

// rate returns the range of the true byte rate over any period between from and to that has at least the given length.
func (c *meteredClient) rate(from, to time.Time, length time.Duration) (low, high float64) {
	for _, span := range c.spans {
		if span[0].After(to.Add(-length)) && span[1].Before(from.Add(length)) {
			low += float64(len(c.frame)) / to.Sub(from).Seconds()
		}
		if span[1].After(from) && span[0].Before(to) {
			high += float64(len(c.frame)) / length.Seconds()
		}
	}
	return low, high
}

// keepSending calls send again and again, until stop is called.
func keepSending(t *testing.T, send func(round int)) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var sender sync.WaitGroup
	sender.Go(func() {
		for round := 0; ctx.Err() == nil; round++ {
			send(round)
			time.Sleep(5 * time.Millisecond)
		}
	})
	stop = func() {
		cancel()
		sender.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func TestTopNamesTheHeaviestOf2000Clients(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	first := apptest.StartHTTP(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"})
	address := first.Addresses()[0].String()
	apptest.CreateTopics(t, first, nil, 1, 1, "orders")
	var light []*meteredClient
	for i := range 1997 {
		light = append(light, newMeteredClient(t, fmt.Sprint("light-", i), "orders", 100, first))
	}
	second := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "join": address}})
	apptest.CatchUp(t, nil, address, second.Addresses()[0].String())
	heavy := []*meteredClient{
		newMeteredClient(t, "heavy-0", "absent", 9000, first, second), // the heaviest only in the sum of both nodes
		newMeteredClient(t, "heavy-1", "orders", 10_000, first),
		newMeteredClient(t, "heavy-2", "orders", 4000, first),
	}
	stop := keepSending(t, func(round int) {
		for _, c := range heavy {
			c.send(t)
		}
		for i := range 20 {
			light[(20*round+i)%len(light)].send(t)
		}
	})
	from := time.Now()
	out := sh.must("", "top", "-b", address, "--for", "3s", "-o", "json")
	to := time.Now()
	stop()
	var top admin.Top
	if err := json.Unmarshal([]byte(out), &top); err != nil || len(top.Rows) < 3 || len(top.Nodes) != 2 {
		t.Fatalf("%v: %.1000s", err, out)
	}
	for i, c := range heavy {
		row := top.Rows[i]
		low, high := c.rate(from, to, 3*time.Second)
		t.Logf("%s: %.0f B/s, and %.0f to %.0f by its own count", row.ClientID, row.Rates.BytesIn, low, high)
		isAccurate := row.Rates.BytesIn >= 0.99*low && row.Rates.BytesIn <= 1.01*high
		if row.ClientID != fmt.Sprint("heavy-", i) || !isAccurate || (row.Rates.Errors > 0) != (i == 0) {
			t.Errorf("row %d is %+v", i, row)
		}
	}
	ofNodes := sh.must("", "top", "-b", address, "--for", "200ms", "--client-id", wire.NodeClientID)
	if !strings.Contains(ofNodes, "no traffic") {
		t.Error("the traffic between the nodes is counted")
	}
	newMeteredClient(t, "(other)", "orders", 50_000, first).send(t)
	_, metrics := apptest.Get(t, http.DefaultClient, first.Web.URL()+"/metrics", "", "")
	contains(t, metrics, `gregor_client_bytes_in_total{client_id="heavy-1"}`, `gregor_user_errors_total{user="ANONYMOUS"}`)
	if n := strings.Count(metrics, "gregor_client_requests_total{"); n > 101 {
		t.Errorf("%d client ids have metrics", n)
	}
}

func TestTopSuggestsAQuotaThatThrottles(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	node := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data"})
	address := node.Addresses()[0].String()
	apptest.CreateTopics(t, node, nil, 1, 1, "orders")
	client := newMeteredClient(t, "backfill", "orders", 10_000, node)
	keepSending(t, func(int) { client.send(t) })
	await := func(matches func(admin.TopRow) bool) admin.TopRow {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
			var top admin.Top
			out := sh.must("", "top", "-b", address, "--for", "200ms", "--topic", "orders", "-o", "json")
			if json.Unmarshal([]byte(out), &top) == nil && len(top.Rows) == 1 && matches(top.Rows[0]) {
				return top.Rows[0]
			}
		}
		t.Fatal("no row matches")
		return admin.TopRow{}
	}
	row := await(func(row admin.TopRow) bool { return row.Rates.Throttled == 0 })
	quota := append(strings.Fields(row.QuotaCommand)[1:], "-b", address)
	sh.must("", quota...)
	sh.must("", append(quota, "--produce", "50kB")...) // a busy machine may slow the client to below half by itself
	await(func(row admin.TopRow) bool { return row.Rates.Throttled > 0 })

	for flag, want := range map[string]string{"--by=host": "cannot group", "--sort=cpu": "cannot sort", "--for=2m": "cannot measure",
		"--address=a:1": "invalid address", "--limit=0": "at least 1", "--topic=order": `did you mean "orders"`} { // any order
		contains(t, sh.run("", "top", "-b", address, flag).stderr, want)
	}
}

func TestQuotaSetNamesTheQuotasThatTakePrecedence(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.want("quota set user=shop --produce 1MB", 0, "!precedence")
	s.want("quota set client-id=heavy --produce 60kB", 0, "no effect on the clients of user=shop,")
	s.want("quota set client-id=heavy --consume 60kB", 0, "!precedence")
	s.want("quota set user=shop client-id=heavy --produce 60kB", 0, "!precedence")
	s.want("quota set user=shop --produce 2MB", 0, "clients of user=shop client-id=heavy,")
	s.want("quota set user=other --produce 2MB", 0, "!precedence")
	s.want("quota set user=* --produce 2MB", 0, "!precedence")
}

func TestTopDoesNotShowADeniedNodeAsIdle(t *testing.T) {
	t.Parallel()
	node := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data",
		Static: config.Static{"listeners": "127.0.0.1:0", "authorizer.class.name": apptest.StandardAuthorizer}})
	r := run("", "top", "-b", node.Addresses()[0].String(), "--watch")
	contains(t, r.stderr, "node 0 is not counted: denied: you need the Describe permission")
	if r.status != 1 || r.stdout != "" {
		t.Errorf("got %+v", r)
	}
}
