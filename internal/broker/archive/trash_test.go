package archive_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// restoreFromTrash restores the only entry in the place of the topic t.
func (c *cluster) restoreFromTrash() wire.TrashOutcome { return c.restoreEntry(false) }

func (c *cluster) restoreEntry(partial bool) (o wire.TrashOutcome) {
	entries := c.Controller().Node().Image().TrashEntries()
	equal(c.T, "entries", len(entries), 1)
	req := &kmsg.AlterReplicaLogDirsRequest{Version: 2}
	wire.SetTag(&req.UnknownTags, wire.TrashTag,
		wire.TrashCommand{Action: wire.RestoreTrash, ID: entries[0].ID, As: "t", Replace: true, Partial: partial})
	for again := 100; again > 0; again-- {
		o = wire.TrashOutcome{}
		if wire.Tag(&c.Request(c.Controller(), req).(*kmsg.AlterReplicaLogDirsResponse).UnknownTags, wire.TrashTag, &o); !o.Again {
			return o
		}
		c.World.Run(100 * time.Millisecond)
	}
	c.T.Fatalf("the restore does not end: %+v", o.Restore)
	return o
}

func TestTrashKeepsBothTiers(t *testing.T) {
	for name, test := range map[string]struct {
		destroy func(*cluster)
		records int
	}{
		"deleted":                  {(*cluster).deleteTopic, 35},
		"trimmed in the bucket":    {func(c *cluster) { c.deleteBefore(15) }, 15},
		"trimmed in the local log": {func(c *cluster) { c.deleteBefore(33) }, 33},
		"expired":                  {func(c *cluster) { equal(c.T, "the change", c.set("retention.ms=1"), kafka.None) }, 35},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTiered(t, 3)
			c.tier(35)
			test.destroy(c)
			for range 3 { // for the sweeps
				c.settle()
			}
			equal(t, "error", c.restoreFromTrash().Error, "")
			equal(t, "records", c.consume(0, 9000), c.values[0][:test.records])
		})
	}
}

func TestTrashKeepsManyObjectsApartFromTheEntry(t *testing.T) {
	c := newTiered(t, 1)
	for len(c.objects("tiered/")) < 130 {
		c.tier(5)
	}
	last := len(c.values[0]) - 10
	c.deleteBefore(int64(last - 10))
	c.deleteBefore(int64(last))
	c.restart(c.Hosts[0])
	c.settle()
	equal(t, "objects apart", c.Controller().Node().Image().TrashEntries()[0].ObjectsApart > 100, true)
	equal(t, "error", c.restoreFromTrash().Error, "")
	equal(t, "records", c.consume(0, 9000), c.values[0][:last])
}

func TestObjectsLeaveWithTheirEntry(t *testing.T) {
	c := newTiered(t, 1, "trash.retention.ms=10000")
	c.tier(35)
	c.deleteTopic()
	c.settle()
	equal(t, "objects while it is kept", len(c.objects("tiered/")) > 0, true)
	c.World.Run(15 * time.Second)
	equal(t, "objects", c.objects("tiered/"), nil)
}

func TestRestoreFromTheTrashFailsWithoutAnObject(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(35)
	c.tier(35)
	c.deleteTopic()
	equal(t, "deletion", c.store.Delete(c.objects("tiered/")[0]), nil)
	equal(t, "refused", strings.Contains(c.restoreFromTrash().Error, "the bucket lacks the object"), true)
	equal(t, "topic", c.Controller().Node().Image().Topic("t"), nil)
	equal(t, "the rest", c.restoreEntry(true).Error, "")
	equal(t, "records", c.consume(0, 9000), c.values[0][max(c.offset(0, -2), 1):])
}

func TestTieredRecordsThatExpireOnArrivalGoToTheTrash(t *testing.T) {
	c := newTiered(t, 1, "retention.ms=3600000", "trash.retention.ms=3600000")
	c.send(0, record.DefaultBatchOptions(), c.World.Now().Unix(), nil, []byte("a"))
	c.Await("the record is deleted", func() bool { return c.offset(0, -2) == 1 })
	equal(t, "the trash has it", c.Hosts[0].Node().Directory().TrashBytes() > 0, true)
}
