package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// oneEntry is a trash that can hold topic t, as entry "e".
type oneEntry struct {
	deleted  bool
	failure  error
	outcomes map[int64]bool
}

func (e *oneEntry) Version() int64 {
	if e.deleted {
		return 1
	}
	return 0
}

func (e *oneEntry) Awaiting(topic string, version, producer int64) []string {
	if _, known := e.outcomes[producer]; topic != "t" || version > 0 || known {
		return nil
	}
	return []string{"e"}
}

func (e *oneEntry) Note(o Outcome, done func(error)) {
	if e.failure == nil {
		e.outcomes[o.Producer] = o.Committed
	}
	done(e.failure)
}

func (e *oneEntry) IDOf(string) kafka.TopicID { return kafka.TopicID{byte(e.Version())} }

func TestTrashGetsTheOutcomesOfOpenTransactions(t *testing.T) {
	trash := &oneEntry{outcomes: map[int64]bool{}}
	c := newCluster(t, 1, func(config *Config) { config.Trash = trash })
	check := func() string {
		r := await(c, func(done func(wire.RestoredPositions)) { c.service.CheckTransactions("e", done) })
		return fmt.Sprint(len(r.Pending), r.Covered)
	}
	second, third := kafka.Producer{ID: 1001}, kafka.Producer{ID: 1002}
	for _, id := range []string{"a", "b", "c"} {
		c.initProducer(id, kafka.NoProducer)
	}
	c.add("a", first, 0)
	c.add("b", second, 1)
	trash.deleted, trash.failure = true, kafka.NotController
	expect(t, "a transaction in the namesake", c.add("c", third, 0), kafka.None)
	c.topics["t"] = 0
	c.end(5, "a", first, true)
	c.world.Run(time.Second)
	expect(t, "without a controller", c.describe("a"), "PrepareCommit 1000/1 [t-0]")
	expect(t, "check", check(), "2 map[]")

	trash.failure = nil
	c.end(5, "c", third, true)
	c.world.Run(time.Second)
	c.log.Depose()
	c.elect()
	c.end(5, "b", second, false)
	c.world.Run(time.Second)
	expect(t, "with a controller", c.describe("a"), "CompleteCommit 1000/1 []")
	expect(t, "outcomes", fmt.Sprint(trash.outcomes), "map[1000:true 1001:false]")
	expect(t, "check", check(), "0 map[__transaction_state:[0]]")
}

func TestMarkerInANamesakeDoesNotEndTheTransaction(t *testing.T) {
	namesake := kafka.TopicID{1}
	topic := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: "t", Partitions: make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, 1)}
	topic.UnknownTags.Set(MarkedTopicTag, namesake[:])
	response := &kmsg.WriteTxnMarkersResponse{Markers: []kmsg.WriteTxnMarkersResponseMarker{{Topics: []kmsg.WriteTxnMarkersResponseMarkerTopic{topic}}}}
	expect(t, "results before the coordinator knows", len(markerResults(response, &oneEntry{})), 0)
	expect(t, "results afterwards", len(markerResults(response, &oneEntry{deleted: true})), 1)
}
