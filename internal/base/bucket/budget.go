package bucket

import (
	"math"
	"sync"
	"time"
)

const (
	// The bytes that are being downloaded ahead have a limit, which starts at firstFlight and stays between the other two.
	minFlight, firstFlight, maxFlight = 4 << 20, 16 << 20, 128 << 20
	// A download counts as at least minDownload bytes, which limits the connections.
	minDownload = 512 << 10
	// slowDownload is far above a round trip, and far below the time after which a store closes a silent connection.
	slowDownload = 5 * time.Second
)

// Budget is the memory with which the bulk jobs of a process overlap their requests. No job waits for it: one that gets
// nothing goes on with fewer requests. With a nil Budget, this package starts no goroutine, as the simulation requires.
type Budget struct {
	line *line

	mu          sync.Mutex
	used, limit int64
}

// line limits the bytes that are being downloaded ahead.
type line struct {
	mu            sync.Mutex
	flight, limit int64
}

// NewBudget returns a budget with a limit in bytes.
func NewBudget(limit int64) *Budget { return &Budget{limit: limit, line: &line{limit: firstFlight}} }

// SetLimit changes the limit. The jobs keep what they hold.
func (b *Budget) SetLimit(limit int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.limit = limit
}

// Prepaid returns the budget for downloads whose memory the caller has already taken.
func (b *Budget) Prepaid() *Budget {
	if b == nil {
		return nil
	}
	return &Budget{limit: math.MaxInt64, line: b.line}
}

// Used returns the bytes that the jobs hold.
func (b *Budget) Used() int64 {
	if b == nil {
		return 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// beginDownload reports whether the line has room for a download. If so, the caller must call endDownload.
func (l *line) beginDownload(bytes int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.flight >= l.limit {
		return false
	}
	l.flight += max(bytes, minDownload)
	return true
}

func (l *line) endDownload(bytes int64, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.flight -= max(bytes, minDownload)
	if took < slowDownload {
		l.limit = min(l.limit+bytes, maxFlight)
	} else {
		l.limit = max(l.limit-bytes, minFlight)
	}
}

// Share is what one job holds of a budget. It is not safe for concurrent use.
type Share struct {
	budget *Budget
	held   int64
}

// Share returns an empty share.
func (b *Budget) Share() *Share { return &Share{budget: b} }

// Held returns the size of the share.
func (s *Share) Held() int64 { return s.held }

// Take adds bytes to the share, or returns false. A job leaves as much free as it holds, so that the next one finds room.
func (s *Share) Take(bytes int64) bool {
	b := s.budget
	if b == nil {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if left := b.limit - b.used - bytes; left < s.held+bytes {
		return false
	}
	b.used += bytes
	s.held += bytes
	return true
}

// Release gives bytes back, but no more than the share has.
func (s *Share) Release(bytes int64) {
	if bytes = min(bytes, s.held); bytes == 0 {
		return
	}
	s.budget.mu.Lock()
	defer s.budget.mu.Unlock()
	s.budget.used -= bytes
	s.held -= bytes
}
