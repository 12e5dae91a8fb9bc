package trash_test

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

func (c cluster) writeInSeconds(partition int32, word string) {
	b := record.NewBuilder(record.DefaultBatchOptions())
	b.Add(c.World.Now().Unix(), nil, []byte(word))
	c.expect(c.Append(partition, b.Build()).ErrorCode, "0")
}

func TestRecordsThatExpireOnArrivalShareAnEntry(t *testing.T) {
	c := newCluster(t)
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
	c := newCluster(t, "trash.retention.ms=0")
	c.writeInSeconds(0, "a")
	c.World.Run(5 * time.Second)
	c.expect([]any{c.read("t", 0), c.list().Entries, c.trashBytes()}, "[[] [] 0]")
}
