package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestRetriesAreStoredOnceOrTheUserIsTold(t *testing.T) {
	c := nodetest.NewCluster(t, 1)
	c.Memory = &memory.Budget{Producers: memory.NewPool(40_000)} // for 200 producers
	h := c.Create()
	c.CreateTopic(h, "t", 1)
	// send returns the offset that the batch of the first producer has got.
	send := func(partition int32, first, count int64) (offset int64) {
		for id := first; id < first+count; id++ {
			options := record.DefaultBatchOptions()
			options.Producer, options.Sequence = kafka.Producer{ID: id}, 0
			builder := record.NewBuilder(options)
			builder.Add(c.World.Now().UnixMilli(), nil, []byte("v"))
			if result := c.Append(partition, builder.Build()); id == first {
				offset = result.BaseOffset
			}
		}
		return offset
	}
	problems := func() []wire.HostProblem {
		request, health := &kmsg.DescribeLogDirsRequest{Version: 4}, wire.Health{}
		wire.SetTag(&request.UnknownTags, wire.HealthTag, true)
		wire.Tag(&c.Request(h, request).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health)
		return health.Problems
	}

	send(0, 0, 130)
	c.World.Run(storage.RetryWindow + time.Second)
	first := send(1, 1000, 130)
	if retry := send(1, 1000, 1); retry != first || len(problems()) > 0 {
		t.Fatalf("beside idle producers, a retry got offset %d instead of %d; problems: %v", retry, first, problems())
	}
	if forgotten := h.Node().Directories().ForgottenProducers(); forgotten.Idle != 130 {
		t.Fatalf("forgot %+v", forgotten)
	}
	send(2, 2000, 300)
	if retry := send(1, 1000, 1); retry != first {
		t.Errorf("beside a flood, a retry got offset %d instead of %d", retry, first)
	}
	if all := problems(); len(all) != 1 || !strings.Contains(all[0].Cause, "memory.budget.bytes") || !strings.Contains(all[0].Cause, `"client"`) {
		t.Errorf("the problems are %v", all)
	}
}
