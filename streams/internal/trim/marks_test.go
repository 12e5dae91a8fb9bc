package trim

import (
	"fmt"
	"math/rand/v2"
	"testing"
)

// The log is disordered, and the store's time lags behind its rows by various amounts, as it does behind a repartition topic.
func TestMarksTrimOnlyExpiredRowsAndKeepUp(t *testing.T) {
	type row struct {
		key      string
		time     int64
		hasValue bool
	}
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		retention, disorder, lag := 1+random.Int64N(200), 1+random.Int64N(100), random.Int64N(2)*random.Int64N(500)
		marks := NewMarks(retention)
		var log []row
		last := map[int64]int{} // by the hash of the key
		for now := range int64(3000) {
			time := max(0, now-random.Int64N(disorder))
			r := row{fmt.Sprint(random.IntN(3), "@", time), time, random.IntN(4) > 0}
			marks.Note(now, r.time, []byte(r.key), r.hasValue)
			last[HashOfKey([]byte(r.key))] = len(log)
			if log = append(log, r); random.IntN(10) > 0 {
				continue
			}
			oldest, trimmed := now-lag-retention, marks.floor
			marks.Expire(oldest)
			for _, r := range log[trimmed:marks.floor] {
				if r.time >= oldest {
					t.Fatalf("seed %d: the row %v was trimmed, but only those before %d have expired", seed, r, oldest)
				}
			}
			if kept, limit := now-marks.floor, 3*(retention+lag+disorder)+200; kept > limit {
				t.Fatalf("seed %d: the log keeps %d records, want at most %d", seed, kept, limit)
			}
			if witness := marks.Witness(oldest); witness != NoWitness {
				if at := last[witness]; !log[at].hasValue || log[at].time < oldest || int64(at) < marks.floor {
					t.Fatalf("seed %d: the witness %v is not a live row", seed, log[at])
				}
			}
		}
	}
}
