package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// testMachine records the batches that it receives.
type testMachine struct {
	lines     []string
	published int
}

func (m *testMachine) Reset() { m.lines = nil }

func (m *testMachine) Apply(offset int64, batch []byte) error {
	if string(batch) == "poison" {
		return errors.New("cannot be applied")
	}
	m.lines = append(m.lines, string(batch))
	return nil
}

func (m *testMachine) Publish() { m.published = len(m.lines) }

func (m *testMachine) Snapshot(time.Time) func(func([]byte) error) error {
	lines := slices.Clone(m.lines[:m.published])
	return func(visit func([]byte) error) error {
		for _, line := range lines {
			if err := visit([]byte(line)); err != nil {
				return err
			}
		}
		return nil
	}
}

// member is a simulated node.
type member struct {
	*Node
	world     *sim.World
	machine   *testMachine
	epoch     int32 // the epoch in which it leads, or 0
	committed int64
	failed    []error
}

func discardLogs() *slog.Logger { return slog.New(slog.NewTextHandler(io.Discard, nil)) }

func options(m *member, fs vfs.FS) Options {
	return Options{
		Runtime: m.world, FS: fs, Dir: "metadata", Node: 1, Machine: m.machine, Log: discardLogs(),
		Bootstrap: func(cluster string) [][]byte { return [][]byte{[]byte("cluster")} },
		OnLeader: func(epoch int32, leads bool) {
			m.epoch = 0
			if leads {
				m.epoch = epoch
			}
		},
		Failed: func(err error) { m.failed = append(m.failed, err) },
	}
}

func tryOpen(world *sim.World, fs vfs.FS, change func(*Options)) (*member, error) {
	m := &member{world: world, machine: &testMachine{}}
	o := options(m, fs)
	if change != nil {
		change(&o)
	}
	n, err := Open(o)
	if err != nil {
		return nil, err
	}
	m.Node = n
	n.OnCommitted(func(end int64) { m.committed = max(m.committed, end) })
	n.Start()
	return m, nil
}

func open(t *testing.T, world *sim.World, fs vfs.FS, change func(*Options)) *member {
	t.Helper()
	m, err := tryOpen(world, fs, change)
	if err != nil {
		t.Fatal(err)
	}
	if !world.RunUntil(5*time.Second, func() bool { return m.epoch != 0 || len(m.failed) > 0 }) {
		t.Fatal("no leader was elected")
	}
	return m
}

func (m *member) append(t *testing.T, batch string) (next int64) {
	t.Helper()
	next, err := m.Append(m.epoch, []byte(batch))
	if err != nil {
		t.Fatalf("append %q: %v", batch, err)
	}
	return next
}

func (m *member) commit(t *testing.T, batch string) {
	t.Helper()
	next := m.append(t, batch)
	if !m.world.RunUntil(5*time.Second, func() bool { return m.committed >= next }) {
		t.Fatalf("%q is not committed", batch)
	}
}

func (m *member) close(t *testing.T) {
	t.Helper()
	closed := false
	m.Close(func(err error) {
		closed = true
		if err != nil {
			t.Error(err)
		}
	})
	if !m.world.RunUntil(5*time.Second, func() bool { return closed }) {
		t.Fatal("Close did not finish")
	}
}

func (m *member) text() string { return strings.Join(m.machine.lines, " ") }

func read(t *testing.T, m *member, from int64) string {
	t.Helper()
	var found []string
	err := m.Read(from, func(offset int64, batch []byte) error {
		found = append(found, fmt.Sprintf("%d:%s", offset, batch))
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return strings.Join(found, " ")
}

func TestNewClusterHasLeaderImmediately(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, nil)
	if !world.Now().Equal(sim.Epoch) {
		t.Errorf("the election took %v", world.Now().Sub(sim.Epoch))
	}
	if len(m.ClusterID()) != 22 || m.ClusterID()[0] == '-' || m.ID() == 0 {
		t.Errorf("cluster id is %q, raft id %x", m.ClusterID(), m.ID())
	}
	m.commit(t, "a")
	if got := read(t, m, 0); got != "-1:cluster 3:a" || m.text() != "cluster a" {
		t.Errorf("Read returned %q, the machine has %q", got, m.text())
	}
	s := m.Status()
	if !s.Leads || s.Epoch != m.epoch || s.Committed != 4 || s.End != 4 || len(s.Members) != 1 || !s.Members[0].Voter || s.Members[0].End != 4 {
		t.Errorf("status is %+v", s)
	}
}

func TestRestartKeepsCommittedBatches(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	var first *member
	for round := range 3 {
		m := open(t, world, fs, nil)
		if first == nil {
			first = m
		}
		if m.ID() != first.ID() || m.ClusterID() != first.ClusterID() || round > 0 && m.epoch <= first.epoch {
			t.Errorf("after a restart, the node is member %x of cluster %s in epoch %d", m.ID(), m.ClusterID(), m.epoch)
		}
		for i := range 3 {
			m.commit(t, fmt.Sprint(round, "-", i))
		}
		want := "cluster 0-0 0-1 0-2 1-0 1-1 1-2 2-0 2-1 2-2"[:7+12*(round+1)]
		if m.text() != want {
			t.Errorf("in round %d the machine has %q, want %q", round, m.text(), want)
		}
		m.close(t)
	}
}

func TestBatchesShareSyncs(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, nil)
	syncs := 0
	fs.BeforeChange(func(c vfs.Change) {
		if c.Op == "sync" {
			syncs++
		}
	})
	var last int64
	for i := range 500 {
		last = m.append(t, fmt.Sprint(i))
	}
	world.RunUntil(time.Second, func() bool { return m.committed >= last })
	if m.committed < last || syncs > 3 {
		t.Errorf("%d of %d committed with %d syncs", m.committed, last, syncs)
	}
}

func TestAppendChecksEpochAndSize(t *testing.T) {
	m := open(t, sim.New(1), vfs.NewMemory(), nil)
	for _, epoch := range []int32{m.epoch - 1, m.epoch + 1, 0, -1} {
		if _, err := m.Append(epoch, []byte("x")); !errors.Is(err, kafka.NotLeaderOrFollower) {
			t.Errorf("append with epoch %d while the leader is in epoch %d: %v", epoch, m.epoch, err)
		}
	}
	if _, err := m.Append(m.epoch, make([]byte, maxBatch+1)); !errors.Is(err, kafka.RecordListTooLarge) {
		t.Errorf("appending an oversized batch: %v", err)
	}
}

func TestOpenChecksDirectoryOwner(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, func(o *Options) { o.ClusterID = "mine" })
	if _, err := tryOpen(world, fs, nil); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("opened twice: %v", err)
	}
	m.close(t)
	if _, err := tryOpen(world, fs, func(o *Options) { o.Node = 2 }); err == nil || !strings.Contains(err.Error(), "node.id=1") {
		t.Errorf("opened by another node: %v", err)
	}
	if _, err := tryOpen(world, fs, func(o *Options) { o.ClusterID = "yours" }); err == nil || !strings.Contains(err.Error(), "cluster mine") {
		t.Errorf("opened for another cluster: %v", err)
	}
	open(t, world, fs, nil)
}

func TestDiskErrorStopsNode(t *testing.T) {
	world, faulty := sim.New(1), vfs.NewFaulty(vfs.NewMemory())
	m := open(t, world, faulty, nil)
	m.commit(t, "safe")
	before := m.committed
	faulty.Add(vfs.Rule{Op: "sync", Times: 1, Err: errors.New("EIO")})
	epoch := m.epoch
	m.append(t, "lost")
	world.Run(time.Second)
	if len(m.failed) != 1 || !strings.Contains(m.failed[0].Error(), "EIO") || m.epoch != 0 {
		t.Errorf("failed with %v, leads in epoch %d", m.failed, m.epoch)
	}
	if _, err := m.Append(epoch, []byte("x")); !errors.Is(err, kafka.NotLeaderOrFollower) {
		t.Errorf("append after the failure: %v", err)
	}
	world.Run(5 * time.Second)
	if m.committed != before || len(m.failed) != 1 {
		t.Errorf("committed moved from %d to %d; failed %d times", before, m.committed, len(m.failed))
	}
}

func TestFailedApplyStopsNode(t *testing.T) {
	world := sim.New(1)
	m := open(t, world, vfs.NewMemory(), nil)
	m.append(t, "poison")
	world.Run(time.Second)
	if len(m.failed) != 1 || !strings.Contains(m.failed[0].Error(), "cannot be applied") {
		t.Errorf("failed with %v", m.failed)
	}
}

func smallSnapshots(o *Options) { o.SnapshotBytes = 2000 }

func TestSnapshotReplacesLog(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, smallSnapshots)
	for i := range 300 {
		m.commit(t, fmt.Sprintf("entry-%d", i))
	}
	world.Run(time.Second)
	snapshots, _ := listSnapshots(fs, "metadata")
	logs, _ := walSequences(fs, "metadata")
	if len(snapshots) != 2 || len(logs) > 4 || logs[0] == 1 {
		t.Errorf("there are snapshots %v and log files %v", snapshots, logs)
	}
	want := m.text()
	m.close(t)
	m = open(t, world, fs, smallSnapshots)
	if m.text() != want {
		t.Errorf("after a restart the machine has %d entries", len(m.machine.lines))
	}
}

// A resumed read must use the snapshot that it started with. The test removes batches from the machine between the
// steps, so a newer snapshot would lack them.
func TestReadInSteps(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, smallSnapshots)
	for i := range 300 {
		m.commit(t, fmt.Sprintf("entry-%d", i))
	}
	all := strings.Fields(read(t, m, 0))
	if len(all) != 301 {
		t.Fatalf("read %d batches, want 301", len(all))
	}
	var steps []string
	next, stop := int64(0), errors.New("end of the step")
	for first := true; first || next != 0; first = false {
		from := next
		next = 0
		err := m.Read(from, func(offset int64, batch []byte) error {
			if len(steps)%50 == 49 && offset != from {
				next = offset
				return stop
			}
			steps = append(steps, fmt.Sprintf("%d:%s", offset, batch))
			return nil
		})
		if err != nil && err != stop {
			t.Fatal(err)
		}
		m.machine.lines = m.machine.lines[:1]
		for i := range 100 {
			m.commit(t, fmt.Sprintf("later-%d", i))
		}
	}
	if !slices.Equal(steps, all) {
		t.Errorf("read in steps: %d batches, want %d", len(steps), len(all))
	}
	if err := m.Read(5, nil); err != errInterrupted {
		t.Errorf("resuming a read that was never started: %v", err)
	}
}

func TestDamagedSnapshotIsReplacedByPreviousOne(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, smallSnapshots)
	for i := range 200 {
		m.commit(t, fmt.Sprintf("entry-%d", i))
	}
	want := m.text()
	m.close(t)
	snapshots, _ := listSnapshots(fs, "metadata")
	flip(t, fs, snapshotName("metadata", snapshots[0]), 60)
	m = open(t, world, fs, smallSnapshots)
	if m.text() != want {
		t.Errorf("the machine has %q, want %q", m.text(), want)
	}
	m.close(t)
	snapshots, _ = listSnapshots(fs, "metadata")
	for _, index := range snapshots {
		flip(t, fs, snapshotName("metadata", index), 60)
	}
	if _, err := tryOpen(world, fs, smallSnapshots); !errors.Is(err, ErrDamaged) || !strings.Contains(err.Error(), "backup") {
		t.Errorf("opened with two damaged snapshots: %v", err)
	}
}

func flip(t *testing.T, fs vfs.FS, name string, at int64) {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	b := []byte{0}
	if _, err := f.ReadAt(b, at); err != nil {
		t.Fatalf("read %s at %d: %v", name, at, err)
	}
	b[0] ^= 0x40
	if _, err := f.WriteAt(b, at); err != nil {
		t.Fatal(err)
	}
	_ = f.Sync()
	_ = f.Release()
}

// TestDamagedLogIsRefused damages each byte of the log, and truncates it at each byte. Open may discard only the last
// frame as a torn write, and must report damage to any earlier frame.
func TestDamagedLogIsRefused(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, nil)
	for _, batch := range []string{"one", "two", "three"} {
		m.commit(t, batch)
	}
	m.close(t)
	const name = "metadata/wal-00000000000000000001"
	data, err := vfs.ReadFile(fs, name, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	size := int64(len(bytes.TrimRight(data, "\x00"))) // zeros follow the last frame
	lastFrame := size - int64(frameHeader+entryHeader+len("three")+25)
	for at := range size {
		broken := fs.Clone()
		flip(t, broken, name, at)
		m, err := tryOpen(world, broken, nil)
		switch {
		case at >= lastFrame && (err != nil || m.text() == "cluster one two three"):
			t.Errorf("damage at byte %d, in the last frame: %v", at, err)
		case at < lastFrame && !errors.Is(err, ErrDamaged):
			t.Errorf("damage at byte %d, before the last frame: %v", at, err)
		}
	}
	for cut := range size {
		torn := fs.Clone()
		f, _ := torn.Open(name)
		_ = f.Truncate(cut)
		_ = f.Release()
		if m, err := tryOpen(world, torn, nil); cut > emptyWALSize && err != nil {
			t.Errorf("truncated at byte %d: %v", cut, err)
		} else if err == nil && !strings.HasPrefix("cluster one two three", m.text()) {
			t.Errorf("truncated at byte %d: the machine has %q", cut, m.text())
		}
	}
}

// TestNewerFormatIsNotDamage opens directories that a newer version has written, as happens after a downgrade. The
// error must not advise the operator to remove the directory.
func TestNewerFormatIsNotDamage(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, nil)
	m.commit(t, "one")
	m.close(t)
	const log = "metadata/wal-00000000000000000001"
	snapshots, _ := listSnapshots(fs, "metadata")
	for name, change := range map[string]func(fs vfs.FS){
		"log format": func(fs vfs.FS) {
			rewrite(t, fs, log, func(data []byte) {
				data[11]++
				binary.BigEndian.PutUint32(data[28:], crc32.Checksum(data[:28], castagnoli))
			})
		},
		"item type": func(fs vfs.FS) {
			w, _, err := openWAL(fs, "metadata", m.identity.raft, discardLogs())
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(w.writeFrame([]byte{itemReplaced + 1}), w.close()); err != nil {
				t.Fatal(err)
			}
		},
		"snapshot format": func(fs vfs.FS) {
			rewrite(t, fs, snapshotName("metadata", snapshots[0]), func(data []byte) {
				data[11]++
				end := len(data) - 4
				binary.BigEndian.PutUint32(data[end:], crc32.Checksum(data[:end], castagnoli))
			})
		},
	} {
		newer := fs.Clone()
		change(newer)
		if _, err := tryOpen(world, newer, nil); !errors.Is(err, errNewer) || errors.Is(err, ErrDamaged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// rewrite changes the content of a file.
func rewrite(t *testing.T, fs vfs.FS, name string, change func(data []byte)) {
	t.Helper()
	f, err := fs.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	data, err := readAll(f)
	if err != nil {
		t.Fatal(err)
	}
	change(data)
	if _, err := f.WriteAt(data, 0); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Release()); err != nil {
		t.Fatal(err)
	}
}

// TestMissingFileIsNoticedOrHarmless removes the identity file, or one of the log files except the last. Either Open
// must fail, or the node must still have all batches.
func TestMissingFileIsNoticedOrHarmless(t *testing.T) {
	world, fs := sim.New(1), vfs.NewMemory()
	m := open(t, world, fs, smallSnapshots)
	for i := range 200 {
		m.commit(t, fmt.Sprintf("entry-%d", i))
	}
	want := m.text()
	m.close(t)
	names, _ := fs.List("metadata")
	for _, name := range names {
		if name == "lock" || strings.HasPrefix(name, "snapshot") {
			continue
		}
		without := fs.Clone()
		_ = without.Remove("metadata/" + name)
		logs, _ := walSequences(fs, "metadata")
		if name == fmt.Sprintf("wal-%020d", logs[len(logs)-1]) {
			continue // a missing last file cannot be detected
		}
		again, err := tryOpen(world, without, smallSnapshots)
		if err != nil && !errors.Is(err, ErrDamaged) {
			t.Errorf("opened without %s: %v", name, err)
		}
		if err == nil && (!world.RunUntil(time.Second, func() bool { return again.epoch != 0 }) || again.text() != want) {
			t.Errorf("opened without %s, but batches are missing", name)
		}
	}
}

// TestPowerFailureLosesNothingAcknowledged cuts the power before each change to the disk. Every acknowledged batch must
// survive, in order, and the disk must hold nothing that was never appended.
func TestPowerFailureLosesNothingAcknowledged(t *testing.T) {
	type cut struct {
		fs    *vfs.Memory
		acked int
		when  vfs.Change
	}
	for seed := range seeds(1) {
		world, fs := sim.New(seed), vfs.NewMemory()
		random := rand.New(rand.NewPCG(seed, 9))
		var cuts []cut
		var m *member
		acked := 0
		fs.BeforeChange(func(c vfs.Change) {
			if m != nil {
				acked = len(m.machine.lines)
			}
			for range 2 {
				cuts = append(cuts, cut{fs.Crash(random), acked, c})
			}
		})
		m = open(t, world, fs, func(o *Options) { o.SnapshotBytes = 700 })
		var all []string
		for i := range 60 {
			batch := fmt.Sprintf("entry-%d-%s", i, strings.Repeat("x", random.IntN(40)))
			all = append(all, batch)
			if random.IntN(3) == 0 {
				m.append(t, batch)
			} else {
				m.commit(t, batch)
			}
		}
		world.Run(time.Second)
		for n, c := range cuts {
			again := sim.New(seed)
			r, err := tryOpen(again, c.fs, nil)
			if err != nil {
				t.Fatalf("seed %d, cut %d before %v: %v", seed, n, c.when, err)
			}
			if !again.RunUntil(time.Second, func() bool { return r.epoch != 0 }) {
				t.Fatalf("seed %d, cut %d before %v: no leader was elected", seed, n, c.when)
			}
			lines := r.machine.lines
			if len(lines) < c.acked || len(lines)-1 > len(all) || !slices.Equal(lines[1:], all[:len(lines)-1]) {
				t.Fatalf("seed %d, cut %d before %v: %d batches, %d were acknowledged", seed, n, c.when, len(lines), c.acked)
			}
		}
	}
}
