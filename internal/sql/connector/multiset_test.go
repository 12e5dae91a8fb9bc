package connector_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// startMultiset sums the change events of a topic with two partitions and no keys.
func startMultiset(t *testing.T, wait time.Duration) (_ *site, write func(partition int32, op, before, after string)) {
	s := newSiteKeepingDeletions(t, wait)
	s.createTopic("events", 2, "delete")
	write = func(partition int32, op, before, after string) {
		event := `{"op":"` + op + `","before":` + before + `,"after":` + after + `,"source":{}}`
		s.produce(kgo.Record{Topic: "events", Partition: partition, Value: []byte(event)})
		s.awaitEnd("q")
	}
	s.produce(kgo.Record{Topic: "events", Partition: 1, Value: []byte(`{"op":"c","before":null,"after":{"id":1,"n":1},"source":{}}`)})
	s.run(`CREATE TABLE f (id INT, n INT) WITH ('connector' = 'kafka', 'topic' = 'events', 'format' = 'debezium-json');
		CREATE TABLE q AS SELECT SUM(n) AS n FROM f`)
	return s, write
}

func TestEventWaitsForItsRowFromAnotherPartition(t *testing.T) {
	t.Parallel()
	s, write := startMultiset(t, time.Hour)
	write(0, "u", `{"id":2,"n":2}`, `{"id":2,"n":4}`)
	write(1, "c", `null`, `{"id":2,"n":2}`)
	s.awaitValues("the sum differs", []string{`{"n":5}`}, func() []string { return s.values("q", true) })
}

func TestEventThatMatchesNoRowOfAnyPartitionStopsTheQuery(t *testing.T) {
	t.Parallel()
	s, _ := startMultiset(t, 100*time.Millisecond)
	s.produce(kgo.Record{Topic: "events", Value: []byte(`{"op":"d","before":{"id":1,"n":0},"after":null,"source":{}}`)})
	s.awaitState("q", "FAILED")
}
