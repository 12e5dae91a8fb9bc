package pgwire

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/sql"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

const compacted = "cleanup.policy=compact"

// node is a broker, and a port without a login in front of it.
type node struct {
	*testing.T
	*Server
	client  *kgo.Client
	address string
	cancels chan struct{} // of all sessions
	feeds   sync.Map      // a sql.Feed for some topics
}

func start(t *testing.T) *node {
	t.Parallel()
	n := &node{T: t, Server: NewServer("test", 128<<20), cancels: make(chan struct{})}
	var err error
	n.client, err = kgo.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10*time.Millisecond))
	n.must(err)
	t.Cleanup(n.client.Close)
	port, err := net.Listen("tcp", "127.0.0.1:0")
	n.must(err)
	t.Cleanup(func() { port.Close() })
	n.address = port.Addr().String()
	go func() {
		for conn, err := port.Accept(); err == nil; conn, err = port.Accept() {
			go n.greet(conn)
		}
	}()
	return n
}

func (n *node) greet(conn net.Conn) {
	defer conn.Close()
	for in := pgproto3.NewBackend(conn, conn); ; _, _ = conn.Write([]byte("N")) {
		message, err := in.ReceiveStartupMessage()
		if err != nil {
			return
		}
		if startup, isStartup := message.(*pgproto3.StartupMessage); isStartup {
			login := Login{User: startup.Parameters["user"], Parameters: startup.Parameters, ProcessID: 7, SecretKey: []byte("four")}
			n.Serve(n.Context(), conn, Client{Login: login, Reader: n, Cancels: n.cancels})
			return
		}
	}
}

func (n *node) Cluster(context.Context) (*tables.Cluster, error) {
	return &tables.Cluster{Client: n.client, Timeout: time.Minute, Viewer: "all"}, nil
}

func (n *node) Feed(_ context.Context, topic string, _ bool) (sql.Feed, error) {
	stored, _ := n.feeds.Load(topic)
	feed, _ := stored.(sql.Feed)
	return feed, nil
}

func (n *node) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) url() string {
	return fmt.Sprintf("postgres://ann@%s/%s?sslmode=disable", n.address, Database)
}

func (n *node) connect() *pgx.Conn {
	conn, err := pgx.Connect(n.Context(), n.url())
	n.must(err)
	n.Cleanup(func() { conn.Close(context.Background()) })
	return conn
}

// topic takes configs such as "a=1 b=2".
func (n *node) topic(name, configs string, records ...string) {
	settings := map[string]*string{}
	for config := range strings.FieldsSeq(configs) {
		name, setting, _ := strings.Cut(config, "=")
		settings[name] = &setting
	}
	_, err := kadm.NewClient(n.client).CreateTopic(n.Context(), 1, 1, settings, name)
	n.must(err)
	n.produce(name, records...)
}

// produce takes values, or "key => value", where an empty value is a tombstone.
func (n *node) produce(topic string, records ...string) {
	var all []*kgo.Record
	for _, text := range records {
		r := &kgo.Record{Topic: topic}
		if key, rest, hasKey := strings.Cut(text, " => "); hasKey {
			r.Key, text = []byte(key), rest
		}
		if all = append(all, r); text != "" {
			r.Value = []byte(text)
		}
	}
	n.must(n.client.ProduceSync(n.Context(), all...).FirstErr())
}
