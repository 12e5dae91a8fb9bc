package blocks_test

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/sql/blocks"
	"github.com/gregorhq/gregor/internal/sql/blocks/blockstest"
)

func takeAll(t *testing.T, a *blocks.Agenda, before int64, most int) (taken []string) {
	for a.Next() < before {
		items, err := a.Take(before)
		if err != nil || len(items) == 0 || len(items) > most {
			t.Fatalf("took %d items at once: %v", len(items), err)
		}
		for _, item := range items {
			taken = append(taken, fmt.Sprintf("%06d %x", item.Time, item.Order))
		}
	}
	return taken
}

func TestAgendaGivesItsItemsInOrder(t *testing.T) {
	limits := blocks.Limits{Entries: 8, BlockBytes: 32}
	for seed := range uint64(20) {
		random, store := rand.New(rand.NewPCG(seed, 0)), blockstest.NewStore()
		a := blocks.NewAgenda(store, 1, limits)
		var got, want []string
		for now := int64(0); now < 100; now += random.Int64N(4) {
			for range random.IntN(30) {
				item := blocks.Item{Time: now + random.Int64N(20), Order: []byte{byte(random.IntN(5))}}
				want = append(want, fmt.Sprintf("%06d %x", item.Time, item.Order))
				a.Add(item)
			}
			if a.Flush(); random.IntN(3) == 0 {
				a = blocks.NewAgenda(store, 1, limits)
			}
			got = append(got, takeAll(t, a, now, 2*limits.Entries)...)
		}
		got = append(got, takeAll(t, a, blocks.Never, 2*limits.Entries)...)
		if slices.Sort(want); !slices.Equal(got, want) || len(store.Entries) > 0 {
			t.Fatalf("seed %d: got %v, want %v; %d entries are left", seed, got, want, len(store.Entries))
		}
	}
}

// All runs overlap, as when each commit has rows of the same second.
func TestAgendaRewritesItemsOnlyAFewTimes(t *testing.T) {
	const runs, perRun = 400, 50
	random, store := rand.New(rand.NewPCG(1, 0)), blockstest.NewStore()
	a := blocks.NewAgenda(store, 1, blocks.Limits{Entries: 16 * perRun, BlockBytes: 12 * perRun})
	for range runs {
		for range perRun {
			a.Add(blocks.Item{Time: 5, Order: binary.BigEndian.AppendUint64(nil, random.Uint64())})
		}
		a.Flush()
	}
	once := store.Written
	if taken := takeAll(t, a, 6, 18*perRun); len(taken) != runs*perRun || !slices.IsSorted(taken) || store.Written > 8*once {
		t.Errorf("took %d items, and wrote %d bytes for %d", len(taken), store.Written, once)
	}
}

func TestExpiryDeletesKeysWithTheirParts(t *testing.T) {
	store, expired := blockstest.NewStore(), 0
	e := blocks.NewExpiry(store, blocks.UsualLimits, 10*time.Millisecond)
	e.HasParts, e.Count = true, func() { expired++ }
	old, young := []byte{2, 0xff}, []byte{3, 0}
	for part := range 3000 {
		store.Put(binary.BigEndian.AppendUint16(slices.Clip(old), uint16(part*21)), []byte{1})
	}
	store.Put(young, []byte{1})
	e.Touch(old, 1)
	e.Touch(young, 1)
	e.Touch(young, 5)
	e.Flush()
	for _, step := range []struct{ watermark, expired, entries int }{{10, 0, 3004}, {11, 1, 3}, {14, 1, 3}, {15, 2, 0}} {
		if err := e.Advance(int64(step.watermark)); err != nil {
			t.Fatal(err)
		}
		if err := e.Work(func() bool { return false }); err != nil || expired != step.expired || len(store.Entries) != step.entries {
			t.Errorf("at %d, %d keys have expired, and %d entries are left: %v", step.watermark, expired, len(store.Entries), err)
		}
	}
}
