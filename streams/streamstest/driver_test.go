package streamstest_test

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

func TestInputSendsNilAsNull(t *testing.T) {
	in, out := streams.NewTopic("in", serde.String, serde.Bytes), streams.NewTopic("out", serde.String, serde.Bytes)
	b := streams.NewBuilder()
	streams.StreamFrom(b, in).To(out)
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	d := streamstest.NewDriver(t, topology)
	streamstest.NewInput(d, in).Send("tombstone", nil, time.Now())
	streamstest.NewInput(d, in).Send("empty", []byte{}, time.Now())
	if got := streamstest.NewOutput(d, out).Read(); len(got) != 2 || !got[0].NullValue || got[1].NullValue {
		t.Errorf("got %+v, want a null value and then an empty one", got)
	}
}
