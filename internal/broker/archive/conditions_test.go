package archive_test

import (
	"fmt"
	"runtime"
	"testing"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

func TestConditionsReadATieredBatchOnceAndIgnoreTheFetchQuota(t *testing.T) {
	const perBatch = 1000
	c := newCluster(t, bucket.NewMemory(), nil, 0)
	c.Config["remote.log.manager.fetch.max.bytes.per.second"] = "1000"
	c.CreateTopic(c.Create(), "t", 1, "remote.storage.enable=true", "local.retention.ms=1", "key.index.enable=true", "segment.ms=3000")
	p, update, number := nodetest.TransactionalProducer{Cluster: c.Cluster}, record.NewBuilder(record.DefaultBatchOptions()), 0
	for i, commits := range []bool{true, false, true, true} {
		p.Init() // aborts what is open
		b := record.NewBuilder(p.Options())
		for ; b.Len() < perBatch; number++ {
			if key, version := fmt.Append(nil, number), kafka.NoVersion; kafka.PartitionOf(key, 3) == 0 {
				if commits {
					version = fmt.Sprint(i*(perBatch+1) + b.Len())
				}
				b.Add(c.World.Now().UnixMilli(), key, make([]byte, 100))
				update.Add(c.World.Now().UnixMilli(), key, nil, record.Header{Key: kafka.ExpectedOffset, Value: []byte(version)})
			}
		}
		if p.Send(0, b.Build()); commits {
			p.Commit()
		}
	}
	c.Await("all records are only in the bucket", func() bool {
		return c.Hosts[0].Node().Replicas.TopicNamed("t").Partition(0).Log().LogStart() >= 4*perBatch
	})
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	equal(t, "the offset", c.Append(0, update.Build()).BaseOffset, 4*(perBatch+1))
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / (4 * perBatch); each > 25<<10 {
		t.Errorf("%d bytes for each key", each)
	}
}
