package connector_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// alarms is a model of EMIT FIRST: the times at which each key has had a result.
type alarms map[int][]time.Time

func (a alarms) raise(key int, at time.Time, interval time.Duration) bool {
	if slices.ContainsFunc(a[key], func(other time.Time) bool { return at.Sub(other).Abs() < interval }) {
		return false
	}
	a[key] = append(a[key], at)
	return true
}

// One partition gives the records an order, and so makes the results exact.
func TestEmitFirstFollowsItsModel(t *testing.T) {
	t.Parallel()
	const slide, size, interval, threshold = 10 * time.Second, time.Minute, time.Minute, 3
	type window struct {
		account int
		start   time.Time
	}
	s, random, now := newSite(t), rand.New(rand.NewPCG(1, 2)), worldStart
	s.createTopic("payments", 1, "delete")
	counts, latest := map[window]int{}, map[window]time.Time{}
	ofBursts, ofLarge := alarms{}, alarms{}
	var records []kgo.Record
	var bursts, large []string
	for id := range 1000 {
		now = now.Add(time.Duration(random.IntN(12_000)) * time.Millisecond)
		at, account, cents := now.Add(-time.Duration(random.IntN(20))*time.Second), random.IntN(4), random.IntN(100)
		records = append(records, kgo.Record{Topic: "payments", Timestamp: at, Value: fmt.Appendf(nil, `{"id":%d,"account":%d,"cents":%d}`, id, account, cents)})
		for start := at.Truncate(slide).Add(slide - size); !start.After(at); start = start.Add(slide) {
			w := window{account, start}
			if counts[w]++; at.After(latest[w]) {
				latest[w] = at
			}
			if counts[w] > threshold && ofBursts.raise(account, latest[w], interval) {
				bursts = append(bursts, fmt.Sprintf(`{"account":%d,"n":%d,"window_start":"%s"}`, account, counts[w], start.Format(time.RFC3339)))
			}
		}
		if cents > 50 && ofLarge.raise(account, at, interval) {
			large = append(large, fmt.Sprintf(`{"id":%d}`, id))
		}
	}
	s.produce(records[:500]...)
	s.run(`CREATE TABLE bursts WITH ('partitions' = '3') AS SELECT account, COUNT(*) AS n, window_start
		FROM HOP(TABLE payments, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND, INTERVAL '1' MINUTE)
		GROUP BY account, window_start, window_end HAVING COUNT(*) > 3 EMIT FIRST PER account EVERY INTERVAL '1' MINUTE;
		CREATE TABLE large WITH ('partitions' = '3') AS SELECT id FROM payments WHERE cents > 50 EMIT FIRST PER account EVERY INTERVAL '1' MINUTE`)
	s.awaitEnd("bursts")
	s.run("PAUSE QUERY bursts; PAUSE QUERY large; RESUME QUERY bursts; RESUME QUERY large")
	s.produce(records[500:]...)
	if len(bursts) < 20 || len(large) < 20 {
		t.Fatalf("the model has only %d and %d results", len(bursts), len(large))
	}
	for name, want := range map[string][]string{"bursts": bursts, "large": large} {
		s.awaitEnd(name)
		s.awaitValues(name, want, func() []string { return s.values(name, false) })
	}
}
