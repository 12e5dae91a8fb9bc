package disk

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/streams/internal/store"
)

// Each load returns a function that does what an operator does with its store for one record.
var backlogLoads = map[string]func(d *database) func(i int64){
	"queue": func(d *database) func(int64) {
		s := d.KeyValue("s")
		return func(i int64) {
			s.Put(appendOrdered(nil, i), []byte("v"))
			for key := range s.Range(nil, nil, false) {
				if parseOrdered(key) > i-100 {
					break
				}
				s.Put(key, nil)
			}
		}
	},
	"queue that runs empty": func(d *database) func(int64) {
		s := d.KeyValue("s")
		return func(i int64) {
			s.Put(appendOrdered(nil, i), []byte("v"))
			for key := range s.Range(nil, nil, false) {
				s.Put(key, nil)
			}
		}
	},
	"session that grows": func(d *database) func(int64) {
		s := d.Session("s", store.Expiry{Retention: 30_000, Exactly: true}, true)
		return func(i int64) {
			addToSession(s, "k", i, 30_000)
			s.FindAll(i/2, i/2)
		}
	},
	"sessions beyond the horizon": func(d *database) func(int64) {
		s := d.Session("s", store.Expiry{Retention: 3000, Exactly: true, Horizon: new(store.Horizon(-1))}, true)
		return func(i int64) {
			addToSession(s, "steady", 2000*i, 3000)
			addToSession(s, fmt.Sprint("k", i%7), 2000*i, 3000)
			addToSession(s, "steady", 1000*i, 3000) // a slower upstream task
			addToSession(s, fmt.Sprint("k", i%7), 1000*i, 3000)
		}
	},
	"versions of one key": func(d *database) func(int64) {
		s := d.Versioned("s", 100, nil)
		return func(i int64) { s.Put([]byte("k"), []byte("v"), i) }
	},
	"versions of keys that begin with another": func(d *database) func(int64) {
		s := d.Versioned("s", 100, nil)
		return func(i int64) {
			s.Put(fmt.Append(nil, "k", i), []byte("v"), i)
			s.Put([]byte("k"), []byte("v"), i)
		}
	},
}

func addToSession(s store.Session, key string, time, gap int64) {
	start, end := time, time
	for _, row := range s.Find([]byte(key), time-gap, time+gap) {
		start, end = min(start, row.Start), max(end, row.End)
		s.Put(row.Key, row.Start, row.End, nil)
	}
	s.Put([]byte(key), start, end, []byte("v"))
}

// The steps for a record depend neither on the rows that were deleted before it, nor on how much later rows are.
func TestGrowthOfScansInABacklog(t *testing.T) {
	t.Parallel()
	for name, load := range backlogLoads {
		stepsPerRecord := func(records int64) int64 {
			o := newTestDatabase(t)
			process := load(o.db)
			for i := range records {
				if i%200 == 0 {
					o.commit(i)
				}
				process(i)
			}
			return o.db.steps / records
		}
		if small, large := stepsPerRecord(500), stepsPerRecord(2000); large > 2*small {
			t.Errorf("%s: %d steps for a record, and %d in four times the backlog", name, small, large)
		}
	}
}

// The rows are deleted in runs, so that scans find holes. They are also changed during scans, and by restores.
func TestScansWithHolesMatchMemory(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2 * rounds) {
		random := rand.New(rand.NewPCG(seed, 7))
		o, twin := newTestDatabase(t), store.NewKeyValue()
		s, mostHoles := o.db.table("s"), 0
		keyOf := func(n int) []byte { return fmt.Appendf(nil, "%03d", n) }
		change := func() {
			first, length, value := random.IntN(400), 1+random.IntN(80), fmt.Append(nil, random.Int())
			if random.IntN(3) > 0 {
				value = nil
			} else if random.IntN(3) > 0 {
				length = 1
			}
			for n := first; n < first+length; n++ {
				s.Put(keyOf(n), value)
				twin.Put(keyOf(n), value)
			}
		}
		bound := func() []byte { return [][]byte{nil, keyOf(random.IntN(500))}[random.IntN(2)] }
		for i := range 300 {
			switch random.IntN(20) {
			case 0, 1:
				o.commit(int64(i))
			case 2:
				o.commit(int64(i))
				check(o.db.BeginRestore())
				change()
				o.commit(int64(i))
			case 3:
				check(o.db.db.Flush())
			}
			change()
			from, to := bound(), bound()
			want := rangeOf(twin, from, to, false)
			var got []string
			for k, v := range s.Range(from, to, false) {
				got = append(got, fmt.Sprintf("%s=%s", k, v))
				if random.IntN(50) == 0 {
					change()
					same(t, seed, i, s.Len(), twin.Len())
				}
			}
			same(t, seed, i, got, want)
			mostHoles = max(mostHoles, s.holes.byEnd.Len())
		}
		if mostHoles < 3 {
			t.Errorf("seed %d: at most %d holes", seed, mostHoles)
		}
	}
}

func TestHolesStayWithinTheirMemory(t *testing.T) {
	var s holes
	for i := range 1000 {
		s.add(hole{fmt.Sprintf("%03da", i), fmt.Sprintf("%03db", i)}, 10*hole{"000a", "000b"}.size())
	}
	if h, _ := s.next("999"); s.byEnd.Len() != 10 || h.from != "999a" {
		t.Errorf("%d holes, and the last is %v", s.byEnd.Len(), h)
	}
}

// Sessions beyond the horizon are found, also those that were stored before the database was opened.
func TestSessionsBeyondTheHorizonMatchModel(t *testing.T) {
	t.Parallel()
	for seed := range uint64(2 * rounds) {
		random := rand.New(rand.NewPCG(seed, 8))
		o, e := newTestDatabase(t), store.Expiry{Retention: 100_000, Exactly: true, Horizon: new(store.Horizon(-1))}
		s, twin := o.db.Session("s", e, false), store.NewSession(e, true)
		for i := range 1500 {
			if random.IntN(200) == 0 {
				o.commit(int64(i))
				o.reopen()
				s = o.db.Session("s", e, false)
			}
			e.Horizon.Raise(int64(i) * 500)
			key, at := fmt.Append(nil, random.IntN(4)), int64(i)*500+random.Int64N(3_000_000)
			row := store.SessionRow{Key: key, Start: at - random.Int64N(200_000), End: at, Value: fmt.Append(nil, i)}
			if old := twin.FindAll(at, at+20_000); len(old) > 0 && random.IntN(2) == 0 {
				row = old[0]
				row.Value = nil
			}
			s.Put(row.Key, row.Start, row.End, row.Value)
			twin.Put(row.Key, row.Start, row.End, row.Value)
			earliestEnd, latestStart := at-random.Int64N(100_000), at-random.Int64N(300_000)
			var want []store.SessionRow
			for _, row := range twin.FindAll(earliestEnd, at+200_000) {
				if bytes.Equal(row.Key, key) && row.Start <= latestStart {
					want = append(want, row)
				}
			}
			same(t, seed, i, s.Find(key, earliestEnd, latestStart), want)
			same(t, seed, i, twin.Find(key, earliestEnd, latestStart), want)
		}
	}
}
