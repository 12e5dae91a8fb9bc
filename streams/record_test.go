package streams

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/streams/serde"
)

// numberProcessor is a processor made of a function.
type numberProcessor struct {
	start   func(*ProcessorContext[int64, int64]) func(Record[int64, int64]) error
	process func(Record[int64, int64]) error
}

func (p *numberProcessor) Init(c *ProcessorContext[int64, int64]) error {
	p.process = p.start(c)
	return nil
}

func (p *numberProcessor) Process(r Record[int64, int64]) error { return p.process(r) }

type numberStream = *Stream[int64, int64]

func processNumbers(s numberStream, start func(*ProcessorContext[int64, int64]) func(Record[int64, int64]) error, opts ...Option) numberStream {
	return Process(s, func() Processor[int64, int64, int64, int64] { return &numberProcessor{start: start} }, opts...)
}

// feederOf returns a function that has a task process one record.
func feederOf(t *testing.T, build func(numberStream)) func() {
	b := NewBuilder()
	build(StreamFrom(b, NewTopic("in", serde.Int64, serde.Int64)))
	topology, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	task, err := topology.newTask(taskConfig{ApplicationID: "app", cache: &cacheBudget{}}, discard{})
	if err != nil {
		t.Fatal(err)
	}
	m := engine.Message{Topic: "in", Key: encoded(serde.Int64, 1000), Value: encoded(serde.Int64, 1000)}
	return func() {
		if err := task.Process(m); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAllocationsOfARecord(t *testing.T) {
	out, rows := NewTopic("out", serde.Int64, serde.Int64), NewKVStore("rows", serde.Int64, serde.Int64)
	type context = *ProcessorContext[int64, int64]
	type process = func(Record[int64, int64]) error
	for name, c := range map[string]struct {
		want  float64
		build func(numberStream)
	}{
		"sink":        {0, func(s numberStream) { s.To(out) }},
		"repartition": {0, func(s numberStream) { s.Repartition().To(out) }},
		"map":         {0, func(s numberStream) { MapValues(s, func(v int64) int64 { return v + 1 }).To(out) }},
		"forward":     {0, func(s numberStream) { processNumbers(s, func(c context) process { return c.Forward }).To(out) }},
		"forward to": {0, func(s numberStream) {
			processNumbers(s, func(c context) process {
				return func(r Record[int64, int64]) error { return c.ForwardTo("sink", r) }
			}).To(out, WithName("sink"))
		}},
		"store": {1, func(s numberStream) { // the row
			processNumbers(s, func(c context) process {
				state := rows.Open(c)
				return func(r Record[int64, int64]) error {
					sum, _ := state.Get(r.Key)
					state.Put(r.Key, sum+r.Value)
					return nil
				}
			}, WithStores(rows))
		}},
	} {
		if got := testing.AllocsPerRun(1000, feederOf(t, c.build)); got > c.want {
			t.Errorf("%s: %v allocations, want %v", name, got, c.want)
		}
	}
}

func TestForwardDuringAForwardLeavesTheRecordAlone(t *testing.T) {
	var seen []int64
	feed := feederOf(t, func(s numberStream) {
		var first *ProcessorContext[int64, int64]
		forwarded := processNumbers(s, func(c *ProcessorContext[int64, int64]) func(Record[int64, int64]) error {
			first = c
			return c.Forward
		})
		forwarded.ForEach(func(_, v int64) {
			if v == 1000 {
				must(first.Forward(Record[int64, int64]{Value: 1}))
			}
		})
		forwarded.ForEach(func(_, v int64) { seen = append(seen, v) })
	})
	feed()
	feed()
	if want := []int64{1, 1000, 1, 1000}; !slices.Equal(seen, want) {
		t.Errorf("got %v, want %v", seen, want)
	}
}
