package cli

// These tests run the remedies that delete something, as printed. Those for disks and for the quorum need real processes,
// and are in test/e2e/operations.

import (
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/monitor"
)

// operator follows the remedies for a cluster's problems.
type operator struct {
	*shell
	address string
	client  *kgo.Client
	// age adds to a snapshot what only minutes of waiting would. It may be nil.
	age func(*diagnose.Snapshot)
}

func newOperator(t *testing.T, address string) *operator {
	o := &operator{shell: newShell(t), address: address, client: clientNamed(t, address, monitor.ClientID)}
	o.set("GREGOR_BOOTSTRAP", address)
	return o
}

// await waits until the problems of a kind are as expected.
func (o *operator) await(kind string, expected func([]diagnose.Problem) bool) {
	o.t.Helper()
	for deadline, pause := time.Now().Add(time.Minute), pauses(); ; pause() {
		s := &monitor.Examine(o.t.Context(), o.client, monitor.Options{}).Snapshot
		if o.age != nil {
			o.age(s)
		}
		if s.Failure == "" && expected(slices.DeleteFunc(s.Problems(), func(p diagnose.Problem) bool { return p.Kind != kind })) {
			return
		}
		if time.Now().After(deadline) {
			o.t.Fatalf("waited in vain for a change of %s; the problems are %+v", kind, s.Problems())
		}
	}
}

// remedy waits for a kind of problem, and returns its command that has a part.
func (o *operator) remedy(kind, part string) (line string) {
	o.t.Helper()
	o.await(kind, func(problems []diagnose.Problem) bool {
		for _, p := range problems {
			if i := slices.IndexFunc(p.Remedies, func(r diagnose.Remedy) bool { return strings.Contains(r.Command, part) }); i >= 0 {
				line = p.Remedies[i].Command
			}
		}
		return line != ""
	})
	return line
}

func (o *operator) paste(line string) {
	o.t.Helper()
	for _, arguments := range commandsIn(line) {
		o.says(arguments)
	}
}

func (o *operator) awaitEnd(kind string) {
	o.t.Helper()
	o.await(kind, func(problems []diagnose.Problem) bool { return len(problems) == 0 })
}

// cure runs a problem's remedy, and waits for the end of the problem.
func (o *operator) cure(kind, part string) {
	o.t.Helper()
	o.paste(o.remedy(kind, part))
	o.awaitEnd(kind)
}

func TestRemedyDeletesAnUnfinishedRestore(t *testing.T) {
	t.Parallel()
	o := newOperator(t, gregortest.Start(t).Addr())
	o.says("topic create -c restore.in.progress=true -- -jobs")
	o.cure("restore_unfinished", "topic delete")
}

func TestRemedyAbortsAnOpenTransaction(t *testing.T) {
	t.Parallel()
	o := newOperator(t, gregortest.Start(t).Addr())
	o.age = func(s *diagnose.Snapshot) { s.Time = s.Time.Add(time.Hour) }
	o.says("topic create orders")
	openTransaction(t, o.address, "-billing 1", "orders")
	o.cure("transaction_open", "txn abort")
}

func TestRemedyDeletesAnAbandonedGroup(t *testing.T) {
	t.Parallel()
	o := newOperator(t, gregortest.Start(t).Addr())
	o.fillWithOldRecords("orders")
	o.says("group reset --create --topic orders --to earliest -- '-old billing'")
	o.cure("group_behind", "group delete")
}

func TestRemedySkipsTheRecordThatStopsAGroup(t *testing.T) {
	t.Parallel()
	o := newOperator(t, gregortest.Start(t).Addr())
	o.age = func(s *diagnose.Snapshot) {
		for _, g := range s.Groups {
			for i := range g.Positions {
				g.Positions[i].Stalled = g.Positions[i].Waiting
			}
		}
	}
	o.fillWithOldRecords("orders")
	o.says("group reset billing --create --topic orders --to 1")
	consumer := clientNamed(t, o.address, "c", kgo.ConsumeTopics("orders"), kgo.ConsumerGroup("billing"), kgo.DisableAutoCommit())
	skip := o.remedy("group_behind", "group reset")
	consumer.LeaveGroup()
	o.paste(skip)
	o.awaitEnd("group_behind")
	if got := o.says("consume orders -g billing -e").stdout; got != "new\n" {
		t.Errorf("after the remedy, the group reads %q", got)
	}
}

// trimUncopied stops the link's topic, and returns the source's last offset as "offset=N". A link copies for a moment after
// it is paused, so that can take several attempts.
func (o *operator) trimUncopied(source linkSide) (last string) {
	for offset, pause := 5, pauses(); offset < 200; offset += 4 {
		o.says("link pause old")
		pause()
		source.want("produce orders", 0)
		source.want("produce orders", 0)
		source.want("topic trim orders --before "+strconv.Itoa(offset), 0)
		o.run("", "link", "resume", "old") // it fails if the topic stops at once
		last = "offset=" + strconv.Itoa(offset)
		stopped := false
		o.await("link_topic_failed", func(problems []diagnose.Problem) bool {
			stopped = len(problems) > 0
			return stopped || strings.Contains(o.run("", "consume", "orders", "-e", "-f", `offset=%o\n`).stdout, last)
		})
		if stopped {
			return last
		}
	}
	o.t.Fatal("the paused link keeps copying")
	return ""
}

func TestRemediesEndAStoppedLinkTopic(t *testing.T) {
	t.Parallel()
	for _, part := range []string{"--discard", "--skip-gap", "link failover"} {
		t.Run(part, func(t *testing.T) {
			source, target := startLink(t)
			o := newOperator(t, target.address())
			last := o.trimUncopied(source)
			o.cure("link_topic_failed", part)
			if part == "link failover" {
				o.cure("link_source_written", "link delete")
				return
			}
			target.until(`consume orders -e -f offset=%o\n`, 0, last)
		})
	}
}

func TestRemedyRepeatsAnErasureThatALinkHasMissed(t *testing.T) {
	source, target := startLink(t)
	source.want("produce orders --key ann secret", 0)
	target.until("link promote old", 0)
	source.want("topic erase orders --key ann --yes", 0)
	o := newOperator(t, target.address())
	erase := strings.Replace(o.remedy("link_source_written", "topic erase"), "KEY", "ann", 1)
	if r := o.run("yes\n", words(t, erase)[1:]...); r.status != 0 || strings.Contains(o.says("consume orders -e").stdout, "secret") {
		t.Errorf("the record is not erased:\n%s", r.text())
	}
	o.cure("link_source_written", "link delete")
}

func TestRemediesEndTheWarningAboutATable(t *testing.T) {
	t.Parallel()
	node := apptest.StartConnectors(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: config.Static{"listeners": "127.0.0.1:0"}}, "")
	o := newOperator(t, node.Addresses()[0].String())
	o.set(command.ConnectVariable, node.Web.URL()+"/connect")
	send := func(request, body, want string) {
		apptest.UntilConnect(t, new(http.Client), node, "", request, body, want)
	}
	send("POST /connectors", `{"name":"shop","initial_state":"STOPPED","config":{"connector.class":"Counter"}}`, "201")
	const mismatch = `{"offsets":[{"partition":{"gregor.mismatch":"shop.order lines"},"offset":{"latest":[{"number":1,"unverifiable":true}]}}]}`
	for _, part := range []string{"--reset", "--dismiss"} {
		send("PATCH /connectors/shop/offsets", mismatch, "200")
		o.cure("connector_table_differs", part)
	}
}

// startNodes starts a cluster with a node in each of some racks. Only node 0 votes, and no replica moves by itself.
func startNodes(t *testing.T, racks ...string) (o *operator, stop func(ids ...int)) {
	var stops []func() error
	for _, rack := range racks {
		static := config.Static{"broker.rack": rack}
		if o != nil {
			static["join"] = o.address
		}
		address, stop := startNode(t, static)
		if stops = append(stops, stop); o == nil {
			o = newOperator(t, address)
		}
	}
	o.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "serving") == len(racks) }, "cluster", "describe")
	return o, func(ids ...int) {
		for _, id := range ids {
			if err := stops[id](); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func startNode(t *testing.T, static config.Static) (address string, stop func() error) {
	static["listeners"] = "127.0.0.1:0"
	static["controller.quorum.voters.max"] = "1"
	static["auto.replica.rebalance.enable"] = "false"
	node := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: static})
	return node.Addresses()[0].String(), node.Close
}

// placeTopics creates two topics, each with a record and two partitions on some nodes.
func (o *operator) placeTopics(nodes string) {
	o.says("topic create a b -p 2 -r 1 -c min.insync.replicas=1")
	o.says("partition move a b --wait --to " + nodes)
	o.says("produce a kept")
	o.says("produce b kept")
}

func TestRemedyRemovesALostRack(t *testing.T) {
	t.Parallel()
	o, stop := startNodes(t, "a", "b", "c", "c")
	o.placeTopics("0,2")
	stop(2, 3)
	o.cure("rack_down", "cluster drain 2 3")
	o.says("status")
	o.says("consume a b -e", "kept kept")
}

func TestRemediesGiveUpTheOnlyReplicas(t *testing.T) {
	t.Parallel()
	o, stop := startNodes(t, "a", "b", "b")
	o.placeTopics("1")
	stop(1, 2)
	o.cure("rack_down", "--discard-data")
	elect := o.remedy("node_down", "--unclean")
	startNode(t, config.Static{"join": o.address, "node.id": "1", "broker.rack": "b"})
	o.awaitEnd("node_down")
	o.paste(elect)
	o.untilOutput("status healthy", "status")
	o.says("produce a new")
}

func TestRemediesElectReplicasThatAreBehind(t *testing.T) {
	t.Parallel()
	c := gregortest.StartCluster(t, 3, gregortest.With("controller.quorum.voters.max", "1"))
	o := newOperator(t, c.Brokers[0].Addr())
	o.placeTopics("1,2")
	c.Brokers[2].Stop()
	o.says("produce a lost")
	c.Brokers[1].Stop()
	c.Brokers[2].Restart()
	o.within(time.Minute, func(r result) bool { return strings.Count(r.stdout, "serving") == 2 }, "cluster", "describe")
	o.paste(o.remedy("node_down", "--unclean a b"))
	o.cure("node_down", "cluster drain 1")
	o.untilOutput("status healthy", "status")
	o.says("consume a b -e", "kept kept")
}

func TestRemedyCancelsAStalledRestoreFromTheTrash(t *testing.T) {
	t.Parallel()
	o, stop := startNodes(t, "a", "b", "c")
	o.says("topic create orders -p 1 -r 3 -c min.insync.replicas=3")
	o.says("produce orders a")
	o.says("topic delete orders")
	id := o.entries()[0].ID
	stop(2)
	o.process("trash", "restore", id)
	o.age = func(s *diagnose.Snapshot) {
		if r := o.entries()[0].Restore; r != nil && r.Problem != "" && r.Stage != wire.RestoreFailed && len(s.Nodes) > 0 {
			s.Nodes[0].Health.StalledRestores = []wire.StalledRestore{{Entry: id, Topic: r.Topic}}
		}
	}
	o.cure("trash_restore_stalled", "topic delete")
	o.says("topic create orders -r 1")
}

func TestNodeWithoutRoomForConnectionsIsNotDown(t *testing.T) {
	t.Parallel()
	const limit = 30
	o, _ := startNodes(t, "a")
	address, _ := startNode(t, config.Static{"join": o.address, "broker.rack": "a", "max.connections": strconv.Itoa(limit)})
	o.placeTopics("1")
	r := o.within(time.Minute, func(r result) bool {
		for range limit { // again each time, because a closing connection frees a place
			leaked, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { leaked.Close() })
		}
		return strings.Contains(r.stdout, "Node 1 has reached its limit on connections")
	}, "status")
	contains(t, r.stdout, "127.0.0.1 has", "max.connections")
	for _, unfounded := range []string{"Node 1 is down", "does not answer", "neither read nor written", "--unclean", "cluster remove"} {
		if strings.Contains(r.stdout, unfounded) {
			t.Errorf("the status says %q:\n%s", unfounded, r.stdout)
		}
	}
	o.says("config set --broker 1 max.connections=1000 -b " + address)
	if status := o.must("", "status"); strings.Contains(status, "connections") {
		t.Errorf("the remedy has not helped:\n%s", status)
	}
	contains(t, o.must("", "cluster", "limits"), "connections", "1,000", "acls")
}
