package cli

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// limitedDisk is an in-memory file system that can simulate a full disk.
type limitedDisk struct {
	*vfs.Faulty
	full atomic.Bool
}

func (d *limitedDisk) Usage(string) (total, free int64, err error) {
	if d.full.Load() {
		return 100 << 30, 0, nil
	}
	return 100 << 30, 50 << 30, nil
}

func (d *limitedDisk) fill() {
	d.Add(vfs.Rule{Op: "write", Name: "*.log", Err: vfs.ErrNoSpace})
	d.full.Store(true)
}

func TestFullDiskIsReported(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	disk := &limitedDisk{Faulty: vfs.NewFaulty(vfs.NewMemory())}
	node, err := host.Start(t.Context(), host.Config{Static: config.Static{"listeners": "PLAINTEXT://127.0.0.1:0"}, FS: disk, Dir: "/data"})
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		disk.Clear()
		if err := node.Close(); err != nil {
			t.Error(err)
		}
	}()
	sh.set("GREGOR_BOOTSTRAP", node.Addresses()[0].String())
	sh.must("", "topic", "create", "t")
	if out := sh.must("", "status"); !strings.Contains(out, "54 GB free (50%)") {
		t.Error(out)
	}
	disk.fill()
	for command, status := range map[string]int{"produce t x --timeout 1s": 1, "status": 1, "health": 1, "cluster describe": 0} { // any order
		r := sh.run("", strings.Fields(command)...)
		if r.status != status || !strings.Contains(r.stdout+r.stderr, "full") {
			t.Errorf("%s: status %d\n%s%s", command, r.status, r.stdout, r.stderr)
		}
	}
	disk.Clear()
	disk.full.Store(false)
	sh.must("", "produce", "t", "y")
	sh.must("", "health")
}
