// Package datagen implements a connector that generates random records, so that new users see data immediately.
//
// It understands the configuration of Confluent's Datagen connector. The records have the same fields as that
// connector's, but different values. Apart from timestamps, a record depends only on the seed, the task and the
// record's number. After a restart, a connector therefore continues as if it had not stopped.
package datagen

import (
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// Plugin returns the connector.
func Plugin(version string) *connect.Plugin {
	return &connect.Plugin{
		Class: "io.confluent.kafka.connect.datagen.DatagenConnector", Version: version, Source: newSource, Tasks: host.Numbered,
		Options: []connect.Option{
			{Name: "kafka.topic", Required: true, Importance: "HIGH", Doc: "The topic for the records."},
			{Name: "quickstart", Default: "orders", Allowed: slices.Sorted(maps.Keys(kinds)), AnyCase: true, Importance: "HIGH", Doc: "The kind of records to generate."},
			{Name: "max.interval", Type: connect.LongOption, Default: "500", Importance: "HIGH", Doc: "The longest pause between a task's records, in milliseconds. The average pause is half as long. With 0, a task writes as fast as it can.", Check: notNegative},
			{Name: "iterations", Type: connect.LongOption, Default: "-1", Importance: "HIGH", Doc: "The number of records that each task writes; -1 means no limit."},
			{Name: "random.seed", Type: connect.LongOption, Default: "0", Importance: "LOW", Doc: "Connectors with the same seed generate the same records."},
		},
		Others: []connect.OtherOptions{{Treatment: connect.Refused, Reason: "Gregor generates only the kinds of records in quickstart",
			Names: []string{"schema.string", "schema.filename", "schema.keyfield"}}},
	}
}

func notNegative(s string) error {
	if connect.Config.Int(connect.Config{"": s}, "") < 0 {
		return errors.New("it must not be negative")
	}
	return nil
}

// maxBatch is the maximum number of records in a batch.
const maxBatch = 1000

type source struct {
	topic      string
	kind       *kind
	task, seed int64
	next, last int64 // the next record's zero-based number, and the total number to write (-1 for no limit)
	interval   time.Duration
	due        time.Time // when the next record is due
}

func newSource(_ context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	s := &source{
		topic: config["kafka.topic"], kind: kinds[strings.ToLower(strings.TrimSpace(config["quickstart"]))], task: int64(config.Int(host.TaskOption)), seed: int64(config.Int("random.seed")),
		last: int64(config.Int("iterations")), interval: config.Milliseconds("max.interval"), due: time.Now(),
	}
	s.next, _ = positions(s.id())["current.iteration"].(int64)
	return s, nil
}

func (s *source) id() map[string]any { return map[string]any{"task.id": s.task} }

func (s *source) Close() error { return nil }

func (s *source) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	wait := time.Until(s.due)
	if s.last >= 0 && s.next >= s.last {
		wait = time.Minute // all records have been written
	}
	if wait > 0 {
		select {
		case <-ctx.Done():
			return nil, nil
		case <-time.After(wait):
		}
	}
	var records []connect.SourceRecord
	for now := time.Now(); len(records) < maxBatch && !s.due.After(now) && (s.last < 0 || s.next < s.last); s.next++ {
		random := rand.New(rand.NewPCG(uint64(s.seed), uint64(s.task)<<48+uint64(s.next)))
		pause := time.Duration(random.Float64() * float64(s.interval))
		value := s.kind.record(random, s.next, now)
		records = append(records, connect.SourceRecord{
			Record:   connect.Record{Topic: s.topic, KeySchema: s.kind.key().Schema, Key: value.Get(s.kind.key().Name), ValueSchema: s.kind.schema, Value: value, Timestamp: now},
			Source:   s.id(),
			Position: map[string]any{"task.generation": int64(0), "current.iteration": s.next + 1, "random.seed": s.seed},
		})
		s.due = s.due.Add(pause)
	}
	return records, nil
}
