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

func TestOutputNeedsATopicThatTheTopologyWrites(t *testing.T) {
	topic := func(name string) streams.Topic[string, string] {
		return streams.NewTopic(name, serde.String, serde.String)
	}
	b := streams.NewBuilder()
	streams.StreamFrom(b, topic("in")).Repartition(streams.WithName("moved")).To(topic("out"))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	config := streams.Config{Errors: streams.ErrorHandlers{DeadLetterTopic: "letters"}}
	d := streamstest.NewDriver(streamstest.PanicOnFailure, topology, streamstest.WithConfig(config))
	defer d.Close()
	for _, name := range []string{"out", "letters", "test-moved-repartition"} {
		streamstest.NewOutput(d, topic(name)).Want()
	}
	defer func() {
		if got := recover(); got != "streamstest: the topology does not write to topic uot" {
			t.Errorf("got %v", got)
		}
	}()
	streamstest.NewOutput(d, topic("uot"))
}
