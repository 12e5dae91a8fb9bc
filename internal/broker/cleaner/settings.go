package cleaner

import (
	"math"

	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

const (
	threadsKey    = "log.cleaner.threads"
	bufferKey     = "log.cleaner.dedupe.buffer.size"
	loadFactorKey = "log.cleaner.io.buffer.load.factor"
	rateKey       = "log.cleaner.io.max.bytes.per.second"
)

const (
	// The default buffer is 1/budgetShare of the memory budget, and so a tenth of the machine's memory.
	budgetShare      = 4
	minDefaultBuffer = 32 << 20
	// By default, a node has only as many threads as get threadBuffer bytes each. Memory helps a large table more.
	threadBuffer = 256 << 20
	// The internal topics have 1/internalShare of the buffer.
	internalShare = 8
)

// Machine is what the defaults follow. With the zero value, they are Kafka's.
type Machine struct {
	Cores        int
	MemoryBudget int64 // in bytes
}

// Settings holds the effective values of the configs.
type Settings struct {
	Shares
	BytesPerSecond float64 // 0 for no limit
}

// Shares determines the memory that a run gets.
type Shares struct {
	Threads     int // without that of the internal topics; 0 stops it, too
	BufferBytes int64
	LoadFactor  float64
}

// SettingsFrom reads a node's configs. Earlier releases accepted any number, so a senseless one means the default.
func SettingsFrom(l config.Layers, m Machine) (s Settings) {
	switch {
	case l.IsSet(bufferKey) && l.Int(bufferKey) > 0:
		s.BufferBytes = l.Int(bufferKey)
	case m.MemoryBudget > 0:
		s.BufferBytes = max(m.MemoryBudget/budgetShare, minDefaultBuffer)
	default:
		s.BufferBytes = storage.DefaultMapBytes
	}
	s.Threads = max(min(m.Cores/storage.CompactionShare, int(s.BufferBytes/threadBuffer)), 1)
	if l.IsSet(threadsKey) {
		s.Threads = int(l.Int(threadsKey))
	}
	s.LoadFactor = storage.DefaultLoadFactor
	if factor := l.Float(loadFactorKey); factor > 0 && factor < 1 {
		s.LoadFactor = factor
	}
	if rate := l.Float(rateKey); rate > 0 && rate < math.MaxInt64 {
		s.BytesPerSecond = rate
	}
	return s
}

// mapBytes returns one thread's part of the buffer.
func (s Shares) mapBytes(internal bool) int64 {
	reserved := s.BufferBytes / internalShare
	if internal {
		return reserved
	}
	return (s.BufferBytes - reserved) / int64(s.Threads)
}
