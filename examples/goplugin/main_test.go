package main

import (
	"strconv"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/connect/plugintest"
	"github.com/gregorhq/gregor/gregortest"
)

func TestCounterResumesAfterRestart(t *testing.T) {
	w := plugintest.Start(t, gregortest.Start(t).Addr(), counterSource)
	w.Create("count", connect.Config{"connector.class": "CounterSource", "topic": "numbers", "interval.ms": "20"})
	numbers := w.Consume("numbers", 3)
	w.Restart()
	numbers = append(numbers, w.Consume("numbers", 20)...)
	for i, got := range numbers {
		if got != strconv.Itoa(i+1) {
			t.Fatalf("got %v, want each number once", numbers)
		}
	}
}
