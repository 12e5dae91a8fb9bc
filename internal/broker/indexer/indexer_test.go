package indexer

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// soleReplica is the leader of a topic's only partition. It has no followers, and one record in each batch.
type soleReplica struct {
	*storage.Log
	batches []record.Batch
}

func (p *soleReplica) String() string       { return "t-0" }
func (p *soleReplica) Reattach()            {}
func (p *soleReplica) Leads() bool          { return true }
func (p *soleReplica) TierEnd() int64       { return 0 }
func (p *soleReplica) HighWatermark() int64 { return p.Durable() }
func (p *soleReplica) Place() (int32, int)  { return 0, 1 }
func (p *soleReplica) NoteOpaque(int64)     {}

func (p *soleReplica) ReadStored(from int64, _ int, limit int64) ([]record.Batch, error) {
	return p.batches[from:limit], nil
}

func (p *soleReplica) append(key string) error {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(1, []byte(key), []byte("value"))
	batch := b.Build()
	p.batches = append(p.batches, batch)
	defer p.Directory().Flush(p.Log)
	return p.AppendAsLeader(0, 1, []*storage.Append{{Batch: batch}})
}

func TestFailedMergeIsReportedUntilOneSucceeds(t *testing.T) {
	world, disk := sim.New(1), vfs.NewFaulty(vfs.NewMemory())
	directory, err := storage.OpenDirectory(world, disk, "/logs", storage.DirectoryConfig{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	log, _, err := directory.OpenLog(kafka.TopicPartition{Topic: "t"}, kafka.TopicID{1}, storage.DefaultOptions())
	if err != nil {
		t.Fatal(err)
	}
	ix := New(Options{Runtime: world, Logger: slog.New(slog.DiscardHandler), Budget: 200, // each entry gets a file
		Registered: func() bool { return true }, Stopped: func() bool { return false }})
	p := &soleReplica{Log: log}
	ix.NewReplica(p).Attach(log, true)

	disk.Add(vfs.Rule{Op: "create", Name: "keys-merge.tmp", Err: syscall.EACCES})
	for i := range 8 {
		if err := p.append(fmt.Sprint(i)); err != nil {
			t.Fatal(err)
		}
		world.Run(time.Second)
	}
	ix.pass() // as during the pause after the merge
	stats, problems := ix.Status()
	if stats.Lag != 0 || len(problems) != 1 || !strings.Contains(problems[0], "permission denied") {
		t.Fatalf("got %+v and %q, want a current index and the merge's error", stats, problems)
	}

	disk.Clear()
	world.Run(mergeBackoff + time.Second)
	if _, problems := ix.Status(); problems != nil {
		t.Errorf("after a merge: %q", problems)
	}
}

// sleepCounter adds up the time for which the loops of a world would be asleep.
type sleepCounter struct {
	*sim.World
	slept time.Duration
}

func (c *sleepCounter) Sleep(d time.Duration) { c.slept += d }

func TestFailedMergeDelaysOnlyItsOwnIndex(t *testing.T) {
	world, disk := &sleepCounter{World: sim.New(1)}, vfs.NewFaulty(vfs.NewMemory())
	directory, err := storage.OpenDirectory(world, disk, "/logs", storage.DirectoryConfig{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	ix := New(Options{Runtime: world, Logger: slog.New(slog.DiscardHandler), Budget: 200,
		Registered: func() bool { return true }, Stopped: func() bool { return false }})
	var partitions []*soleReplica
	for i, topic := range []string{"failing", "working"} {
		log, _, err := directory.OpenLog(kafka.TopicPartition{Topic: topic}, kafka.TopicID{byte(i + 1)}, storage.DefaultOptions())
		if err != nil {
			t.Fatal(err)
		}
		partitions = append(partitions, &soleReplica{Log: log})
		ix.NewReplica(partitions[i]).Attach(log, true)
	}
	files := func(dir string) int {
		names, _ := disk.List(dir)
		return len(slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, "keys") }))
	}

	disk.Add(vfs.Rule{Op: "create", Name: "/logs/failing-0/keys-merge.tmp", Err: syscall.EACCES, Times: 1})
	for i := range 8 {
		for _, p := range partitions {
			if err := p.append(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		world.Run(time.Second)
	}
	if world.slept > 0 {
		t.Errorf("all merges have waited for %v", world.slept)
	}
	unmerged := files("/logs/failing-0")
	if merged := files("/logs/working-0"); merged >= unmerged {
		t.Errorf("the working index has %d files, and the one that pauses %d", merged, unmerged)
	}
	world.Run(mergeBackoff)
	if now := files("/logs/failing-0"); now >= unmerged {
		t.Errorf("after its pause, the index has %d of %d files", now, unmerged)
	}
}
