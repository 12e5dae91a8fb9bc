package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

// TestGroupCommandsShowConsumerProtocol describes a group whose members use the consumer protocol (KIP-848).
func TestGroupCommandsShowConsumerProtocol(t *testing.T) {
	t.Parallel()
	sh := newShell(t)
	b := sh.start(gregortest.With("group.consumer.heartbeat.interval.ms", "50"))
	sh.must("", "topic", "create", "orders", "--partitions", "3")
	sh.must("one\ntwo\n", "produce", "orders")
	consumer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.ClientID("billing-app"), kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.ServerSideBalancer())
	if err != nil {
		t.Fatal(err)
	}
	defer consumer.Close()
	for consumer.PollFetches(t.Context()).NumRecords() == 0 {
		time.Sleep(time.Millisecond)
	}
	if err := consumer.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(err)
	}
	if one := sh.must("", "group", "describe", "billing"); !strings.Contains(one, "assignor     uniform") || strings.Count(one, "billing-app") != 3 {
		t.Errorf("describe: %s", one)
	}
	if list := sh.must("", "group", "list", "--lag"); !strings.Contains(list, "billing  Stable  consumer") {
		t.Errorf("list: %s", list)
	}
}
