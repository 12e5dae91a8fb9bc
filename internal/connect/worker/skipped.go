package worker

import (
	"log/slog"
	"sync"
	"time"
)

// A skipLog logs at most skipsLogged records one by one in each skipInterval, and then the number of the others.
const skipsLogged, skipInterval = 20, 10 * time.Second

// skipLog logs the records that a task skips. It keeps a topic full of bad records from filling the disk with log lines.
type skipLog struct {
	logger *slog.Logger

	mu    sync.Mutex
	count int         // records in this interval
	timer *time.Timer // ends the interval; nil if none has begun
}

func (l *skipLog) add(topic string, reason error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer == nil {
		l.timer = time.AfterFunc(skipInterval, l.flush)
	}
	if l.count++; l.count <= skipsLogged {
		l.logger.Warn("skipped a record", "topic", topic, "reason", reason)
	}
}

// flush ends the interval.
func (l *skipLog) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.count > skipsLogged {
		l.logger.Warn("skipped more records; set errors.log.enable=true to log each one", "count", l.count-skipsLogged)
	}
	l.count, l.timer = 0, nil
}
