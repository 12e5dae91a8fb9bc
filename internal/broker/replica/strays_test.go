package replica

import (
	"slices"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestReassignedLogIsDeletedOnlyIfItsEpochsWereRead(t *testing.T) {
	for _, readable := range []bool{true, false} {
		s := newFixture(t, 1, []kafka.NodeID{2}, nil)
		if err := s.disk.MkdirAll("/logs/t-0"); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{
			"partition.metadata":      "version: 0\ntopic_id: " + topicT.String(),
			"leader-epoch-checkpoint": "0\n1\n0 0\n",
		} {
			if err := vfs.WriteFile(s.disk, "/logs/t-0/"+name, []byte(text)); err != nil {
				t.Fatal(err)
			}
		}
		if !readable {
			s.disk.Add(vfs.Rule{Op: "open", Name: "leader-epoch-checkpoint", Times: 1, Err: syscall.EMFILE})
		}
		if err := s.manager.RemoveStrays(s.image); err != nil {
			t.Fatal(err)
		}
		names, err := s.disk.List("/logs")
		if err != nil || slices.Contains(names, "t-0/") {
			t.Fatalf("the directory has %q (%v)", names, err)
		}
		if kept := len(s.manager.Strays()) > 0; kept == readable {
			t.Errorf("epochs readable: %v, log kept: %v", readable, kept)
		}
	}
}
