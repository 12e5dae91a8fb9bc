package storage

import (
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// TestMoreLogsThanFileDescriptors uses more logs than the process's open file limit allows. It reruns this test binary
// with a low limit.
func TestMoreLogsThanFileDescriptors(t *testing.T) {
	const child = "GREGOR_TEST_FEW_FILES"
	if os.Getenv(child) == "" {
		again := exec.Command("sh", "-c", `ulimit -n 100 && exec "$0" -test.run '^TestMoreLogsThanFileDescriptors$'`, os.Args[0])
		again.Env = append(os.Environ(), child+"=1")
		if out, err := again.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	const logs, rounds = 150, 6
	d, err := OpenDirectory(loop.Real(), vfs.OS(false), t.TempDir(), DirectoryConfig{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	d.flusher.rounds = 1 // use the journal from the beginning
	all := make([]*Log, logs)
	for i := range all {
		if all[i], _, err = d.OpenLog(kafka.TopicPartition{Topic: "t", Partition: int32(i)}, kafka.TopicID{1}, DefaultOptions()); err != nil {
			t.Fatal(err)
		}
	}
	for round := range rounds {
		var synced sync.WaitGroup
		for _, l := range all {
			synced.Add(1)
			l.OnDurable(func(end int64) {
				if end == int64(round+1) {
					synced.Done()
				}
			})
			mustAppend(t, l, 1, batch(1, kv{"k", "v"}))
		}
		synced.Wait()
	}
	for i, l := range all {
		found, err := l.Read(0, 1000, rounds, true)
		if err != nil || l.End() != rounds {
			t.Fatalf("log %d ends at %d: %v", i, l.End(), err)
		}
		found.File.Release()
	}
	if err := d.Failed(); err != nil {
		t.Fatal(err)
	}
}
