package copycheck

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

// A new copy has read up to offset 5 of 10, and its task starts again.
func TestInterruptedFirstCopyNeedsTheTombstonesOfItsRows(t *testing.T) {
	for pause, want := range map[time.Duration]bool{time.Minute: false, 2 * time.Hour: true} {
		var w Watch
		now := time.Now()
		w.Add("t", 0, 5, 10, Mark{WholeAt: now.Add(-pause).UnixMilli(), WholeTo: 10})
		watched, p := w.find("t", 0)
		watched.isCompacted, watched.retention = true, time.Hour.Milliseconds()
		watched.survey(p, new(int64(10)), now.UnixMilli())
		if got := w.Check(kgo.FetchTopicPartition{Topic: "t", Records: []*kgo.Record{{Offset: 7}}}); got != want {
			t.Errorf("after %v: got %v", pause, got)
		}
	}
}

func TestTableOfUnwrappedRowIsInItsTopic(t *testing.T) {
	headers := []connect.Header{{Name: prefixHeader, Value: "shop"}}
	for topic, want := range map[string]string{"shop.public.orders": "public.orders", "outbox.event.order": "", "shop.transaction": ""} {
		if got := TableOf(&connect.Record{Origin: topic, Headers: headers, Value: map[string]any{"id": 1}}); got != want {
			t.Errorf("%s: got %q, want %q", topic, got, want)
		}
	}
}
