package worker

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
)

// tolerance decides what a task does with bad records.
type tolerance struct {
	tolerant              bool // bad records are skipped
	logErrors, logRecords bool
	logger                *slog.Logger
	activity              *Activity
	skipped               *skipLog
}

func (t *task) newTolerance(config connect.Config) *tolerance {
	return &tolerance{
		tolerant:   config["errors.tolerance"] == "all",
		logErrors:  config.Bool("errors.log.enable"),
		logRecords: config.Bool("errors.log.include.messages"),
		logger:     t.logger,
		activity:   t.activity,
		skipped:    &t.skipped,
	}
}

// skip counts and logs a record that a transformation has left out.
func (t *tolerance) skip(topic string, reason error) {
	t.activity.Skipped.Add(1)
	t.skipped.add(topic, reason)
}

// tolerate counts and logs a record's error, and reports whether the task can skip the record. For a
// *connect.RetryError, it just returns false, because the record may be valid.
func (t *tolerance) tolerate(err error, topic string, record any) bool {
	var temporary *connect.RetryError
	if errors.As(err, &temporary) {
		return false
	}
	t.activity.Errors.Add(1)
	t.activity.LastError.Store(time.Now().UnixMilli())
	if t.tolerant {
		t.activity.Skipped.Add(1)
	}
	if t.logErrors {
		t.activity.Logged.Add(1)
		attributes := []any{"topic", topic, "error", err}
		if t.logRecords {
			attributes = append(attributes, "record", excerpt(record))
		}
		t.logger.Error("cannot process a record", attributes...)
	} else if t.tolerant {
		t.skipped.add(topic, err)
	}
	return t.tolerant
}

// excerpt returns the beginning of a record as text.
func excerpt(record any) string {
	if r, ok := record.(*kgo.Record); ok {
		return fmt.Sprintf("key %.1000q, value %.1000q", r.Key, r.Value)
	}
	text := fmt.Sprint(record)
	return text[:min(len(text), 1000)]
}
