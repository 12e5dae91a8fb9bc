package streams_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/internal/engine"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// The calls return in random order, and some fail. A table changes and another branch merges behind them.
func TestConcurrentCallsGiveTheSerialResults(t *testing.T) {
	const limit = 8
	var mu sync.Mutex
	running, most := map[string]bool{}, 0
	lastOf := map[string]int{}
	service := func(_ context.Context, k, v string) (string, error) {
		mu.Lock()
		if running[k] || atoi(v) < lastOf[k] {
			t.Errorf("the call for %s=%s is out of order", k, v)
		}
		running[k], lastOf[k] = true, atoi(v)
		most = max(most, len(running))
		mu.Unlock()
		time.Sleep(ms(1 + atoi(v)*7919%50))
		mu.Lock()
		defer mu.Unlock()
		delete(running, k)
		if atoi(v)%37 == 0 {
			return "", errors.New("refused")
		}
		return v + "!", nil
	}
	type operator = func(*streams.Stream[string, string]) *streams.Stream[string, string]
	results := func(t *testing.T, call operator) (all []string) {
		clear(lastOf)
		d := run(t, streams.Config{Errors: deadLetters}, func(b *streams.Builder) {
			merged := call(stream(b, "in")).Merge(stream(b, "direct"))
			streams.JoinStreamTable(merged, table(b, "rows"), func(_, v, row string) string { return v + row }).To(topicOf("out"))
		})
		random := rand.New(rand.NewPCG(1, 1))
		for i := range 3000 {
			topic := []string{"rows", "direct", "in"}[min(random.IntN(30), 2)]
			m := engine.Message{Topic: topic, Offset: int64(i), Key: fmt.Append(nil, random.IntN(20)), Value: fmt.Append(nil, i)}
			if err := raw(d).Process(m); err != nil {
				t.Fatal(err)
			}
		}
		d.Advance(0)
		for _, m := range slices.Concat(raw(d).Sent("out"), raw(d).Sent("dead")) {
			all = append(all, fmt.Sprintf("%s=%s %s", m.Key, m.Value, m.Headers))
		}
		return all
	}
	bubble.Test(t, func(t *testing.T) {
		want := results(t, func(in *streams.Stream[string, string]) *streams.Stream[string, string] {
			return streams.TryMapValues(in, func(k, v string) (string, error) { return service(t.Context(), k, v) })
		})
		got := results(t, func(in *streams.Stream[string, string]) *streams.Stream[string, string] {
			return streams.MapValuesConcurrently(in, limit, service)
		})
		if !slices.Equal(got, want) || len(want) < 1000 || most != limit {
			t.Errorf("got %d results with %d calls at once, want %d; equal: %v", len(got), most, len(want), slices.Equal(got, want))
		}
	})
}

// A null key is no key, so its calls wait for no others. They must not come between the calls for the empty key.
func TestNullKeysDoNotReorderCallsForTheEmptyKey(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var returned []string
		delays := map[string]int{"first": 30, "null": 10, "other null": 5, "second": 1}
		d := run(t, streams.Config{}, func(b *streams.Builder) {
			streams.MapValuesConcurrently(stream(b, "in"), 8, func(_ context.Context, _, v string) (string, error) {
				time.Sleep(ms(delays[v]))
				mu.Lock()
				defer mu.Unlock()
				returned = append(returned, v)
				return v, nil
			}).To(topicOf("out"))
		})
		keys := map[string][]byte{"first": {}, "second": {}}
		for i, v := range []string{"first", "null", "other null", "second"} {
			if err := raw(d).Process(engine.Message{Topic: "in", Offset: int64(i), Key: keys[v], Value: []byte(v)}); err != nil {
				t.Fatal(err)
			}
		}
		d.Advance(0)
		if want := []string{"other null", "null", "first", "second"}; !slices.Equal(returned, want) {
			t.Errorf("the calls returned in the order %q, want %q", returned, want)
		}
	})
}

func TestCanceledCallIsRepeatedAndNoDeadLetter(t *testing.T) {
	t.Parallel()
	c := startInOut(t, "dead")
	c.sendKeys("a")
	var calls atomic.Int64
	build := func(b *streams.Builder) {
		streams.MapValuesConcurrently(stream(b, "in"), 10, func(ctx context.Context, _, v string) (string, error) {
			if calls.Add(1) == 1 {
				<-ctx.Done()
			}
			return strings.ToUpper(v), ctx.Err()
		}).To(topicOf("out"))
	}
	r := c.run(streams.Config{Errors: deadLetters, StopTimeout: ms(100)}, build)
	waitUntil(t, "the call", func() bool { return calls.Load() == 1 })
	r.stop()
	r.wantFailure("before a concurrent call had returned")
	c.run(streams.Config{Errors: deadLetters}, build)
	c.waitForTable("out", map[string]string{"a": "V"})
}
