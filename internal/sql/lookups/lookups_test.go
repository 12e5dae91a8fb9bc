package lookups_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/blocks/blockstest"
	"github.com/gregorhq/gregor/internal/sql/lookups"
)

// parked is a record of the model. Its number is also its event time.
type parked struct {
	key      string
	parkedAt int64
}

// A crash returns the log and the model to the last commit, and leaves the index as it is.
func TestEachRecordLeavesOnceAndInOrder(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		log, index := blockstest.NewStore(), blockstest.NewStore()
		waiting, committed, committedLog := map[int64]parked{}, map[int64]parked{}, map[string][]byte{}
		var now, expired int64
		release := func(data, row []byte) error {
			var number int64
			_, err := fmt.Sscan(string(data), &number)
			r, isWaiting := waiting[number]
			if !isWaiting || row == nil && r.parkedAt > expired || row != nil && string(row) != r.key {
				t.Fatalf("seed %d: record %d, %+v, has left with the row %q", seed, number, r, row)
			}
			for earlier, other := range waiting {
				if other.key == r.key && earlier < number {
					t.Fatalf("seed %d: record %d has overtaken %d", seed, number, earlier)
				}
			}
			delete(waiting, number)
			return err
		}
		open := func() *lookups.Parking {
			p, err := lookups.NewParking(lookups.ParkingConfig{Limits: blocks.Limits{Entries: 2, BlockBytes: 40}, Log: log, Index: index,
				Now: func() int64 { return now }, Release: release})
			must(t, err)
			return p
		}
		p := open()
		for now = 1; now < 500; now++ {
			switch key := fmt.Sprint(random.IntN(6)); random.IntN(20) {
			case 0:
				must(t, p.SetRow([]byte(key), []byte(key)))
			case 1:
				must(t, p.SetRow([]byte(key), nil))
			case 2:
				expired = now - 60
				must(t, p.Work(expired, func() bool { return random.IntN(2) == 0 }))
			case 3, 4, 5:
				p.Flush()
				committed, committedLog = maps.Clone(waiting), maps.Clone(log.Entries)
			case 6:
				waiting, log.Entries = maps.Clone(committed), maps.Clone(committedLog)
				p = open()
			default:
				waiting[now] = parked{key, now}
				p.Park([]byte(key), now, fmt.Append(nil, now))
			}
			earliest := slices.Min(append(slices.Collect(maps.Keys(waiting)), blocks.Never))
			if done, queued := p.Queue(); p.Waiting() != int64(len(waiting)) || p.Earliest() > earliest || queued-done < p.Waiting() {
				t.Fatalf("seed %d: %d wait from %d on, want %d from %d on", seed, p.Waiting(), p.Earliest(), len(waiting), earliest)
			}
		}
		p.Flush()
		expired = now
		must(t, p.Work(expired, func() bool { return false }))
		p.Flush()
		done, queued := p.Queue()
		if len(waiting)+len(index.Entries) > 0 || len(log.Entries) > 1 || done != queued || p.Earliest() != blocks.Never {
			t.Fatalf("seed %d: %d records, %d entries of the index and %d of the log are left",
				seed, len(waiting), len(index.Entries), len(log.Entries))
		}
	}
}

func TestVersionsAreRightOrKnownToBeForgotten(t *testing.T) {
	random, store := rand.New(rand.NewPCG(1, 0)), blockstest.NewStore()
	v, key := &lookups.Versions{Store: store}, []byte("k")
	all := map[int64][]byte{}
	for now := int64(100); now < 3000; now++ {
		v.Watermark = now - 50
		ms, row := now-random.Int64N(100), fmt.Append(nil, now)
		if random.IntN(4) == 0 {
			row = nil
		}
		v.Put(key, ms, row)
		all[ms] = row

		at := now - random.Int64N(100)
		var want []byte
		for ms, isKnown := at, false; ms >= 0 && !isKnown; ms-- {
			want, isKnown = all[ms]
		}
		got, err := v.At(key, at)
		if isExcused := errors.Is(err, lookups.ErrForgotten) && at < v.Watermark; !isExcused && (err != nil || !slices.Equal(got, want)) {
			t.Fatalf("at %d, got %q and %v, want %q", at, got, err, want)
		}
	}
	if len(store.Entries) > 52 {
		t.Errorf("the store has %d entries", len(store.Entries))
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
