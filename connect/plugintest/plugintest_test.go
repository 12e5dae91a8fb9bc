package plugintest_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/connect/plugintest"
	"github.com/gregorhq/gregor/gregortest"
)

// listSink collects positive numbers, and rejects all other values.
type listSink struct {
	mu      sync.Mutex
	numbers []int64
}

func (s *listSink) plugin() *connect.Plugin {
	return &connect.Plugin{Class: "ListSink", Options: []connect.Option{{Name: "size", Type: connect.IntOption, Default: "1"}},
		Sink: func(context.Context, connect.Config) (connect.Sink, error) { return s, nil }}
}

func (s *listSink) Put(_ context.Context, records []*connect.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	rejected := connect.Rejected{}
	for i, r := range records {
		if n, _ := r.Value.(int64); n > 0 {
			s.numbers = append(s.numbers, n)
		} else {
			rejected[i] = fmt.Errorf("%v is not a positive number", r.Value)
		}
	}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

func (s *listSink) Close() error { return nil }

func TestSink(t *testing.T) {
	t.Parallel()
	sink := new(listSink)
	w := plugintest.Start(t, gregortest.Start(t).Addr(), sink.plugin())
	w.Produce("numbers", "1", "-2", "3")
	config := connect.Config{"connector.class": "ListSink", "topics": "numbers", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "rejected"}
	w.Create("list", config)
	w.AwaitSink("list", "numbers")
	w.Restart()
	w.Produce("numbers", "4", "-5")
	w.AwaitSink("list", "numbers")
	sink.mu.Lock()
	if want := []int64{1, 3, 4}; !slices.Equal(sink.numbers, want) {
		t.Errorf("the sink has %v, want %v", sink.numbers, want)
	}
	sink.mu.Unlock()
	for _, want := range []string{"-2", "-5"} {
		if got := w.Consume("rejected", 1); got[0] != want {
			t.Errorf("got dead letter %s, want %s", got[0], want)
		}
	}
}

func TestFailures(t *testing.T) {
	t.Parallel()
	w := plugintest.Start(t, gregortest.Start(t).Addr(), new(listSink).plugin())
	config := connect.Config{"connector.class": "ListSink", "topics": "numbers"}
	if problems := w.Validate(config); len(problems) > 0 {
		t.Errorf("a valid configuration has problems: %v", problems)
	}
	if problems := w.Validate(connect.Config{"connector.class": "ListSink", "topics": "numbers", "size": "large"}); len(problems) != 1 || problems["size"] == "" {
		t.Errorf("got %v, want a problem with size", problems)
	}
	w.Produce("numbers", "-7")
	w.Create("list", config)
	if reason := w.AwaitFailure("list"); !strings.Contains(reason, "-7 is not a positive number") {
		t.Errorf("got %q", reason)
	}
}

// TestLargeBacklog gives the sink a backlog that spans several batches. Some batches start with an invalid record,
// and others have one in the middle.
func TestLargeBacklog(t *testing.T) {
	t.Parallel()
	sink := new(listSink)
	w := plugintest.Start(t, gregortest.Start(t).Addr(), sink.plugin())
	var values, invalid []string
	var want []int64
	for i := range int64(10_000) {
		if i == 0 || i == 3000 || i == 7500 || i == 8999 {
			invalid = append(invalid, fmt.Sprint("{", i))
			values = append(values, invalid[len(invalid)-1])
		} else {
			values, want = append(values, fmt.Sprint(i)), append(want, i)
		}
	}
	w.Produce("numbers", values...)
	w.Create("list", connect.Config{"connector.class": "ListSink", "topics": "numbers", "errors.tolerance": "all", "errors.deadletterqueue.topic.name": "invalid"})
	w.AwaitSink("list", "numbers")
	if got := w.Consume("invalid", len(invalid)); !slices.Equal(got, invalid) {
		t.Errorf("got dead letters %q, want %q", got, invalid)
	}
	sink.mu.Lock()
	defer sink.mu.Unlock()
	if !slices.Equal(sink.numbers, want) {
		t.Errorf("the sink has %d numbers, want %d in order", len(sink.numbers), len(want))
	}
}
