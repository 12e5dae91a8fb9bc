package streams_test

import (
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/layout"
	"github.com/gregorhq/gregor/streams/streamstest"
)

// As in Java, the second buffer stores the offset of the record itself, not of the one that released it from the first.
func TestRecordKeepsItsOffsetThroughBuffers(t *testing.T) {
	d := run(t, streams.Config{}, func(b *streams.Builder) {
		s := stream(b, "in")
		for _, name := range []string{"first", "second"} {
			rows := streams.TableFrom(b, topicOf(name), kv(name).WithHistory(time.Hour))
			keep := func(_, v string, _ *string) string { return v }
			s = streams.LeftJoinStreamTable(s, rows, keep, streams.WithName(name), streams.WithJoinGrace(ms(10)))
		}
	})
	for _, at := range []int64{1, 2, 50} {
		streamstest.NewInput(d, topicOf("in")).Send("k", "v", time.UnixMilli(at))
	}
	var offsets []int64
	for _, m := range raw(d).Logged() {
		if m.Topic == "test-second-Buffer-changelog" {
			buffered, _, err := layout.ParseBuffered(m.Value)
			if err != nil {
				t.Fatal(err)
			}
			offsets = append(offsets, buffered.Offset)
		}
	}
	if !slices.Equal(offsets, []int64{0, 1}) {
		t.Errorf("got the offsets %v", offsets)
	}
}
