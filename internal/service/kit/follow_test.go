package kit_test

// This test of package follow is here, so that it needs no further test binary with a whole node.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/follow"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// pollUntil returns once the follower has records or, if orGap is set, an event. It reports whether there are records.
func pollUntil(ctx context.Context, f *follow.Follower, orGap bool) (hasRead bool) {
	for ctx.Err() == nil {
		events, fetches := f.Poll(ctx, 0)
		if fetches.NumRecords() > 0 {
			return true
		}
		if orGap && len(events) > 0 {
			return false
		}
	}
	return false
}

func TestFollowerCatchesUpWithRetention(t *testing.T) {
	l := startLog(t, nil)
	l.write(l.client, "abcdefghijklmnopqrstuvwxyz")
	cursor := follow.Cursor{Topic: "t", Next: map[int32]int64{0: 0}}
	f, err := follow.Open(follow.Options{Dial: kit.Clients(l.address, nil), Client: []kgo.Opt{kgo.FetchMaxWait(10 * time.Millisecond)}}, cursor)
	l.check(err)
	defer f.Client().Close()
	pollUntil(t.Context(), f, false)

	var start int64
	trim := func() {
		start++
		trimmed, err := kadm.NewClient(l.client).DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: "t", At: start}}.Offsets())
		l.check(errors.Join(err, trimmed.Error()))
	}
	trim()
	// Each failed fetch in a row lengthens the client's pause.
	for range 6 {
		f.Seek("t", 0, 0)
		pollUntil(t.Context(), f, true)
	}
	// Now the start moves three seconds after the follower has gone there.
	for range 10 {
		period, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		hasRead := pollUntil(period, f, false)
		cancel()
		if hasRead {
			return
		}
		trim()
		if pollUntil(t.Context(), f, true) {
			return
		}
	}
	t.Error("the follower never reads again")
}
