package worker_test

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// cable is a network that can be cut.
type cable struct {
	mu    sync.Mutex
	isCut bool
	conns []net.Conn
}

func (c *cable) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isCut {
		return nil, &net.OpError{Op: "dial", Err: errors.New("the cable is cut")}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

func (c *cable) cut(isCut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isCut = isCut
	for _, conn := range c.conns {
		_ = conn.Close()
	}
}

func TestTaskOfAVanishedWorkerIsNotConfirmed(t *testing.T) {
	t.Parallel()
	broker, network := gregortest.Start(t).Addr(), new(cable)
	leader := startWorkerWith(t, func(o *worker.Options) { o.RebalanceDelay = time.Hour }, broker)
	leader.until("GET", "/health", "", "healthy")
	startWorkerWith(t, func(o *worker.Options) {
		connect := o.Client
		o.Client = func(more ...kgo.Opt) (*kgo.Client, error) {
			return connect(append(more, kgo.Dialer(network.dial), kgo.ClientID("vanishing"))...)
		}
	}, broker).until("GET", "/health", "", "healthy")
	for _, name := range []string{"a", "b"} {
		file := filepath.Join(t.TempDir(), name)
		appendTo(t, file, nil)
		leader.until("POST", "/connectors", connector(name, "FileStreamSource", "file", file, "topic", name), "201")
	}
	awaitRunning := func(query string, tasks int) {
		t.Helper()
		var text string
		eventually(t, func() bool {
			_, text = leader.call("GET", "/connectors?expand=status"+query, "")
			return strings.Count(text, `"id":0,"state":"RUNNING"`) == tasks && !strings.Contains(text, "not_checked")
		}, func() string { return text })
	}
	awaitRunning("&expand=check", 2)

	network.cut(true)
	defer network.cut(false) // so that the worker stops at once
	client, err := kgo.NewClient(kgo.SeedBrokers(broker))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	groups, err := kadm.NewClient(client).DescribeGroups(t.Context(), "workers")
	if err != nil {
		t.Fatal(err)
	}
	leave := kmsg.NewPtrLeaveGroupRequest() // in place of waiting for the session's timeout
	leave.Group = "workers"
	for _, m := range groups["workers"].Members {
		if m.ClientID == "vanishing" {
			leave.Members = append(leave.Members, kmsg.LeaveGroupRequestMember{MemberID: m.MemberID})
		}
	}
	if _, err := leave.RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
	awaitRunning("&expand=check", 1)
	leader.until("GET", "/connectors?expand=status&expand=check", "", `"id":0,"state":"UNASSIGNED"`)
	awaitRunning("", 2) // as in Kafka Connect
}
