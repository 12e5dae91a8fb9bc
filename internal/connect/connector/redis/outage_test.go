package redis_test

import (
	"bufio"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/connector/redis"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
)

// proxy is a server whose replies a test chooses. The reply "" closes the connection.
type proxy struct {
	address  string
	mu       sync.Mutex
	commands []string
}

func startProxy(t *testing.T, replies ...string) *proxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	p := &proxy{address: listener.Addr().String()}
	serve := func(c net.Conn) {
		defer c.Close()
		in, out := redigo.NewConn(c, 0, 0), bufio.NewWriter(c)
		for {
			words, err := redigo.Strings(in.Receive())
			if err != nil {
				return
			}
			p.mu.Lock()
			reply := replies[min(len(p.commands), len(replies)-1)]
			p.commands = append(p.commands, strings.Join(words, " "))
			p.mu.Unlock()
			if reply == "" {
				return
			}
			fmt.Fprint(out, reply, "\r\n")
			out.Flush()
		}
	}
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go serve(c)
		}
	}()
	return p
}

func (p *proxy) expect(t *testing.T, want ...string) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.commands, want) {
		t.Errorf("got the commands %q, want %q", p.commands, want)
	}
}

// put writes values until each outcome has occurred.
func (p *proxy) put(t *testing.T, config connect.Config, values []string, outcomes ...string) {
	t.Helper()
	config["redis.uri"] = "redis://" + p.address
	sink := connecttest.OpenSink(t, redis.Plugin("1"), config)
	var records []*connect.Record
	for i, value := range values {
		records = append(records, connecttest.Record("t", i, "k", value))
	}
	for _, want := range outcomes {
		if err := sink.Put(t.Context(), records); connecttest.Outcome(err) != want {
			t.Errorf("the records are not %s: %v", want, err)
		}
	}
}

func TestOnlyKnownErrorsRejectRecords(t *testing.T) {
	const wrongType = "-WRONGTYPE Operation against a key holding the wrong kind of value"
	for _, test := range []struct{ command, reply, want string }{
		{"SET", "-upstream failure", "retried"},
		{"SET", "-no upstream host", "retried"},
		{"SET", "-ERR Connection refused", "retried"},
		{"SET", "-NOPERM no permissions", "failed"},
		{"JSON.SET", wrongType, "rejected"},
		{"JSON.SET", "-expected value at line 1 column 1", "rejected"},
		{"ZADD", "-ERR value is not a valid float", "rejected"},
		{"RPUSH", wrongType, "retried"},
	} {
		t.Run(test.command+test.reply, func(t *testing.T) {
			startProxy(t, test.reply).put(t, connect.Config{"redis.command": test.command}, []string{"a"}, test.want)
		})
	}
}

func TestRetryDoesNotRepeatEntries(t *testing.T) {
	p := startProxy(t, ":1", "-OOM", ":2", "-OOM", ":3")
	p.put(t, connect.Config{"redis.command": "RPUSH"}, []string{"a", "b", "c"}, "retried", "retried", "written")
	p.expect(t, "RPUSH t a", "RPUSH t b", "RPUSH t c", "RPUSH t b", "RPUSH t b")
}

func TestRetryKeepsNewestValue(t *testing.T) {
	p := startProxy(t, "-upstream failure", "+OK")
	p.put(t, connect.Config{}, []string{"old", "new"}, "retried", "written")
	p.expect(t, "SET t:k old", "SET t:k new", "SET t:k old", "SET t:k new")
}

// TestLaggingReplica checks that a record is sent again only if the connection is lost, as in a failover.
func TestLaggingReplica(t *testing.T) {
	const push, wait = "RPUSH t a", "WAIT 1 1000"
	p := startProxy(t, ":1", ":0", ":0", "", ":1", ":1")
	config := connect.Config{"redis.command": "RPUSH", "redis.wait.replicas": "1"}
	p.put(t, config, []string{"a"}, "retried", "retried", "retried", "written")
	p.expect(t, push, wait, wait, wait, push, wait)
}

func TestUserInAddress(t *testing.T) {
	for _, test := range []struct{ user, password, want string }{
		{"app", "s@:/", "AUTH app s@:/"}, {"app:own", "other", "AUTH app own"}, {"secret", "", "AUTH secret"},
	} {
		p := startProxy(t, "+OK")
		config := connect.Config{"redis.uri": "redis://" + test.user + "@" + p.address, "redis.password": test.password}
		connecttest.OpenSink(t, redis.Plugin("1"), config)
		p.expect(t, test.want)
	}
}
