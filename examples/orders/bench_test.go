package main

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
)

// BenchmarkConcurrentCalls compares 100 calls at once with one at a time.
func BenchmarkConcurrentCalls(b *testing.B) {
	for b.Loop() {
		serial, concurrent := measureRate(b, 1), measureRate(b, 100)
		b.ReportMetric(serial, "serial-orders/s")
		b.ReportMetric(concurrent, "concurrent-orders/s")
		b.ReportMetric(concurrent/serial, "times")
	}
}

// measureRate returns the orders per second from the first call until the last total is committed and checked.
func measureRate(b *testing.B, limit int) float64 {
	c := startCluster(b)
	c.place(400 * limit)
	began := sync.OnceValue(time.Now)
	timed := func(ctx context.Context, key Key, sale Sale) (Sale, error) {
		began()
		return checkCredit(ctx, key, sale)
	}
	defer c.start(streams.Config{}, c.registry.URL, timed, limit)()
	c.awaitTotals()
	return float64(c.placed) / time.Since(began()).Seconds()
}
