//go:build integration

package operations

import (
	"fmt"
	"math/big"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/test/harness"
)

// lake is a cluster that writes the topic orders to a table in a directory.
type lake struct {
	*cluster
	dir       string
	judge     *icebergtest.PyIceberg
	rows      int
	totals    big.Rat
	withNotes int
}

func newLake(c *cluster) *lake {
	return &lake{cluster: c, dir: c.TempDir(), judge: icebergtest.StartPyIceberg(c.T)}
}

// addNode starts a node. All but the first have an empty directory at the warehouse's path, like other machines.
func (l *lake) addNode() *harness.Node {
	n := l.Add("--set", "connector.files.dir="+l.dir)
	if len(l.Nodes) > 1 {
		n.Flags = append(n.Flags, "--join", l.Nodes[0].Address)
		n.Wrapper = []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, l.dir}
	}
	return n
}

// connector returns a command for the last node that runs.
func (l *lake) connector(arguments string) (command string) {
	for _, n := range l.Nodes {
		if n.Running() {
			command = fmt.Sprintf("gregor connector %s --connect http://%s/connect", arguments, n.HTTP)
		}
	}
	return command
}

func (l *lake) creation(options string) string {
	for _, usual := range []string{"name=lake", "topics=orders", "iceberg.catalog.warehouse=" + l.dir} {
		if name, _, _ := strings.Cut(usual, "="); !strings.Contains(options, name+"=") {
			options += " " + usual
		}
	}
	return l.connector("create connector.class=IcebergSink " + options)
}

// order writes 100 orders. Those with a fraction also have a note.
func (l *lake) order(fraction string) {
	var lines strings.Builder
	for range 100 {
		l.rows++
		total, note := fmt.Sprint(l.rows, fraction), ""
		if fraction != "" {
			note = `,"note":"new"`
			l.withNotes++
		}
		addDecimal(&l.totals, total)
		fmt.Fprintf(&lines, `{"id":%d,"total":%s%s}`+"\n", l.rows, total, note)
	}
	l.Check(os.WriteFile(l.Home+"/orders.json", []byte(lines.String()), 0o600))
	l.Run("gregor produce orders < orders.json")
}

func addDecimal(sum *big.Rat, value any) {
	n, _ := new(big.Rat).SetString(fmt.Sprint(value))
	sum.Add(sum, n)
}

// shows waits until the connector's status has words, whatever the space between them.
func (l *lake) shows(words string) (status string) {
	l.Helper()
	harness.Retry(l.T, func() error {
		if status, _ = l.Try(l.connector("status lake")); !strings.Contains(strings.Join(strings.Fields(status), " "), words) {
			return fmt.Errorf("want %q in %s", words, status)
		}
		return nil
	})
	return status
}

func (l *lake) expectAll() {
	l.Helper()
	l.shows(fmt.Sprintf("default.orders orders %d ", l.rows))
	rows := l.judge.Scan(l.T, icebergtest.InDirectory(l.dir, "default.orders"), icebergtest.Scan{})
	totals, withNotes := new(big.Rat), 0
	for _, row := range rows {
		addDecimal(totals, row["total"])
		if row["note"] == "new" {
			withNotes++
		}
	}
	if len(rows) != l.rows || totals.Cmp(&l.totals) != 0 || withNotes != l.withNotes {
		l.Fatalf("PyIceberg finds %d rows, %d notes and the sum %v; want %d, %d and %v",
			len(rows), withNotes, totals, l.rows, l.withNotes, &l.totals)
	}
}

// awaitThreeReplicas also waits for the internal topics, which get them by themselves.
func (l *lake) awaitThreeReplicas() {
	client := l.Client()
	defer client.Close()
	l.Eventually("all partitions are on three nodes", func() bool {
		topics, err := kadm.NewClient(client).ListTopicsWithInternal(l.Context())
		fewest := 3
		topics.EachPartition(func(p kadm.PartitionDetail) { fewest = min(fewest, len(p.ISR)) })
		return err == nil && fewest == 3
	})
}

const frequentCommits = "--replace iceberg.control.commit.interval-ms=1000"

func TestIcebergTableFromOneNodeToThree(t *testing.T) {
	t.Parallel()
	l := newLake(newCluster(t))
	first := l.addNode().Start()
	l.Run("gregor topic create orders -p 3")
	l.order("")
	l.Run("%s", l.creation(""))
	l.expectAll()
	l.shows("iceberg_scan(")
	l.Find(l.Run("%s", l.connector("status lake -o json")), `"rows": 100`)
	_, metrics := first.Get("/metrics")
	l.Find(metrics, `gregor_connector_table_rows{connector="lake",table="default.orders"} 100`)
	l.Find(l.Run("gregor topic erase orders --key ann --yes"), "not reached: the Iceberg table default.orders of connector lake")
	l.Run("%s", l.creation(frequentCommits))
	l.order(".07")
	l.expectAll()

	l.addNode().Start()
	l.addNode().Start()
	l.Settle()
	l.order(".125")
	l.expectAll()
	l.AwaitRefusal(strings.Replace(l.creation(""), "name=lake", "name=second", 1), "need a single worker")

	for _, topic := range []string{"orders", "_connect-configs", "_connect-offsets", "_connect-status"} {
		l.Run("gregor topic alter %s -r 3", topic)
	}
	l.awaitThreeReplicas()
	l.Settle()
	first.Stop()
	l.order(".5")
	l.AwaitProblem("If another worker has it, start that one")
	first.Start()
	l.expectAll()
}

func TestIcebergTableOutlastsCrashAndWrongClock(t *testing.T) {
	t.Parallel()
	l := newLake(harness.NewCluster(t, *skewedBinary))
	node := l.addNode()
	clock := node.OwnClock()
	node.Start()
	l.Run("gregor topic create orders -p 3 -c message.timestamp.type=LogAppendTime")
	l.Run("%s", l.creation(frequentCommits))
	for _, days := range []time.Duration{0, 3, -3, 0} {
		clock.Shift(days * 24 * time.Hour)
		l.order(".5")
		l.expectAll()
	}
	l.order(".25")
	node.Kill()
	node.Start("--set", "broker.rack=another")
	l.order(".75")
	l.expectAll()
}

func TestIcebergTableStopsIfTheTrashWasInterrupted(t *testing.T) {
	t.Parallel()
	l := newLake(newCluster(t))
	l.addNode().Start()
	l.Run("gregor topic create orders -p 1")
	l.order("")
	l.Run("%s", l.creation(frequentCommits))
	l.expectAll()
	undo := l.Find(l.Run("gregor topic delete orders --yes"), `gregor trash restore \w+`)
	l.Run("gregor topic create orders -p 1 && echo {} | gregor produce orders")
	l.shows("created again")
	l.Run("gregor topic delete orders --yes && %s && %s", undo, l.connector("restart lake"))
	remedy := l.Find(l.shows("another topic had had its name"), `iceberg.accept=\w+`)
	l.AwaitProblem(remedy)
	l.Run("%s", l.creation(frequentCommits+" "+remedy))
	l.order(".5")
	l.expectAll()
}

func TestIcebergTableWaitsForItsDisk(t *testing.T) {
	t.Parallel()
	l := newLake(newCluster(t))
	l.Run("mount -t tmpfs -o size=1m none %s", l.dir)
	t.Cleanup(func() { l.Check(exec.Command("umount", "--lazy", l.dir).Run()) })
	l.addNode().Start()
	l.Run("gregor topic create orders -p 1 && %s", l.creation(frequentCommits))
	l.order("")
	l.expectAll()
	l.Run("! head -c 2M /dev/zero > %s/filler", l.dir)
	l.order(".5")
	l.shows("no space left")
	l.Check(os.Remove(l.dir + "/filler"))
	l.expectAll()
}

func TestIcebergTablesHaveTheirOwnProblems(t *testing.T) {
	t.Parallel()
	l := newLake(newCluster(t))
	node := l.addNode().Start()
	l.Run("gregor topic create orders -p 1 && gregor topic create refunds -p 1 && gregor topic create old -p 1")
	l.Run(`echo '{"id":1}' | gregor produce refunds && echo '{"id":1}' | gregor produce old`)
	options := frequentCommits + " topics=orders,refunds,odl"
	l.Run("%s", l.creation(options))
	l.Run("%s", l.creation("name=pattern topics= topics.regex=odl.* 'iceberg.tables=more.${topic}'"))
	l.warns("the topic odl does not exist; correct the option topics")
	l.warns("no topic matches odl.*; correct the option topics.regex")
	l.Run("%s", l.creation("--replace name=pattern topics= topics.regex=ord.* 'iceberg.tables=more.${topic}'"))

	l.Run("gregor topic trim old --before 1 --yes")
	options = frequentCommits + " topics=orders,refunds,old"
	l.Run("%s", l.creation(options))
	options += " " + l.Find(l.warns(`lacks the start of topic "old"`), `iceberg.accept=\w+`)

	l.Run("mv %[1]s/default/refunds %[1]s/away && %s", l.dir, l.creation(options))
	restart := l.Find(l.AwaitProblem("lake has 1 stopped table"), `gregor connector (restart lake)`)
	l.shows("critical: table default.refunds has stopped")
	_, metrics := node.Get("/metrics")
	l.Find(metrics, `gregor_connector_table_stopped{connector="lake",table="default.refunds"} 1`)
	l.Eventually("the alert's metric counts the task", func() bool {
		_, metrics := node.Get("/metrics?names=cluster")
		return strings.Contains(metrics, `gregor_connector_critical_tasks{connector="lake"} 1`)
	})
	l.order("")
	l.expectAll()
	l.Run("mv %[1]s/away %[1]s/default/refunds && %s", l.dir, l.connector(restart))
	l.Run(`echo '{"id":2}' | gregor produce refunds`)
	l.shows("default.refunds refunds 2 ")
	l.Eventually("no problem is left", func() bool {
		out, err := l.Try("gregor status")
		return err == nil && !strings.Contains(out, "gregor connector")
	})
}

// warns waits until gregor status and gregor doctor print words, and returns the output of the latter.
func (l *lake) warns(words string) (out string) {
	l.Helper()
	for _, command := range []string{"gregor status", "gregor doctor"} {
		l.Eventually(command+" says "+words, func() bool {
			out, _ = l.Try(command)
			return strings.Contains(strings.Join(strings.Fields(out), " "), words)
		})
	}
	return out
}

func TestIcebergTableOfSeveralNodesIsRebuiltInACatalog(t *testing.T) {
	t.Parallel()
	l, servers := newLake(newCluster(t)), icebergtest.StartServers(t)
	l.addNode().Start()
	l.Run("gregor topic create orders -p 1 && %s", l.creation(frequentCommits))
	l.order("")
	l.expectAll()
	l.addNode().Start()
	l.Run("gregor topic create refunds -p 1 && gregor topic delete orders --yes && gregor topic create orders -p 1")
	l.Run(`echo '{"id":1}' | gregor produce refunds && echo '{"id":1}' | gregor produce orders`)
	options := frequentCommits + " topics=orders,refunds"
	l.Run("%s", l.creation(options))
	l.shows("give all tables new names in iceberg.tables, and set iceberg.catalog.uri")
	l.shows("name them in iceberg.tables, and set iceberg.catalog.uri")
	for name, value := range servers.Config() {
		options += " " + name + "=" + value
	}
	l.Run("%s", l.creation(options+" 'iceberg.tables=again.${topic}'"))
	l.shows("again.orders orders 1 ")
	l.shows("again.refunds refunds 1 ")
	l.shows("lake is a sink and is running")
}
