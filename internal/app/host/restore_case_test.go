package host

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestRestoreRefusesCaseCollisionBeforeItWrites(t *testing.T) {
	delta := metadata.Empty().Delta()
	delta.Replay(0, &metadata.TopicRecord{Name: "pay", ID: kafka.TopicID{1}})
	delta.Replay(1, &metadata.TopicRecord{Name: "Pay", ID: kafka.TopicID{2}})
	disk := vfs.NewMemory()
	disk.IgnoreCase(true)
	_, err := Restore{Dir: "/data"}.runOn(disk, &backup.Snapshot{Image: delta.Image()})
	if err == nil || !strings.HasSuffix(err.Error(), "need a case-sensitive volume") {
		t.Errorf("got %v", err)
	}
	if names, _ := disk.List("/data"); len(names) > 0 {
		t.Errorf("the restore has left %v", names)
	}
}
