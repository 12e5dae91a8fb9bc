package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestErasureDoesNotTakeFailedListingForEmpty(t *testing.T) {
	s := newFixture(t, 1, []kafka.NodeID{1}, nil)
	p := s.partition(0)
	if got := p.Eraser().Unreached(); got != nil {
		t.Fatalf("an intact log has copies out of reach: %q", got)
	}
	s.disk.Add(vfs.Rule{Op: "list", Err: syscall.EMFILE})
	if got := p.Eraser().Unreached(); len(got) != 1 || !strings.Contains(got[0], "not checked") {
		t.Errorf("got %q, want a note that damaged bytes were not checked for", got)
	}
	err := erasedPartition{p}.ForgetKeys(p.Log(), map[kafka.KeyHash]int64{{1}: 1})
	if !errors.Is(err, syscall.EMFILE) {
		t.Errorf("the removal of an old index returns %v, want the listing's error", err)
	}
}
