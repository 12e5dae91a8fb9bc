package storage

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// TestCountAgreesWithTheRecordsWritten appends plain and transactional batches, and compares the counts of random ranges
// with a list of the offsets that are records.
func TestCountAgreesWithTheRecordsWritten(t *testing.T) {
	for seed := range uint64(6) {
		random, o := rand.New(rand.NewPCG(seed, 0)), DefaultOptions()
		if seed%2 == 0 {
			o = smallSegments()
		}
		_, _, _, l := newLog(t, o)
		var isRecord []bool
		open, sequences := map[int64][]int{}, map[int64]int32{}
		for step := range 1500 {
			id, records := random.Int64N(3), make([]kv, 1+random.IntN(4))
			switch producer := (kafka.Producer{ID: id}); {
			case id == 0 || step/100%3 == 0 && open[id] == nil:
				mustAppend(t, l, 0, batch(1_700_000_000_000, records...))
				for range records {
					isRecord = append(isRecord, true)
				}
			case open[id] != nil && random.IntN(2) == 0:
				commit := random.IntN(3) > 0
				mustAppend(t, l, 0, markerBatch(producer, commit, 1))
				for _, offset := range open[id] {
					isRecord[offset] = commit
				}
				isRecord, open[id] = append(isRecord, false), nil
			default:
				mustAppend(t, l, 0, transactionalBatch(producer, sequences[id], records...))
				for range records {
					open[id], isRecord = append(open[id], len(isRecord)), append(isRecord, true)
					sequences[id]++
				}
			}
			l.SetHighWatermark(l.End())
			from := random.Int64N(l.End())
			to, want := from+1+random.Int64N(l.End()-from), int64(0)
			for _, is := range isRecord[from:to] {
				if is {
					want++
				}
			}
			if got := l.Count(from, to, l.End(), &CountBudget{Bytes: random.Int64N(2), Steps: 1 + random.IntN(9)}); got.Records < want || !got.Partial && got.Records != want {
				t.Fatalf("seed %d: with a small budget, [%d, %d) has %+v, want %d", seed, from, to, got, want)
			}
			if got := l.Count(from, to, l.End(), NewCountBudget()); got != (Counted{Records: want}) {
				t.Fatalf("seed %d: [%d, %d) has %+v, want %d", seed, from, to, got, want)
			}
		}
		for _, s := range l.list() {
			if n := len(s.counts.ranges); n > maxCounted {
				t.Errorf("a segment remembers %d ranges", n)
			}
		}
	}
}

func TestCountReadsEachHeaderOnce(t *testing.T) {
	_, _, _, l := newLog(t, smallSegments())
	for range 100 {
		mustAppend(t, l, 0, batch(1, kv{"k", "v"}))
	}
	if got := l.Count(3, 100, 100, &CountBudget{Steps: 1000}); got != (Counted{Records: 97}) {
		t.Errorf("without reading, plain batches count as %+v", got)
	}
	for i := range int32(100) {
		mustAppend(t, l, 0, transactionalBatch(kafka.Producer{ID: 1}, i, kv{"k", "v"}))
		mustAppend(t, l, 0, markerBatch(kafka.Producer{ID: 1}, true, 1))
	}
	l.SetHighWatermark(300)
	got := Counted{Partial: true}
	for requests := 0; got.Partial; requests++ { // each request may read once
		if got = l.Count(0, 300, 300, &CountBudget{Bytes: 1, Steps: 1000}); requests > len(l.list()) {
			t.Fatalf("after %d requests, the count is %+v", requests, got)
		}
	}
	if again := l.Count(0, 300, 300, &CountBudget{Steps: 1000}); got.Records != 200 || again != got {
		t.Errorf("got %+v, and without reading %+v", got, again)
	}
}

func TestCountLeavesOutCompactedRecords(t *testing.T) {
	o := smallSegments()
	o.Compact = true
	rt, _, _, l := newLog(t, o)
	for i := range 60 {
		mustAppend(t, l, 0, batch(1, kv{"same", "v"}, kv{fmt.Sprint(i), "v"}, kv{"other", "v"}))
	}
	l.SetHighWatermark(l.End())
	if got := l.Count(0, 180, 180, NewCountBudget()); got.Records != 180 {
		t.Fatalf("before the compaction: %+v", got)
	}
	if err := l.Roll(1); err != nil {
		t.Fatal(err)
	}
	rt.run()
	if _, err := l.Rewriter().Clean(100, l.End()); err != nil {
		t.Fatal(err)
	}
	kept := readAll(t, l, 1<<20)
	if len(kept) > 100 {
		t.Fatalf("compaction has kept %d records", len(kept))
	}
	for from := range int64(180) {
		want := int64(0)
		for _, r := range kept {
			if r.offset >= from {
				want++
			}
		}
		if got := l.Count(from, 180, 180, NewCountBudget()); got != (Counted{Records: want}) {
			t.Fatalf("from offset %d: %+v, want %d", from, got, want)
		}
	}
}
