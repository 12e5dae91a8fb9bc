package sql

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/keyed"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

var (
	keptSeed   = flag.Uint64("kept.seed", 1, "orders the events of TestKeptTableEqualsFreshScan")
	keptRounds = flag.Int("kept.rounds", 1, "how often that test has each event")
)

// life is a topic to which things happen. A key stays in its partition, so that the table can always be kept.
type life struct {
	*viewer
	random     *rand.Rand
	writer     *kgo.Client
	homes      []int32 // the partition of each key
	partitions int32
	version    int
}

const lifeConfigs = "cleanup.policy=compact,delete segment.bytes=1048576 min.cleanable.dirty.ratio=0"

func TestKeptTableEqualsFreshScan(t *testing.T) {
	t.Parallel()
	cluster := gregortest.StartCluster(t, 3, gregortest.With("log.cleaner.backoff.ms", "10"))
	l := &life{viewer: nodeOf(t, cluster.Brokers[0]).viewer(64 << 20), random: rand.New(rand.NewPCG(*keptSeed, 0))}
	l.createTopic()
	events := map[string]func(){"commit": l.commit, "abort": l.abort, "hold": l.hold, "compact": l.compact, "erase": l.erase,
		"trim": l.trimStart, "recreate": l.recreate, "grow": l.grow, "move": l.moveLeader}
	names := slices.Repeat(slices.Sorted(maps.Keys(events)), *keptRounds)
	l.random.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
	for _, name := range names {
		t.Log(name)
		l.write(l.writer)
		l.compareAll()
		events[name]()
		l.compareAll()
		l.write(l.writer)
		l.compareAll()
		if kept, _ := l.shared.Kept(); kept == 0 {
			t.Fatal("the table is not kept")
		}
	}
}

const mayLackStart = "CREATE TEMPORARY TABLE t WITH ('" + tables.LackStartOption + "' = 'true'); "

func (l *life) compareAll() {
	l.Helper()
	l.compare(mayLackStart + "SELECT id, v, _key, _partition, _offset, _timestamp FROM t")
	l.compare(mayLackStart + fmt.Sprintf("SELECT id, v FROM t WHERE id IN (0, %d)", l.random.IntN(len(l.homes))))
	l.compare("SELECT count(*), sum(v) FROM t")
}

func (l *life) createTopic() {
	l.partitions, l.homes = 0, nil
	_, err := l.admin.CreateTopic(l.Context(), 2, 3, settingsOf(lifeConfigs), "t")
	l.must(err)
	l.addKeys(2)
}

// addKeys fills the new partitions.
func (l *life) addKeys(partitions int32) {
	const keysPerPartition = 600 // the sample is then large enough to be reused
	l.await("the new partitions", func() bool { return l.agree(func(p kadm.PartitionDetails) bool { return len(p) == int(partitions) }) })
	l.writer = l.connect()
	for ; l.partitions < partitions; l.partitions++ {
		var records []string
		for range keysPerPartition {
			records, l.homes = append(records, l.row(len(l.homes), 0)), append(l.homes, l.partitions)
		}
		l.produce(l.writer, "t", l.partitions, records...)
	}
}

func (l *life) row(id, padding int) string {
	l.version++
	return fmt.Sprintf(`%d => {"id":%[1]d,"v":%d,"pad":"%s"}`, id, l.version, strings.Repeat("x", padding))
}

// write updates and deletes some keys. The key 0 always changes.
func (l *life) write(client *kgo.Client) {
	byPartition := make([][]string, l.partitions)
	byPartition[0] = []string{l.row(0, 0)}
	for range 20 {
		id := 1 + l.random.IntN(len(l.homes)-1)
		record := l.row(id, 0)
		if l.random.IntN(4) == 0 {
			record = fmt.Sprint(id, " => ")
		}
		byPartition[l.homes[id]] = append(byPartition[l.homes[id]], record)
	}
	for partition, records := range byPartition {
		l.produce(client, "t", int32(partition), records...)
	}
}

// agree reports whether the metadata of each broker meets a condition.
func (l *life) agree(holds func(kadm.PartitionDetails) bool) bool {
	brokers, err := l.admin.ListBrokers(l.Context())
	l.must(err)
	return !slices.ContainsFunc(brokers.NodeIDs(), func(id int32) bool {
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: new("t")}}
		response, err := request.RequestWith(l.Context(), l.client.Broker(int(id)))
		l.must(err)
		partitions := kadm.PartitionDetails{}
		for _, p := range response.Topics[0].Partitions {
			partitions[p.Partition] = kadm.PartitionDetail{Leader: p.Leader}
		}
		return !holds(partitions)
	})
}

// inTransaction writes in one, and calls meanwhile before its end.
func (l *life) inTransaction(end kgo.TransactionEndTry, meanwhile func()) {
	client := l.connect(kgo.TransactionalID("writer"))
	l.must(client.BeginTransaction())
	l.write(client)
	meanwhile()
	l.must(client.EndTransaction(l.Context(), end))
}

func (l *life) commit() { l.inTransaction(kgo.TryCommit, func() {}) }
func (l *life) abort()  { l.inTransaction(kgo.TryAbort, func() {}) }

// hold erases a key behind an open transaction, which hides the tombstone.
func (l *life) hold() {
	l.inTransaction(kgo.TryCommit, func() {
		l.write(l.writer)
		state, err := keyed.New(l.client).Erase(l.Context(), "t", []byte("0"), time.Second, func(wire.Erased) {})
		l.Logf("the erasure is recorded: %t, %v", state.Recorded, err)
		l.compare(mayLackStart + "SELECT id, v FROM t")
	})
}

func (l *life) compact() {
	ends, err := l.admin.ListEndOffsets(l.Context(), "t")
	l.must(err)
	for range 4 {
		l.produce(l.writer, "t", 0, l.row(0, 600_000))
	}
	l.await("compaction", func() bool {
		first := &lines{}
		query := fmt.Sprintf("SELECT 1 FROM t WHERE _partition = 0 AND _offset = %d", ends["t"][0].Offset)
		_, err := l.node.runTo(first, reading("t", "stream")+query)
		return err == nil && first.all == nil
	})
}

func (l *life) erase() {
	_, err := keyed.New(l.client).Erase(l.Context(), "t", []byte("0"), time.Minute, func(wire.Erased) {})
	l.must(err)
	l.expect(mayLackStart+"SELECT v FROM t WHERE id = 0", "")
}

func (l *life) trimStart() {
	starts, err := l.admin.ListStartOffsets(l.Context(), "t")
	l.must(err)
	l.trim("t", starts["t"][0].Offset+10)
}

func (l *life) recreate() {
	_, err := l.admin.DeleteTopic(l.Context(), "t")
	l.must(err)
	l.await("the deletion", func() bool { return l.agree(func(p kadm.PartitionDetails) bool { return len(p) == 0 }) })
	l.client.PurgeTopicsFromClient("t")
	l.createTopic()
}

func (l *life) grow() {
	_, err := l.admin.CreatePartitions(l.Context(), 1, "t")
	l.must(err)
	l.addKeys(l.partitions + 1)
}

// moveLeader leaves the former leader as a follower, which also answers fetches.
func (l *life) moveLeader() {
	topics, err := l.admin.ListTopics(l.Context(), "t")
	l.must(err)
	p := topics["t"].Partitions[0]
	next := (slices.Index(p.Replicas, p.Leader) + 1) % len(p.Replicas)
	var order kadm.AlterPartitionAssignmentsReq
	order.Assign("t", 0, slices.Concat(p.Replicas[next:], p.Replicas[:next]))
	_, err = l.admin.AlterPartitionAssignments(l.Context(), order)
	l.must(err)
	l.await("the new leader", func() bool {
		_, err := l.admin.ElectLeaders(l.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{"t": {0: {}}})
		l.must(err)
		return l.agree(func(all kadm.PartitionDetails) bool { return all[0].Leader == p.Replicas[next] })
	})
}
