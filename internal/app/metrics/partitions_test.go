package metrics

import (
	"fmt"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func BenchmarkSeriesOf10000Partitions(b *testing.B) {
	rows := make([]row, 10000)
	for i := range rows {
		rows[i].TopicPartition = kafka.TopicPartition{Topic: fmt.Sprint("topic-", i%100), Partition: int32(i / 100)}
	}
	b.ReportAllocs()
	for b.Loop() {
		tabulate(replicaColumns, sorted(rows), false)
	}
}
