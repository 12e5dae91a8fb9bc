package keyed

import (
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func TestHoleCountsUnlessConditionsBridgeIt(t *testing.T) {
	for _, c := range []struct {
		records            string // OFFSET or OFFSET?EXPECTED
		wholeFrom, lossEnd int64
		lacks              bool
	}{
		{"0?none 2?1", 2, 0, true},
		{"0?none 2?0 3?0", 2, 0, false},
		{"0?none 2?1", 0, 0, false}, // conditions from before the index were never checked
		{"0?none 5", 2, 0, false},   // compaction would have removed the first record too
		{"0?none", 2, 0, false},
		{"0?none 5", 2, 2, true},
		{"0?none", 2, 2, true},
		{"0?none 5?0 7", 2, 2, false},
		{"3?none 5", 2, 2, false},
	} {
		page := Page{Next: -1, WholeFrom: c.wholeFrom, LossEnd: c.lossEnd}
		for word := range strings.FieldsSeq(c.records) {
			offset, expected, conditional := strings.Cut(word, "?")
			r := &kgo.Record{Value: []byte("value")}
			if r.Offset, _ = strconv.ParseInt(offset, 10, 64); conditional {
				r.Headers = []kgo.RecordHeader{{Key: kafka.ExpectedOffset, Value: []byte(expected)}}
			}
			page.Records = append(page.Records, r)
		}
		if got := page.MayLack(-1); got != c.lacks {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
