package wordcount

import (
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/streamstest"
)

var lines = streams.NewTopic("lines", serde.String, serde.String)
var counts = streams.NewTopic("counts", serde.String, serde.Int64)

func WordCount() (*streams.Topology, error) {
	b := streams.NewBuilder()
	words := streams.FlatMapValues(streams.From(b, lines), func(line string, emit func(string)) {
		for w := range strings.FieldsSeq(strings.ToLower(line)) {
			emit(w)
		}
	})
	byWord := streams.GroupBy(words, func(_, word string) string { return word })
	byWord.Count(streams.KV("words", serde.String, serde.Int64)).ToStream().To(counts)
	return b.Build()
}

func TestWordCount(t *testing.T) {
	topology, _ := WordCount()
	d := streamstest.New(t, topology, streams.TaskConfig{})
	streamstest.In(d, lines).Send("", "To be or not to be", time.Now())
	streamstest.Out(d, counts).Want("to=1", "be=1", "or=1", "not=1", "to=2", "be=2")
}
