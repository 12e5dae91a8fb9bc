package brokers

import (
	"log/slog"
	"sync"
	"time"
)

// Warnings logs conditions that last, each at most once in WarningInterval.
type Warnings struct {
	Logger *slog.Logger
	logged sync.Map // message -> time.Time
}

// WarningInterval is the time between two warnings with the same message.
const WarningInterval = time.Minute

// Log logs a warning if it is due.
func (w *Warnings) Log(message string, args ...any) {
	if w.IsDue(message) {
		w.Logger.Warn(message, args...)
	}
}

// IsDue reports whether the caller may log a message now.
func (w *Warnings) IsDue(message string) bool {
	last, logged := w.logged.LoadOrStore(message, time.Now())
	return !logged || time.Since(last.(time.Time)) >= WarningInterval && w.logged.CompareAndSwap(message, last, time.Now())
}
