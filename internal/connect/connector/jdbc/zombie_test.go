package jdbc_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// memoryNotes implements host.Notes for tasks that all believe that they own every partition.
type memoryNotes struct {
	notes map[connect.Partition]string
	batch []*connect.Record
}

func (m *memoryNotes) Origin(index int) host.Origin {
	r := m.batch[index]
	return host.Origin{Partition: connect.Partition{Topic: r.Topic}, Offset: *r.Offset, Timestamp: r.Timestamp}
}

func (m *memoryNotes) TopicID(string) string                                     { return "id" }
func (m *memoryNotes) Get(p connect.Partition) string                            { return m.notes[p] }
func (m *memoryNotes) Set(p connect.Partition, note string)                      { m.notes[p] = note }
func (m *memoryNotes) Commit(context.Context, map[connect.Partition]int64) error { return nil }

// deliver passes the offsets [from, to) to a sink, as its worker does. Each record has its offset, plus base, as its value.
func (m *memoryNotes) deliver(t *testing.T, sink connect.Sink, topic string, from, to, base int64) {
	t.Helper()
	m.batch = nil
	for offset := from; offset < to; offset++ {
		r := object(topic, "n", base+offset)
		r.Offset, r.Timestamp = &offset, time.Unix(base+offset, 0)
		m.batch = append(m.batch, r)
	}
	err := sink.Put(t.Context(), m.batch)
	if _, isRetry := errors.AsType[*connect.RetryError](err); isRetry {
		err = sink.Put(t.Context(), m.batch)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// testZombie lets a task go on writing after its successor has begun.
func testZombie(t *testing.T, s system) {
	s.run(t, "CREATE TABLE haunted (n int)")
	notes := &memoryNotes{notes: map[connect.Partition]string{}}
	options := map[string]string{"batch.size": "2"}
	zombie, successor := openSinkOn(t, host.Host{Notes: notes}, s, options), openSinkOn(t, host.Host{Notes: notes}, s, options)
	notes.deliver(t, zombie, "haunted", 0, 2, 0)
	notes.deliver(t, successor, "haunted", 0, 3, 0)
	notes.deliver(t, zombie, "haunted", 2, 6, 0)
	notes.deliver(t, successor, "haunted", 3, 7, 0)
	s.run(t, "DROP TABLE gregor_offsets")
	notes.deliver(t, successor, "haunted", 7, 8, 0)
	notes.deliver(t, zombie, "haunted", 6, 9, 0)
	s.expect(t, "SELECT n FROM haunted ORDER BY n", "0 1 2 3 4 5 6 7 8")
}

// testReplacedLog reads a cluster that was restored from a backup, with the group's offsets. New records reuse offsets.
func testReplacedLog(t *testing.T, s system) {
	s.run(t, "CREATE TABLE restored (n int)")
	notes := &memoryNotes{notes: map[connect.Partition]string{}}
	notes.deliver(t, openSinkOn(t, host.Host{Notes: notes}, s, nil), "restored", 0, 4, 0)
	sink := openSinkOn(t, host.Host{Notes: notes}, s, nil)
	notes.deliver(t, sink, "restored", 0, 2, 0)
	notes.deliver(t, sink, "restored", 2, 3, 10)
	notes.deliver(t, sink, "restored", 3, 5, 10)
	s.expect(t, "SELECT n FROM restored ORDER BY n", "0 1 2 3 12 13 14")
}
