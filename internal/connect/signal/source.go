// Package signal acts on Debezium's signals, which start, stop and pause incremental snapshots.
//
// A signal is a row inserted into a table, or a record in a topic. Acting on it means returning records that change the stored
// queue of snapshots. They are in the same batch as the position after the signal, so a signal takes effect exactly once.
package signal

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

// pauseField is the only field of the source partition that stores a pause.
const pauseField = host.PrivateField + "signal.pause"

// Queue is a connector's stored queue of snapshots.
type Queue interface {
	// Read returns the snapshots, the oldest first, once the worker has read what all batches so far have stored.
	Read() ([]incremental.Snapshot, error)
	// NewID returns an id that is greater than those of earlier requests, even with more text at its end.
	NewID() string
	// Cancellation returns the record that cancels a snapshot.
	Cancellation(id string) connect.SourceRecord
	// MakeRoom returns the records that remove the first snapshots that have ended, as far as that is necessary to add more.
	MakeRoom(queue []incremental.Snapshot, more int) (removals []connect.SourceRecord, fits bool)
	// Position returns what is stored for a source partition, or nil.
	Position(source map[string]any) map[string]any
}

// Source is a database's source that also acts on signals. Wrap and Pauses also work if it is nil.
type Source struct {
	inner  *incremental.Source
	db     debezium.Database
	config connect.Config
	queue  Queue
	logger *slog.Logger

	table string       // "" unless signals come from a table
	topic *topicReader // nil unless they come from a topic

	provisional  bool // db copies all tables itself, and other records would end its transaction
	tableChecked bool
	hasActed     bool // on a signal in the last batch

	// pausedAt is the id of the newest snapshot when a signal paused the queue, or "". The pause ends with that snapshot and
	// the older ones, so cancelling them does not leave later requests waiting.
	pausedAt string
	isPaused bool
}

// New returns the source for a configuration, or nil if that enables no signals. It is ready after Wrap.
func New(ctx context.Context, db debezium.Database, config connect.Config, queue Queue) *Source {
	s := &Source{db: db, config: config, queue: queue, table: debezium.SignalTable(config)}
	s.logger = cmp.Or(host.Of(ctx).Logger, slog.Default())
	if topic := debezium.SignalTopic(config); topic != "" {
		s.topic = startTopicReader(ctx, topic, config, queue.Position(topicPartition(topic)), s.logger)
	} else if config["signal.kafka.topic"] != "" {
		s.logger.Warn("signal.kafka.topic has no effect, because signal.enabled.channels lacks kafka")
	}
	if s.table == "" && s.topic == nil {
		return nil
	}
	s.pausedAt, _ = queue.Position(pauseRecord("").Source)["at"].(string)
	return s
}

func pauseRecord(at string) connect.SourceRecord {
	return host.Stored(pauseField, "snapshots", map[string]string{"at": at})
}

// Wrap returns a source that has the records of inner, which must run the snapshots of the same database.
func (s *Source) Wrap(inner *incremental.Source) connect.Source {
	if s == nil {
		return inner
	}
	s.inner = inner
	return s
}

// Pauses reports whether the snapshots of a queue must wait. Only the inner source's Poll may call it.
func (s *Source) Pauses(queue []incremental.Snapshot) bool {
	if s == nil {
		return false
	}
	s.isPaused = slices.ContainsFunc(queue, func(n incremental.Snapshot) bool { return !n.State.Ended() && n.ID <= s.pausedAt })
	return s.isPaused
}

// Poll implements connect.Source.
func (s *Source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	if s.hasActed { // a snapshot that was stopped or paused must write no further chunk
		if _, err := s.queue.Read(); err != nil {
			return nil, err
		}
		s.inner.Recheck()
		s.hasActed = false
	}
	records, err := s.inner.Poll(ctx)
	if len(records) > 0 {
		s.provisional = records[len(records)-1].Provisional
	}
	if mark, _ := s.db.Horizon().Get(); err != nil || s.provisional || mark == (debezium.Mark{}) {
		return records, err
	}
	signals := s.fromTable(ctx, records)
	if s.topic != nil {
		received := s.topic.poll()
		if received.err != nil {
			return nil, received.err
		}
		signals, records = append(signals, received.signals...), append(records, received.position...)
	}
	if len(signals) == 0 {
		return records, nil
	}
	changes, err := s.act(ctx, signals)
	if err != nil || ctx.Err() != nil {
		return nil, err
	}
	s.hasActed = true
	return append(records, changes...), nil
}

// tables returns the names of the tables that the connector follows.
func (s *Source) tables(ctx context.Context) ([]string, error) {
	reader, err := s.db.OpenChunks(ctx)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	return reader.Tables(ctx)
}

// Progress implements connect.Reporter.
func (s *Source) Progress() string {
	progress := s.inner.Progress()
	if progress == "" && s.isPaused {
		return "incremental snapshots are paused until a resume-snapshot signal"
	}
	return progress
}

// Close implements connect.Source.
func (s *Source) Close() error {
	if s.topic != nil {
		s.topic.close()
	}
	return s.inner.Close()
}
