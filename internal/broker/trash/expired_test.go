package trash_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// setWeek makes retention go by timestamps.
const setWeek = "retention.ms=604800000"

func (c cluster) writeInSeconds(partition int32, word string) {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(c.World.Now().Unix(), nil, []byte(word))
	c.expect(c.Append(partition, b.Build()).ErrorCode, "0")
}

func TestRecordsThatExpireOnArrivalShareAnEntry(t *testing.T) {
	c := newCluster(t, setWeek)
	c.writeInSeconds(0, "a")
	c.World.Run(90 * time.Second)
	c.write(2, "trimmed")
	c.trim("t", 2, -1)
	c.writeInSeconds(0, "b")
	c.writeInSeconds(1, "c")
	c.write(1, "fresh")
	c.World.Run(5 * time.Second)
	c.expect([]any{c.read("t", 0), c.read("t", 1), len(c.list().Entries)}, "[[] [1:fresh] 2]")

	e := c.list().Entries[1]
	c.expect([]any{e.Cause, e.Records, e.Holders}, "[expired 3 [[0 1 2]]]")
	restored := c.restore(e.ID).Topic
	c.World.Run(5 * time.Second)
	c.expect([]any{c.read(restored, 0), c.read(restored, 1)}, "[[0:a 1:b] [0:c]]")
}

func TestRecordsExpireOnArrivalWithoutTheTrash(t *testing.T) {
	c := newCluster(t, setWeek, "trash.retention.ms=0")
	c.writeInSeconds(0, "a")
	c.World.Run(5 * time.Second)
	c.expect([]any{c.read("t", 0), c.list().Entries, c.trashBytes()}, "[[] [] 0]")

	c.World.Run(10 * time.Second)
	c.expect(len(c.losses()), "1")
	c.write(0, "fresh")
	c.World.Run(2 * time.Minute)
	c.expect(len(c.losses()), "1")
	c.expectIn(c.losses()[0].NotKept, "it is off")
}

// losses returns what all nodes report.
func (c cluster) losses() (all []wire.Loss) {
	for _, h := range c.Hosts {
		req := &kmsg.DescribeLogDirsRequest{Version: 4}
		wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
		var health wire.Health
		wire.Tag(&c.Request(h, req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health)
		all = append(all, health.Losses...)
	}
	return all
}

func TestWarningAboutExpiredRecordsLastsUntilTheirEntryIsDealtWith(t *testing.T) {
	for _, action := range []wire.TrashAction{wire.RestoreTrash, wire.EmptyTrash} {
		c := newCluster(t, setWeek)
		c.writeInSeconds(0, "a")
		c.World.Run(5 * time.Second)
		c.write(0, "fresh")
		c.World.Run(2 * time.Minute)
		c.expect(len(c.losses()), "3")
		for _, h := range c.Hosts {
			h.Kill()
			h.Start()
			c.Await("the node is serving again", h.Serves)
			c.World.Run(15 * time.Second)
		}
		c.expect(len(c.losses()), "3")
		l := c.losses()[0]
		c.expect([]any{l.Reason, l.Count}, "[timestamps_in_seconds 1]")
		c.expect(c.command(wire.TrashCommand{Action: action, ID: l.Entry}).Error, "")
		c.World.Run(5 * time.Second)
		c.expect(c.losses(), "[]")
	}
}

func TestStragglerInTheTrashRaisesNoWarning(t *testing.T) {
	c := newCluster(t, setWeek)
	c.writeInSeconds(0, "a")
	c.write(0, "fresh")
	c.World.Run(15 * time.Second)
	c.expect([]any{c.newest().Cause, c.losses()}, "[expired []]")
}
