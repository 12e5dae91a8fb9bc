package icebergsink

import (
	"errors"
	"time"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
)

var defaultRetention = iceberg.Retention{MaxAge: 24 * time.Hour, MinAge: time.Hour, Most: 500, Least: 100}

func (s *sink) maintains() bool {
	if s.config[maintenanceOption] == "" {
		return !s.catalog.SelfMaintained()
	}
	return s.config.Bool(maintenanceOption)
}

// retention leaves out the table's own properties, which Expire applies.
func (t *table) retention() iceberg.Retention {
	retention := defaultRetention
	if age := milliseconds(t.sink.config[snapshotAgeOption]); age > 0 {
		retention.MinAge, retention.MaxAge = age, age
	}
	return retention
}

// expire removes old snapshots. Rows do not depend on that, so a failure is a warning, and the next commit tries again.
func (t *table) expire() {
	if !t.sink.maintains() {
		return
	}
	expired, err := t.loaded.Expire(t.ctx, t.retention(), t.sink.host.Now())
	if errors.Is(err, iceberg.ErrConflict) || t.ctx.Err() != nil {
		return
	}
	t.expiryError = err
	if err == nil && expired != t.loaded {
		_ = t.follow(expired) // if another writer has come between, the next commit finds that too
	}
	t.publish()
}
