package usage

import (
	"cmp"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// requestLoad is the number of bytes that weigh as much as a request.
	requestLoad = 1000
	// recentRows is the size of the table for the traffic between two scrapes.
	recentRows = 1024
	// A key needs 1/heavyShare of the recent load to take the counter of another key. Without that rule, short-lived client ids
	// would leave new series in Prometheus with each scrape.
	heavyShare = 50
)

func load(u wire.Usage) int64 { return u.BytesIn + u.BytesOut + requestLoad*u.Requests }

// Totals has counters for metrics. They never fall, but a row can give way to a heavier key.
type Totals struct {
	Rows []wire.UsageRow
	Rest wire.Usage // the traffic of keys while they had no row
}

// series chooses the keys that have counters of their own.
type series struct {
	recent   *table // since the last update
	counters []*counter
	rest     wire.Usage
}

type counter struct {
	wire.UsageRow
	load int64 // halves with each update
}

func newSeries() *series { return &series{recent: newTable(recentRows)} }

// update adds the recent traffic to the counters, and returns them.
func (s *series) update(limit int) Totals {
	newcomers, total := s.addRecent()
	for _, row := range newcomers {
		if !s.admit(counter{row, load(row.Usage)}, limit, total) {
			s.rest.Add(row.Usage)
		}
	}
	totals := Totals{Rest: s.rest}
	for _, c := range s.counters {
		totals.Rows = append(totals.Rows, c.UsageRow)
	}
	return totals
}

// addRecent empties the recent table. It returns the rows that have no counter, the heaviest first, and the load of all.
func (s *series) addRecent() (newcomers []wire.UsageRow, total int64) {
	byKey := map[wire.UsageKey]*counter{}
	for _, c := range s.counters {
		c.load /= 2
		byKey[c.Key] = c
	}
	s.rest.Add(s.recent.rest)
	total = load(s.recent.rest)
	for _, row := range s.recent.rows(load) {
		total += load(row.Usage)
		if c := byKey[row.Key]; c != nil {
			c.Usage.Add(row.Usage)
			c.load += load(row.Usage)
		} else {
			newcomers = append(newcomers, row)
		}
	}
	s.recent = newTable(recentRows)
	return newcomers, total
}

// admit keeps a new counter if there is room, or if it deserves the place of the lightest one.
func (s *series) admit(c counter, limit int, total int64) bool {
	if len(s.counters) < limit {
		s.counters = append(s.counters, &c)
		return true
	}
	if limit == 0 || c.load < total/heavyShare {
		return false
	}
	lightest := slices.MinFunc(s.counters, func(a, b *counter) int { return cmp.Compare(a.load, b.load) })
	if lightest.load >= c.load {
		return false
	}
	*lightest = c
	return true
}
