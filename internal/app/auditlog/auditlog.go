// Package auditlog writes a node's audit events to rotating files and to a topic, and summarizes events that repeat.
package auditlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Log writes events to files in the data directory, and to a topic. Requests never wait for it: if it cannot keep
// up, it drops events, and a later entry records how many were dropped.
type Log struct {
	fs       vfs.FS
	name     string // the name of the current file; older files have the suffixes .1, .2 and so on
	maxBytes int64
	topic    *kit.Appender // nil for none
	logger   *slog.Logger

	queue     chan queued
	dropped   atomic.Int64
	lastError atomic.Pointer[error] // the most recent write error
	stop      chan struct{}
	stopped   chan struct{}

	// The fields below are owned by the run goroutine.
	file      vfs.File // nil if it is not open
	size      int64
	entries   int64
	reported  int64                        // the value of dropped as of the last report
	refused   map[api.AuditEvent]*repeated // denials in the last auditInterval
	recurring map[api.AuditEvent]*repeated // recurring changes in the last recurringInterval
}

type queued struct {
	api.AuditEvent
	time time.Time
}

// repeated is the state of an event that recurs.
type repeated struct {
	written int // how many of the events have their own entry
	times   int // how many others have occurred since the last entry
	change  any // of the latest event
}

const (
	auditFiles = 5
	// auditInterval is how often a recurring denial is written.
	auditInterval = time.Minute
	// recurringInterval is how often a recurring change is written. Such changes are routine and never end, so at the
	// rate of denials they would push all other entries out of the files.
	recurringInterval = time.Hour
	// maxRecurring is how many recurring changes get their own entry before the log only counts them.
	maxRecurring = 10
	// maxAuditQueue limits the number of events waiting to be written.
	maxAuditQueue = 1024
	// maxAuditRefusals limits the number of distinct denials, and of recurring changes, that are tracked for deduplication.
	maxAuditRefusals = 1000
)

// Open starts the audit log, or returns nil if it is disabled. own is the address at which this node reaches
// itself.
func Open(fs vfs.FS, dir string, l config.Layers, logger *slog.Logger, own string, dial kit.Dial) (*Log, error) {
	maxBytes, topic := l.Int("audit.log.max.bytes"), l.String("audit.topic")
	if maxBytes == 0 {
		if topic != "" {
			return nil, errors.New("audit.topic has no effect without an audit log: set audit.log.max.bytes, or remove audit.topic")
		}
		return nil, nil
	}
	log := newAuditLog(fs, dir, maxBytes, logger)
	if topic != "" {
		log.topic = kit.NewAppender(own, topic, dial)
	}
	go log.run()
	return log, nil
}

func newAuditLog(fs vfs.FS, dir string, maxBytes int64, logger *slog.Logger) *Log {
	return &Log{fs: fs, name: path.Join(dir, "audit.log"), maxBytes: maxBytes, logger: logger,
		queue: make(chan queued, maxAuditQueue), stop: make(chan struct{}), stopped: make(chan struct{}),
		refused: map[api.AuditEvent]*repeated{}, recurring: map[api.AuditEvent]*repeated{}}
}

// Add enqueues an event. It never blocks.
func (l *Log) Add(e api.AuditEvent) {
	select {
	case l.queue <- queued{e, time.Now()}:
	default:
		l.dropped.Add(1)
	}
}

// Close writes out the queued events and closes the file.
func (l *Log) Close() {
	if l != nil {
		close(l.stop)
		<-l.stopped
	}
}

func (l *Log) run() {
	defer close(l.stopped)
	ticker := time.NewTicker(auditInterval)
	defer ticker.Stop()
	slow := time.NewTicker(recurringInterval)
	defer slow.Stop()
	for {
		select {
		case e := <-l.queue:
			l.handle(e)
		case <-ticker.C:
			l.writeRepeated(l.refused)
			l.reportDropped()
		case <-slow.C:
			l.writeRepeated(l.recurring)
		case <-l.stop:
			for len(l.queue) > 0 {
				l.handle(<-l.queue)
			}
			l.writeRepeated(l.refused)
			l.writeRepeated(l.recurring)
			l.reportDropped()
			if l.file != nil {
				_ = l.file.Sync()
				_ = l.file.Release()
			}
			l.topic.Close()
			return
		}
	}
}

// handle writes an event. If an identical denial or failed login was already written in the last auditInterval, handle
// only counts the event, and writeRepeated writes the count later. The same holds for a change that keeps recurring.
func (l *Log) handle(e queued) {
	refusal := e.Type == api.AuditAuthorization || e.Type == api.AuditAuthentication || e.Type == api.AuditSecurity && !e.Granted
	if most := 1; refusal || e.Recurs != "" {
		key, seen, room := e.AuditEvent, l.refused, maxAuditRefusals
		if key.Change = nil; e.Recurs != "" {
			most, seen = maxRecurring, l.recurring
			if seen[key] == nil && len(seen) >= room { // from now on, a client's further groups count as one
				key.Recurs, room = "", 2*room
			}
		}
		switch known := seen[key]; {
		case known == nil && len(seen) < room:
			seen[key] = &repeated{written: 1}
		case known == nil:
		case known.written < most:
			known.written++
		default:
			known.times, known.change = known.times+1, e.Change
			return
		}
	}
	l.write(e, 1)
}

func (l *Log) writeRepeated(seen map[api.AuditEvent]*repeated) {
	for e, r := range seen { // any order
		if r.times == 0 {
			delete(seen, e)
			continue
		}
		e.Change = r.change
		l.write(queued{e, time.Now()}, r.times)
		r.times = 0
	}
}

func (l *Log) reportDropped() {
	dropped := l.dropped.Load()
	if n := dropped - l.reported; n > 0 {
		l.reported = dropped
		why := errors.New("events occurred faster than they could be written")
		if failed := l.lastError.Swap(nil); failed != nil {
			why = *failed
		}
		l.logger.Warn("the audit log is incomplete", "dropped", n, "error", why)
		l.write(queued{api.AuditEvent{Type: api.AuditSecurity, Subject: "AuditLog", Reason: fmt.Sprintf("%d entries were dropped", n)}, time.Now()}, 1)
	}
}

// write writes an entry. The field names follow CloudEvents.
func (l *Log) write(e queued, times int) {
	l.entries++
	line, err := json.Marshal(struct {
		SpecVersion string `json:"specversion"`
		ID          string `json:"id"`
		Source      string `json:"source"`
		Type        string `json:"type"`
		Time        string `json:"time"`
		Subject     string `json:"subject"`
		Data        any    `json:"data"`
	}{"1.0", fmt.Sprintf("%x-%d", e.time.UnixNano(), l.entries), "gregor", "gregor." + string(e.Type), e.time.UTC().Format("2006-01-02T15:04:05.000Z"), e.Subject, struct {
		api.AuditEvent
		Times int `json:"times"`
	}{e.AuditEvent, times}})
	if err == nil {
		err = l.append(append(line, '\n'))
	}
	if err != nil {
		l.failed(err)
	}
	if l.topic != nil {
		l.topic.Append(line, func(failure error) {
			if err == nil { // otherwise the entry was already counted as dropped
				l.failed(failure)
			}
		})
	}
}

// failed counts an entry that could not be written to the file or the topic.
func (l *Log) failed(err error) {
	l.lastError.Store(&err)
	l.dropped.Add(1)
}

// append writes to the current file. If the file is full, append rotates it first.
func (l *Log) append(line []byte) (err error) {
	if l.file == nil {
		if l.file, err = l.fs.Open(l.name); err == nil {
			if l.size, err = l.file.Size(); err != nil {
				_ = l.file.Release()
			}
		} else {
			l.file, err = l.fs.Create(l.name)
			l.size = 0
		}
		if err != nil {
			l.file = nil
			return err
		}
	}
	if l.size > 0 && l.size+int64(len(line)) > l.maxBytes {
		if err := l.rotate(); err != nil {
			return err
		}
	}
	n, err := l.file.WriteAt(line, l.size)
	if err == nil {
		l.size += int64(n)
	}
	return err
}

// Tail returns the end of the current file, up to the given number of bytes. Any goroutine may call it.
func (l *Log) Tail(most int64) ([]byte, error) {
	file, err := l.fs.Open(l.name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Release() }()
	size, err := file.Size()
	if err != nil {
		return nil, err
	}
	data := make([]byte, min(size, most))
	_, err = file.ReadAt(data, size-int64(len(data)))
	return data, err
}

func (l *Log) rotate() error {
	file := l.file
	l.file = nil
	if err := file.Release(); err != nil {
		return err
	}
	for i := auditFiles - 1; i > 0; i-- {
		from := l.name
		if i > 1 {
			from = fmt.Sprintf("%s.%d", l.name, i-1)
		}
		if _, err := l.fs.Size(from); err == nil {
			if err := l.fs.Rename(from, fmt.Sprintf("%s.%d", l.name, i)); err != nil {
				return err
			}
		}
	}
	created, err := l.fs.Create(l.name)
	if err == nil {
		l.file, l.size = created, 0
	}
	return err
}

// Dropped returns the number of entries that are missing from the log.
func (l *Log) Dropped() int64 { return l.dropped.Load() }
