package raft

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// quorum is a simulation of three voters with a fixed membership. Its network can delay, lose and duplicate individual
// messages, whereas the network in cluster_test.go only breaks whole connections.
type quorum struct {
	t       *testing.T
	world   *sim.World
	rand    *rand.Rand
	disks   map[uint64]*vfs.Memory
	members map[uint64]*member // the running ones
	ids     []uint64
	loss    int // the percentage of messages that are lost

	snapshots int // how many snapshots the members have received
}

func newQuorum(t *testing.T, seed uint64) *quorum {
	q := &quorum{
		t: t, world: sim.New(seed), rand: rand.New(rand.NewPCG(seed, 4)),
		disks: map[uint64]*vfs.Memory{}, members: map[uint64]*member{}, ids: []uint64{11, 12, 13},
	}
	first := snapshot{snapshotID{1, 1}, members{voters: q.ids}, [][]byte{[]byte("cluster")}}
	for n, id := range q.ids {
		fs := vfs.NewMemory()
		_ = fs.MkdirAll("metadata")
		_ = fs.SyncDir("")
		o := Options{FS: fs, Dir: "metadata"}
		if err := o.writeFiles(identity{"c", kafka.NodeID(n), id}, first); err != nil {
			t.Fatal(err)
		}
		q.disks[id] = fs.Clone()
		q.start(id)
	}
	return q
}

// testTransport is the transport for one member process.
type testTransport struct {
	q       *quorum
	from    uint64
	process *member
}

func (p *testTransport) send(to uint64, message []byte, _ bool) {
	for copies := 1 + p.q.rand.IntN(20)/19; copies > 0; copies-- {
		lost := p.q.rand.IntN(100) < p.q.loss
		p.q.world.Schedule(time.Duration(1+p.q.rand.IntN(8))*time.Millisecond, func() {
			target := p.q.members[to]
			if lost || target == nil || p.q.members[p.from] != p.process {
				if p.q.members[p.from] == p.process && p.process != nil && p.process.Node != nil {
					p.process.core.reportSnapshot(to, false)
				}
				return
			}
			if bytes.Contains(message, []byte(snapshotMagic)) {
				p.q.snapshots++
			}
			if err := target.step(message); err != nil {
				p.q.t.Error(err)
			}
			p.process.core.reportSnapshot(to, true)
		})
	}
}

// checkedDisk checks that the core's mutex is not held when a file is opened. Otherwise, raft would have to wait
// while a large snapshot is read.
type checkedDisk struct {
	vfs.FS
	q  *quorum
	id uint64
}

func (d checkedDisk) Open(name string) (vfs.File, error) {
	if m := d.q.members[d.id]; m != nil {
		if !m.core.mu.TryLock() {
			d.q.t.Fatalf("%s is read while the mutex is locked", name)
		}
		m.core.mu.Unlock()
	}
	return d.FS.Open(name)
}

func (q *quorum) start(id uint64) {
	transport := &testTransport{q: q, from: id}
	m, err := tryOpen(q.world, checkedDisk{q.disks[id], q, id}, func(o *Options) {
		o.Node, o.transport, o.SnapshotBytes = kafka.NodeID(slices.Index(q.ids, id)), transport, 1500
		o.tail = 5
	})
	if err != nil {
		q.t.Fatal(err)
	}
	transport.process = m
	q.members[id] = m
}

// powerOff ends a member's process. Its disk keeps what was synced.
func (q *quorum) powerOff(id uint64) {
	q.disks[id] = q.disks[id].Crash(q.rand)
	delete(q.members, id)
}

func (q *quorum) leader() *member {
	for _, id := range q.ids {
		if m := q.members[id]; m != nil && m.epoch != 0 {
			return m
		}
	}
	return nil
}

func (q *quorum) agreed() bool {
	m := q.leader()
	return m != nil && !slices.ContainsFunc(q.ids, func(id uint64) bool {
		return !slices.Equal(q.members[id].machine.lines, m.machine.lines)
	})
}

func TestVotersAgreeDespiteLostMessagesAndPowerFailures(t *testing.T) {
	snapshots := 0
	for seed := range seeds(4) {
		// Raft draws the election timeouts from crypto/rand.
		cryptotest.SetGlobalRandom(t, seed)
		q := newQuorum(t, seed)
		appended := 0
		var acked []string
		for range 120 {
			switch id := q.ids[q.rand.IntN(3)]; q.rand.IntN(12) {
			case 0:
				if q.members[id] != nil {
					q.powerOff(id)
				}
			case 1, 2:
				if q.members[id] == nil {
					q.start(id)
				}
			case 3:
				q.loss = q.rand.IntN(3) * 15
			default:
				for range q.rand.IntN(20) {
					if m := q.leader(); m != nil {
						batch := fmt.Sprintf("batch-%d", appended)
						appended++
						if next, err := m.Append(m.epoch, []byte(batch)); err == nil {
							q.world.RunUntil(20*time.Millisecond, func() bool { return m.committed >= next })
							if m.committed >= next && slices.Contains(m.machine.lines, batch) {
								acked = append(acked, batch)
							}
						}
					}
				}
			}
			q.world.Run(time.Duration(q.rand.IntN(400)) * time.Millisecond)
		}
		q.loss = 0
		for _, id := range q.ids {
			if q.members[id] == nil {
				q.start(id)
			}
		}
		if !q.world.RunUntil(time.Minute, q.agreed) {
			t.Fatalf("seed %d: the voters do not agree", seed)
		}
		checkLines(t, q.leader().machine.lines, acked)
		if len(acked) < 50 {
			t.Errorf("seed %d: only %d batches were acknowledged", seed, len(acked))
		}
		for _, id := range q.ids {
			if len(q.members[id].failed) > 0 {
				t.Errorf("seed %d: member %d failed: %v", seed, id, q.members[id].failed)
			}
		}
		snapshots += q.snapshots
	}
	if snapshots == 0 {
		t.Error("no member received a snapshot")
	}
}
