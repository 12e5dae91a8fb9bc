package connector_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestLookupFindsTheRowThatIsCurrent(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("orders", 2, "delete")
	s.createTopic("customers", 1, "compact")
	order := func(id int) kgo.Record {
		return kgo.Record{Topic: "orders", Partition: int32(id % 2), Timestamp: worldStart, Value: fmt.Appendf(nil, `{"id":%d,"customer":7}`, id)}
	}
	customer := func(partition int32, value string) kgo.Record {
		r := kgo.Record{Topic: "customers", Partition: partition, Key: []byte("7")}
		if value != "" {
			r.Value = fmt.Appendf(nil, `{"id":7,"name":%s}`, value)
		}
		return r
	}
	s.produce(order(0), customer(0, `"ann"`))
	s.run("CREATE TABLE named AS SELECT o.id, c.name FROM orders o LEFT JOIN customers c ON c.id = o.customer")
	want := []string{`{"id":0,"name":"ann"}`}
	check := func() { s.awaitValues("named", want, func() []string { return s.values("named", false) }) }
	check()
	for i, change := range []struct {
		partition   int32
		value, name string
	}{{0, `"anna"`, `"anna"`}, {0, "", "null"}, {0, `"ann"`, `"ann"`}, {1, `"moved"`, `"moved"`}} {
		if change.partition > 0 {
			_, err := kadm.NewClient(s.cluster.Client).UpdatePartitions(t.Context(), 2, "customers")
			s.must(err)
			s.cluster.Client.PurgeTopicsFromProducing("customers")
			s.run("PAUSE QUERY named; RESUME QUERY named")
			time.Sleep(2 * time.Millisecond) // across partitions, the later timestamp wins
		}
		s.produce(customer(change.partition, change.value))
		s.awaitEnd("named")
		s.produce(order(i + 1))
		want = append(want, fmt.Sprintf(`{"id":%d,"name":%s}`, i+1, change.name))
		check()
	}
}
