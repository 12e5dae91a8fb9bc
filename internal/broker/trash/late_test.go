package trash_test

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestBusyNodeIsWaitedFor(t *testing.T) {
	c := newCluster(t)
	c.delete("t", true)
	c.CreateTopic(c.Controller(), "t", 1)
	partition := slices.IndexFunc([]int32{0, 1, 2}, func(n int32) bool { return c.Leader("t", n) != c.Controller() })
	busy := c.Leader("t", int32(partition))
	c.write(int32(partition), "a")

	busy.Freeze()
	var list wire.TrashList
	req := &kmsg.DescribeLogDirsRequest{Version: 4}
	wire.SetTag(&req.UnknownTags, wire.ListTrashTag, wire.TrashQuery{Topics: []string{"t"}})
	wire.Tag(&c.ask(req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.ListTrashTag, &list)
	c.expect([]any{list.Again, list.Forecasts}, "[true []]")
	busy.Thaw()
	c.World.Run(5 * time.Second)
	c.expect(c.list("t").Forecasts[0].NotKept, "")

	c.delete("t", false)
	command := wire.TrashCommand{Action: wire.RestoreTrash, ID: c.newest().ID, Ticket: 1, Partial: true}
	busy.Freeze()
	o := c.send(command)
	c.expect([]any{o.Again, o.Restore}, "[true <nil>]")
	busy.Thaw()
	c.World.Run(5 * time.Second)
	c.expect(c.command(command).Restore.Notes, "[]")
	c.expect(c.read("t", int32(partition)), "[0:a]")
}
