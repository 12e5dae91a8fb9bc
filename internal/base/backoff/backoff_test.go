package backoff

import (
	"context"
	"errors"
	"math"
	"testing"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	b := New(10*time.Millisecond, 50*time.Millisecond)
	for range 100 {
		for _, step := range []time.Duration{10, 20, 40, 50, 50} {
			step *= time.Millisecond
			if pause := b.Next(); pause < step/2 || pause > step {
				t.Fatalf("got a pause of %v, want between %v and %v", pause, step/2, step)
			}
		}
		b.Reset()
	}
}

func TestDouble(t *testing.T) {
	var pause time.Duration
	for _, want := range []time.Duration{10, 20, 40, 50, 50} {
		if pause = Double(pause, 10, 50); pause != want {
			t.Fatalf("got a pause of %v, want %v", pause, want)
		}
	}
	if got := Double(math.MaxInt64-1, 1, math.MaxInt64); got != math.MaxInt64 {
		t.Errorf("the longest pause is followed by %v", got)
	}
}

func TestPausesDiffer(t *testing.T) {
	b := New(time.Second, time.Second)
	seen := map[time.Duration]bool{}
	for range 100 {
		seen[b.Next()] = true
	}
	if len(seen) < 50 {
		t.Errorf("100 pauses have only %d lengths", len(seen))
	}
}

func TestPausesDoNotOverflow(t *testing.T) {
	b := New(time.Hour, math.MaxInt64)
	for range 100 {
		if pause := b.Next(); pause < time.Hour/2 {
			t.Fatalf("got a pause of %v", pause)
		}
	}
}

func TestWaitEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(time.Millisecond, cancel)
	b := New(time.Hour, time.Hour)
	if err := b.Wait(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestRetryReturnsTheLastError(t *testing.T) {
	passing, lasting := errors.New("passing"), errors.New("lasting")
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for name, c := range map[string]struct {
		ctx     context.Context
		results []error
	}{
		"success":       {t.Context(), []error{passing, passing, nil}},
		"lasting error": {t.Context(), []error{passing, lasting}},
		"ended context": {ended, []error{passing}},
	} {
		attempts := 0
		err := New(time.Microsecond, time.Millisecond).Retry(c.ctx, func(err error) bool { return err == passing }, func() error {
			attempts++
			return c.results[attempts-1]
		})
		if attempts != len(c.results) || err != c.results[attempts-1] {
			t.Errorf("%s: got %v after %d attempts", name, err, attempts)
		}
	}
}
