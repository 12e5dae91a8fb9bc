package connector_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// A task that stops drains its repartition topics if it can. So the test leaves a row there itself, for the first order once more.
func TestReplacementReadsTheColumnsThatRowsOnTheirWayLack(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("orders", 2, "delete")
	s.createTopic("customers", 1, "compact")
	s.produce(kgo.Record{Topic: "customers", Key: []byte("1"), Value: []byte(`{"id":1,"name":"Ann","city":"Oslo"}`)})
	order := func(id int) kgo.Record {
		return kgo.Record{Topic: "orders", Partition: int32(id % 2), Value: fmt.Appendf(nil, `{"id":%d,"customer":1,"cents":%d}`, id, 100*id)}
	}
	s.produce(order(1))
	s.run("CREATE TABLE named AS SELECT o.id, c.name, c.city FROM orders o JOIN customers c ON c.id = o.customer")
	s.awaitEnd("named")
	s.run("PAUSE QUERY named")
	s.awaitState("named", "PAUSED")

	// It has layout 0, the two columns that are both 1, and the origin.
	one := value.NewBigint(1)
	packed := value.AppendAll(nil, []value.Value{value.NewBigint(0), one, one, value.NewBigint(0), one, value.NewBigint(0), {}, {}, {}})
	key := value.AppendKey(nil, one)
	repartition := s.storedConfig("named")[wire.QueryApplicationOption] + "-lookup-1-repartition"
	s.produce(kgo.Record{Topic: repartition, Partition: kafka.PartitionOf(key, 2), Key: key, Value: packed})
	s.run("CREATE TABLE named AS SELECT x.cents, x.id, y.name FROM orders x JOIN customers y ON y.id = x.customer; RESUME QUERY named")
	s.produce(order(2))
	want := []string{`{"id":1,"name":"Ann","city":"Oslo"}`, `{"cents":100,"id":1,"name":"Ann"}`, `{"cents":200,"id":2,"name":"Ann"}`}
	s.awaitValues("all orders", want, func() []string { return s.values("named", false) })
}
