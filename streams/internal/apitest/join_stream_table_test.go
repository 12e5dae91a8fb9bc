package streams_test

import (
	"slices"
	"strings"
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

func TestJoinsOfARekeyedStreamShareItsRepartitionTopic(t *testing.T) {
	for _, opts := range [][]streams.Option{nil, {streams.WithName("rekeyed")}} {
		d := run(t, streams.Config{}, func(b *streams.Builder) {
			s := streams.SelectKey(stream(b, "in"), value, opts...).WithSerdes(plain, plain)
			row := func(_, _, row string) string { return row }
			for _, name := range []string{"colours", "sizes"} {
				streams.JoinStreamTable(s, table(b, name), row).To(topicOf("out"))
			}
			streams.JoinStreams(s, s, streams.JoinWindow{Before: ms(1), After: ms(1)}.WithGrace(0), first).To(topicOf("out"))
		})
		streamstest.NewInput(d, topicOf("colours")).Send("shirt", "red", time.UnixMilli(1))
		streamstest.NewInput(d, topicOf("sizes")).Send("shirt", "large", time.UnixMilli(1))
		streamstest.NewInput(d, topicOf("in")).Send("order", "shirt", time.UnixMilli(2))
		var got []string
		for _, r := range streamstest.NewOutput(d, topicOf("out")).Read() {
			got = append(got, r.Value)
		}
		if want := []string{"red", "large", "shirt"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestOperatorsCannotNameTheSameInternalTopic(t *testing.T) {
	b := streams.NewBuilder()
	stream(b, "in").Repartition(streams.WithName("same"))
	streams.GroupTableBy(table(b, "rows"), bothValues, streams.WithName("same")).Count(counts("counts"))
	if _, err := b.Build(); err == nil || !strings.Contains(err.Error(), "duplicate internal topic same-repartition") {
		t.Errorf("got %v", err)
	}
}
