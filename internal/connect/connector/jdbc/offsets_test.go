package jdbc_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/connect/connector/jdbc"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
)

// inserter runs a sink that inserts numbers from a topic into the table of the same name.
type inserter struct {
	*testing.T
	system
	name, worker string
	client       *kgo.Client
	admin        *kadm.Client
	config       map[string]string
	// crashes makes each Put fail after it has written its records. As after a kill, their offsets are then not committed.
	crashes atomic.Bool
}

type crashingSink struct {
	connect.Sink
	crashes *atomic.Bool
}

func (s crashingSink) Put(ctx context.Context, records []*connect.Record) error {
	err := s.Sink.Put(ctx, records)
	if _, isRejected := errors.AsType[connect.Rejected](err); (err == nil || isRejected) && s.crashes.Load() {
		return errors.New("crashed")
	}
	return err
}

// newInserter creates the table, and a topic with two partitions.
func newInserter(t *testing.T, s system, name, columns string) *inserter {
	broker := gregortest.Start(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	n := &inserter{T: t, system: s, name: name, client: client, admin: kadm.NewClient(client)}
	n.config = map[string]string{
		"connector.class": "JdbcSinkConnector", "topics": name, "connection.url": s.url, "connection.user": s.user,
		"value.converter.schemas.enable": "false",
	}
	plugin := jdbc.Plugins("1")[0]
	open := plugin.Sink
	plugin.Sink = func(ctx context.Context, config connect.Config) (connect.Sink, error) {
		sink, err := open(ctx, config)
		return crashingSink{sink, &n.crashes}, err
	}
	n.worker, _ = workertest.StartWith(t, broker.Addr(), func(o *worker.Options) { o.Plugins, o.Files = []*connect.Plugin{plugin}, "/" })
	s.run(t, "CREATE TABLE "+name+" "+columns)
	n.createTopic()
	return n
}

func (n *inserter) must(err error) {
	n.Helper()
	if err != nil {
		n.Fatal(err)
	}
}

func (n *inserter) createTopic() {
	_, err := n.admin.CreateTopic(n.Context(), 2, 1, nil, n.name)
	n.must(err)
}

// produce writes odd numbers to partition 1, and even ones to partition 0.
func (n *inserter) produce(numbers ...int) {
	n.Helper()
	var records []*kgo.Record
	for _, number := range numbers {
		records = append(records, &kgo.Record{Topic: n.name, Partition: int32(number % 2), Value: fmt.Appendf(nil, `{"n":%d}`, number)})
	}
	n.must(n.client.ProduceSync(n.Context(), records...).FirstErr())
}

func (n *inserter) create() { connecttest.Create(n.T, n.worker, n.name, n.config) }

func (n *inserter) call(method, path string, body any) {
	n.Helper()
	connecttest.Eventually(n.T, func() bool {
		return connecttest.Call(method, n.worker+"/connectors/"+n.name+path, body) == nil
	}, method+" "+path+" keeps failing")
}

func (n *inserter) restart() { n.call(http.MethodPost, "/tasks/0/restart", nil) }

// moveOffset does what "gregor group reset" does, while the connector is stopped.
func (n *inserter) moveOffset(partition int32, offset int64) {
	n.call(http.MethodPut, "/stop", nil)
	offsets := kadm.Offsets{}
	offsets.AddOffset(n.name, partition, offset, -1)
	connecttest.Eventually(n.T, func() bool {
		return n.admin.CommitAllOffsets(n.Context(), "connect-"+n.name, offsets) == nil
	}, "the group is in use")
	n.call(http.MethodPut, "/resume", nil)
}

// awaitFailure returns the error of the failed task.
func (n *inserter) awaitFailure(want string) string {
	n.Helper()
	var status struct {
		Tasks []struct{ State, Trace string }
	}
	connecttest.Eventually(n.T, func() bool {
		err := workertest.Call(http.MethodGet, n.worker+"/connectors/"+n.name+"/status", nil, &status)
		return err == nil && len(status.Tasks) > 0 && status.Tasks[0].State == "FAILED" && strings.Contains(status.Tasks[0].Trace, want)
	}, "the task has not failed with "+want)
	return status.Tasks[0].Trace
}

// crashAfter leaves the task failed, after it has written some of the numbers.
func (n *inserter) crashAfter(start func(), numbers ...int) {
	n.Helper()
	n.crashes.Store(true)
	n.produce(numbers...)
	start()
	n.awaitFailure("crashed")
	n.crashes.Store(false)
}

// expectRows writes a last number to each partition, and compares the other rows once those have arrived.
func (n *inserter) expectRows(last int, want string) {
	n.Helper()
	n.produce(last, last+1)
	connecttest.Eventually(n.T, func() bool {
		return n.run(n.T, fmt.Sprintf("SELECT count(DISTINCT n) FROM %s WHERE n >= %d", n.name, last)) == "2"
	}, "the last rows have not arrived")
	n.expect(n.T, "SELECT n FROM "+n.name+" WHERE n < 100 ORDER BY n", want)
}

func testExactlyOnce(t *testing.T, s system) {
	t.Run("crash", func(t *testing.T) { testCrashedInserts(t, s) })
	t.Run("changed offsets", func(t *testing.T) { testChangedOffsets(t, s) })
	t.Run("recreated topic", func(t *testing.T) { testRecreatedTopic(t, s) })
	t.Run("rejected", func(t *testing.T) { testRejectedInserts(t, s) })
	t.Run("zombie", func(t *testing.T) { testZombie(t, s) })
	t.Run("replaced log", func(t *testing.T) { testReplacedLog(t, s) })
}

func testCrashedInserts(t *testing.T, s system) {
	n := newInserter(t, s, "crashed", "(n int)")
	n.crashAfter(n.create, 1, 2, 3, 4)
	n.restart()
	n.expectRows(100, "1 2 3 4")
	n.crashAfter(func() {}, 5, 6)
	n.call(http.MethodDelete, "", nil)
	n.create() // it has the offsets of its namesake
	n.expectRows(200, "1 2 3 4 5 6")
}

func testChangedOffsets(t *testing.T, s system) {
	n := newInserter(t, s, "rewound", "(n int)")
	n.produce(1, 2, 3, 4)
	n.create()
	n.expectRows(100, "1 2 3 4")

	n.call(http.MethodPut, "/stop", nil)
	n.call(http.MethodDelete, "/offsets", nil)
	n.call(http.MethodPut, "/resume", nil)
	n.expectRows(200, "1 1 2 2 3 3 4 4")

	n.moveOffset(1, 1)
	n.expectRows(300, "1 1 2 2 3 3 3 4 4")
	s.expect(t, "SELECT count(*) FROM gregor_offsets WHERE connector = 'rewound'", "2")
}

func testRecreatedTopic(t *testing.T, s system) {
	n := newInserter(t, s, "reborn", "(n int)")
	n.produce(1, 2)
	n.create()
	n.expectRows(100, "1 2")
	_, err := n.admin.DeleteTopic(t.Context(), n.name)
	n.must(err)
	n.createTopic()
	n.client.PurgeTopicsFromClient(n.name)
	n.produce(3, 4)
	n.expectRows(200, "1 2 3 4")
}

// testRejectedInserts checks that the stored offsets do not pass over a record that is neither in the table nor skipped.
func testRejectedInserts(t *testing.T, s system) {
	n := newInserter(t, s, "picky", "(n int UNIQUE)")
	s.run(t, "INSERT INTO picky VALUES (4), (10)")
	n.produce(2, 4, 6)
	n.create()
	n.awaitFailure("picky")
	s.run(t, "DELETE FROM picky WHERE n = 4")
	n.restart()
	n.expectRows(100, "2 4 6 10")

	n.call(http.MethodDelete, "", nil)
	n.config["errors.tolerance"] = "all"
	connecttest.Eventually(t, func() bool {
		groups, err := n.admin.DescribeGroups(t.Context(), "connect-picky")
		return err == nil && len(groups["connect-picky"].Members) == 0
	}, "the task still runs")
	n.crashAfter(n.create, 8, 10, 12)
	s.run(t, "DELETE FROM picky WHERE n = 10")
	n.restart()
	n.expectRows(200, "2 4 6 8 10 12")
}
