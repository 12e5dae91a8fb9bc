package main

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gregorhq/gregor/examples/internal/demo"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamstest"
)

func TestWordCount(t *testing.T) {
	built, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	d := streamstest.NewDriver(t, built)
	in := streamstest.NewInput(d, lines)
	in.Send("", "To be, or not to be", time.Now())
	in.Send("", "that's the question: to be?", time.Now())
	streamstest.NewOutput(d, counts).Want("to=1", "be=1", "or=1", "not=1", "to=2", "be=2", "that's=1", "the=1", "question=1", "to=3", "be=3")
}

// This test runs the example against a real broker. Without a crash, each line must be counted exactly once.
func TestEveryLineIsCountedOnce(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, err := demo.New(ctx, []string{gregortest.Start(t).Addr()}, 1, topics)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const sent = 300
	for n := range sent {
		if err := demo.Produce(s, lines, "", "one two two", time.UnixMilli(int64(n))); err != nil {
			t.Fatal(err)
		}
	}
	built, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	app, err := streams.NewApp(built, streams.Config{ApplicationID: "wordcount", Brokers: s.Brokers})
	if err != nil {
		t.Fatal(err)
	}
	running, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- app.Run(running) }()
	last := map[string]int64{}
	if err := demo.Consume(ctx, s, counts, func(word string, n int64, _ time.Time) bool {
		last[word] = n
		return last["one"] < sent || last["two"] < 2*sent
	}); err != nil {
		t.Fatal(err)
	}
	most, err := topWords(app, 5)
	if err != nil || len(most) != 2 || most[0].String() != "two 600" || most[1].String() != "one 300" {
		t.Errorf("got top words %v, %v", most, err)
	}
	stop()
	if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
