package volume

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/harness"
)

func TestPaceKeepsTheTerms(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		count, size int
		last        time.Duration // when the last of the simultaneous requests completes
		requests    int64
	}{
		"requests overlap":   {count: 20, size: 80 << 10, last: Latency, requests: 20},
		"bandwidth":          {count: 1000, size: 125_000, last: time.Second - savings, requests: 1000},
		"request rate":       {count: 3000, size: SectorSize, last: time.Second - savings, requests: 3000},
		"the largest single": {count: 1, size: 256 << 10, last: Latency, requests: 1},
		"a large request":    {count: 1, size: 512<<10 + 1, last: Latency, requests: 3},
	} {
		var p pace
		var last time.Time
		for i := range c.count {
			last = p.admit(now, direction(i%2), c.size)
		}
		if got := last.Sub(now); (got - c.last).Abs() > 10*time.Microsecond {
			t.Errorf("%s: the last request completes after %v, want %v", name, got, c.last)
		}
		if u := p.usage; u.Read.Requests+u.Written.Requests != c.requests || u.Written.Bytes != int64(c.count/2*c.size) {
			t.Errorf("%s: got usage %+v", name, u)
		}
	}
}

// cutDuringWrites completes one write, and cuts the power while two more are in flight. It returns the number of
// sectors that are left of each.
func cutDuringWrites(t *testing.T, seed uint64) (kept [3]int) {
	const size = 8
	store := memoryStore(sectors(0, 4*size))
	d := NewDevice(Cloud, store)
	if err := d.write(sectors('a', size), 0); err != nil {
		t.Fatal(err)
	}
	resumed := make(chan struct{})
	d.Set(Faults{FlushesWait: resumed})
	var writes errgroup.Group
	for i := range 2 {
		writes.Go(func() error { return d.write(sectors('b'+byte(i), size), int64(i+1)*size*SectorSize) })
		err := harness.AwaitEvery(context.Background(), time.Millisecond, time.Minute, func() error {
			if d.usage().Written.Requests < int64(i+2) {
				return errors.New("the write has not begun")
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	interrupted := d.PowerOff()
	close(resumed)
	err := errors.Join(writes.Wait(), d.write(sectors('d', size), 3*size*SectorSize), d.powerOn(rand.New(rand.NewPCG(seed, 1)), 0.5))
	if err != nil || interrupted != 2 || bytes.Contains(store, []byte("d")) {
		t.Fatalf("%v; %d writes were interrupted; a write without power left %d bytes", err, interrupted, bytes.Count(store, []byte("d")))
	}
	for i := range kept {
		kept[i] = bytes.Count(store, sectors('a'+byte(i), 1))
	}
	return kept
}

func TestPowerCutTearsAndReordersOnlyWritesInFlight(t *testing.T) {
	var torn, reordered bool
	for seed := range uint64(40) {
		kept := cutDuringWrites(t, seed)
		if kept[0] != 8 {
			t.Fatalf("seed %d: %d of 8 sectors are left of a write that had completed", seed, kept[0])
		}
		torn = torn || kept[1] > 0 && kept[1] < 8
		reordered = reordered || kept[1] == 0 && kept[2] == 8
	}
	if !torn || !reordered {
		t.Errorf("a write was torn: %t; a later write survived an earlier one: %t", torn, reordered)
	}
}

func TestFaultsOfFlushesApplyToWritesWithoutACache(t *testing.T) {
	store := memoryStore(sectors(0, 1))
	d := NewDevice(Cloud, store)
	for _, f := range []Faults{{FailFlushes: true}, {FailWrites: true}} {
		d.Set(f)
		if err := d.write(sectors('a', 1), 0); err == nil || store[0] != 0 {
			t.Errorf("%+v: the write returned %v, and left %q", f, err, store[0])
		}
	}
	d.Set(Faults{FlushesWait: make(chan struct{}), Overtaking: 1})
	if err := d.write(sectors('a', 1), 0); err != nil || store[0] != 'a' {
		t.Errorf("a write that overtakes returned %v, and left %q", err, store[0])
	}
}
