package disk

// Pebble writes its files in the background. If that fails, as on a full volume, it tries again at once and for ever, and tells only
// its event listener. Writes then block when the memtables are full. The task continues by itself once the volume works again, so
// all that is needed is to say why it waits, and to spare the processor meanwhile.

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	// retryPause is the time between two attempts. Pebble holds the database's lock during it.
	retryPause = 250 * time.Millisecond
	// troubleLasts is how long after the last failed attempt the volume counts as working again.
	troubleLasts = 3 * time.Second
	// reminderInterval is the time between two warnings of the same trouble.
	reminderInterval = time.Minute
)

// Trouble is the latest failure of the background writes of some databases. It is safe for concurrent use.
type Trouble struct {
	Logger *slog.Logger // may be nil

	mu       sync.Mutex
	err      error
	at       time.Time
	loggedAt time.Time
}

// Err returns why the databases cannot write their files, or nil if they can.
func (t *Trouble) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.at) > troubleLasts {
		return nil
	}
	return t.err
}

func (t *Trouble) note(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := time.Since(t.at) > troubleLasts
	t.err, t.at = err, time.Now()
	if t.Logger != nil && (isNew || time.Since(t.loggedAt) >= reminderInterval) {
		t.loggedAt = t.at
		t.Logger.Warn("cannot write the state to disk; retrying", "error", err, "remedy", "free space on that volume, or repair it")
	}
}

// backgroundError runs on a goroutine of Pebble.
func (d *database) backgroundError(err error) {
	d.budget.trouble.note(fmt.Errorf("state directory %s: %w", d.dir, err))
	time.Sleep(retryPause)
}
