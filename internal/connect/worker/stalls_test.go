package worker

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestWaitsAndRepeatedStartsAreOutagesDespiteWrittenBatches(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var outage atomic.Value
		outage.Store("")
		l := &troubleLog{logger: slog.New(slog.DiscardHandler), ask: func(q question) (reply, error) {
			outage.Store(q.Trouble.Outage)
			return reply{}, nil
		}}
		wantAfter := func(seconds time.Duration, want string) {
			t.Helper()
			time.Sleep(seconds * time.Second)
			l.recovered()
			if outage.Load() != want {
				t.Errorf("got %q, want %q", outage.Load(), want)
			}
		}
		done := l.wait("db:5432", 30*time.Second)
		wantAfter(29, "")
		wantAfter(32, "it has waited 1m0s for db:5432")
		done()
		l.wait("a sink that has been closed", 30*time.Second)
		l.endWaits()
		wantAfter(100, "")
		for range 2 {
			l.begin("the query")
			wantAfter(4, "")
			l.retrying(errors.New("cancelled"))
		}
		finished := l.begin("the query")
		wantAfter(1, "it has begun the query 3 times in 8s without finishing; the last error was: cancelled")
		finished()
		l.begin("the query")
		wantAfter(1, "")
		for range tooManyStarts {
			l.begin("a table")
			l.endWaits()
		}
		wantAfter(59, "it has begun a table 3 times in 0s without finishing")
		wantAfter(2, "")
	})
}
