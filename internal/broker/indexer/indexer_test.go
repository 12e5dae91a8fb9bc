package indexer

import (
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/test/sim"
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
	world.Run(time.Second)
	if _, problems := ix.Status(); problems != nil {
		t.Errorf("after a merge: %q", problems)
	}
}
