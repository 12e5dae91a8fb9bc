package telemetry

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxBytes limits the memory for the metrics of all clients together. It also limits the size of a scrape.
	maxBytes = 8 << 20
	// overhead is the estimated memory for a report or a sample, in addition to its strings.
	overhead = 100
	// A client's metrics are kept for keptIntervals push intervals, but for at least minKept.
	keptIntervals, minKept = 3, time.Minute
)

// Report contains the metrics from a client's last push. It must not be modified.
type Report struct {
	InstanceID, ClientID string
	Samples              []Sample

	size    int
	expires time.Time
}

// Store keeps the latest metrics of each client. The zero value is ready to use. It is safe for concurrent use.
type Store struct {
	// Dropped counts the pushes that were discarded because the store was full.
	Dropped atomic.Int64

	mu      sync.Mutex // guards the fields below
	reports map[[16]byte]*Report
	size    int
	swept   time.Time
}

// Push replaces a client's metrics with those in an OpenTelemetry message. It ignores metrics that are not in the
// client's plan. If the store is full, it discards the message.
func (s *Store) Push(c *Client, p *Plan, message []byte, now time.Time) error {
	samples, err := decode(message, p)
	if err != nil {
		return err
	}
	r := &Report{InstanceID: c.InstanceID(), ClientID: strings.Clone(strings.ToValidUTF8(c.ID[:min(len(c.ID), maxName)], "")), Samples: samples,
		size: overhead + maxName, expires: now.Add(max(keptIntervals*p.Interval, minKept))}
	for _, sample := range samples {
		r.size += overhead + len(sample.Name) + len(sample.Attributes)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.swept).Abs() >= time.Second {
		s.sweep(now)
	}
	s.remove(c.Instance)
	switch {
	case len(samples) == 0:
	case s.size+r.size > maxBytes:
		s.Dropped.Add(1)
	case s.reports == nil:
		s.reports = map[[16]byte]*Report{}
		fallthrough
	default:
		s.reports[c.Instance] = r
		s.size += r.size
	}
	return nil
}

// Reports returns the clients' latest metrics, sorted by instance id.
func (s *Store) Reports(now time.Time) []*Report {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweep(now)
	all := make([]*Report, 0, len(s.reports))
	for _, r := range s.reports { // any order
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *Report) int { return cmp.Compare(a.InstanceID, b.InstanceID) })
	return all
}

// sweep removes the reports that have expired. The caller holds mu.
func (s *Store) sweep(now time.Time) {
	s.swept = now
	for instance, r := range s.reports { // any order
		if now.After(r.expires) {
			s.remove(instance)
		}
	}
}

func (s *Store) remove(instance [16]byte) {
	if r := s.reports[instance]; r != nil {
		s.size -= r.size
		delete(s.reports, instance)
	}
}
