package connector_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestRecordsWithoutKeysKeepTheirPartitions(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.createTopic("clicks", 3, "delete")
	var want []string
	for i := range 30 {
		r := kgo.Record{Topic: "clicks", Partition: int32(i % 3), Value: fmt.Appendf(nil, `{"id":%d}`, i)}
		s.produce(r)
		want = append(want, fmt.Sprintf("%d %s", r.Partition, r.Value))
	}
	slices.Sort(want)
	s.run("CREATE TABLE copied AS SELECT * FROM clicks")
	s.awaitValues("copied", want, func() (got []string) {
		for _, r := range s.records("copied") {
			got = append(got, fmt.Sprintf("%d %s", r.Partition, r.Value))
		}
		slices.Sort(got)
		return got
	})
}
