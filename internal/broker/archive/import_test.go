package archive_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *cluster) importBatches(in wire.Import) error {
	in.Topic, in.TopicID = "t", c.Controller().Node().Image().Topic("t").ID.String()
	req, outcome := &kmsg.AlterReplicaLogDirsRequest{Version: 2}, wire.Outcome{}
	wire.SetTag(&req.UnknownTags, wire.ImportTag, in)
	req.UnknownTags.Set(wire.ImportDataTag, in.Batches)
	for range 2 { // as if an answer were lost
		wire.Tag(&c.Request(c.Leader("t", in.Partition), req).(*kmsg.AlterReplicaLogDirsResponse).UnknownTags, wire.ImportTag, &outcome)
	}
	if outcome.Error != "" {
		return errors.New(outcome.Error)
	}
	return nil
}

func TestImportKeepsDistantOffsets(t *testing.T) {
	c := newCluster(t, bucket.NewMemory(), nil, 3)
	c.create("restore.in.progress=true", "index.interval.bytes=0")
	c.settle()
	var in wire.Import
	var want []string
	for _, offset := range []int64{5e9, 5e9 + 1, 5e9 + 9, 1e12, 1e12 + 1} {
		options := record.DefaultBatchOptions()
		options.BaseOffset = offset
		b := record.NewBuilder(options)
		b.Add(c.World.Now().UnixMilli(), nil, fmt.Append(nil, offset))
		in.Batches, want = append(in.Batches, b.Build()...), append(want, fmt.Sprint(offset))
	}
	equal(t, "a hole is refused", c.importBatches(wire.Import{From: 1}) != nil, true)
	equal(t, "Import", c.importBatches(in), nil)
	for _, h := range c.Hosts {
		h.Kill()
		h.Disk = h.Disk.Crash(c.Rand)
		h.Start()
	}
	c.settle()
	for _, h := range c.Hosts {
		c.restart(h)
		equal(t, "records", c.consume(0, 1), want)
		equal(t, "faults", len(h.Node().Replicas.Faults()), 0)
	}
	c.deleteBefore(5e9)
	equal(t, "opening", c.set("restore.in.progress=false"), kafka.None)
	equal(t, "closing again", c.set("restore.in.progress=true"), kafka.InvalidConfig)
	equal(t, "next offset", c.send(0, record.DefaultBatchOptions(), 1, nil, nil), 1e12+2)
	equal(t, "an open topic refuses", c.importBatches(in) != nil, true)
}
