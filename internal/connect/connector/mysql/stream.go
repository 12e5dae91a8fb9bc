package mysql

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// stream follows the binary log.
type stream struct {
	source  *source
	syncer  *replication.BinlogSyncer
	events  *replication.BinlogStreamer
	parser  *replication.BinlogParser
	payload *payload // the rest of a compressed transaction, or nil
	// payloadEnd is where it ends. Its events have no positions.
	payloadEnd debezium.Mark

	checksum int // the size of each event's checksum

	resume   place // the stored position from which the connector resumed; cleared after the first transaction
	now      place // the position of the current event
	reached  place // how far the connector has written changes; ahead of s.now while the database resends changes
	stored   place // the last position that read returned
	storedAt time.Time

	gtids  mysql.GTIDSet // the GTIDs of all transactions before the current one, or nil
	gtid   mysql.GTIDSet // the GTID of the current transaction, or nil
	begun  bool          // whether a transaction has begun since the connector started
	thread int64         // the connection that executed the current transaction, or 0

	// The log can contain rolled-back changes, so the connector holds back a transaction's changes until the
	// transaction ends. If the changes do not fit in one batch, it returns them early.
	changed    *table         // a table that the current transaction has changed, or nil
	savepoints map[string]int // the batch length at each savepoint; "" is the point before the first change

	cascades   cascades
	truncation []byte // an event that may be one, and begins the next batch; see debezium.Truncation

	known  map[string]*table // by table description in the binary log; nil for excluded tables
	tables map[uint64]*table // by table ID in the binary log
}

// storeInterval is how often the connector stores its position even if none of its tables changed. Otherwise, it might
// later need a part of the binary log that the database has purged.
const storeInterval = 10 * time.Second

// follow starts reading the binary log.
func (s *source) follow(from place) error {
	n := &stream{source: s, resume: from, now: from, reached: from, parser: replication.NewBinlogParser(), known: map[string]*table{}, tables: map[uint64]*table{}, savepoints: map[string]int{}}
	n.cascades.source = s
	flavor := mysql.MySQLFlavor
	if s.catalog.mariadb {
		flavor = mysql.MariaDBFlavor
	}
	n.parser.SetFlavor(flavor)
	n.parser.SetTimestampStringLocation(time.UTC)
	n.parser.SetRowsEventDecodeFunc(n.decodeRows)
	var err error
	if n.syncer, err = s.newSyncer(flavor, n.identify); err != nil {
		return err
	}
	s.stream = n
	if from.gtids != "" {
		if n.gtids, err = mysql.ParseGTIDSet(flavor, from.gtids); err == nil {
			n.events, err = n.syncer.StartSyncGTID(n.gtids.Clone())
			return err
		}
		n.gtids, n.now.gtids, n.reached.gtids = nil, "", "" // a set that does not advance must not be stored again
	}
	if from.begin > math.MaxUint32 {
		return fmt.Errorf("the binary log %s is larger than 4 GiB, and the protocol cannot address positions beyond that; enable GTIDs on the server", from.file)
	}
	n.events, err = n.syncer.StartSync(mysql.Position{Name: from.file, Pos: uint32(from.begin)})
	if err != nil {
		return err
	}
	return n.checkOwner(from)
}

func (s *stream) close() {
	s.syncer.Close()
	if s.payload != nil {
		s.payload.close()
	}
}

// read waits for changes, and returns them.
func (s *stream) read(ctx context.Context) ([]connect.SourceRecord, error) {
	batch, changes := s.source.batch, s.source.changes
	for !batch.Full() {
		wait := time.Millisecond // if there are records, wait only for those that follow immediately
		if len(batch.Records) == 0 {
			if err := s.source.coverage.watch(ctx); err != nil {
				return nil, err
			}
			if beat := changes.Heartbeat(s.reached.position()); beat != nil {
				s.source.runHeartbeatQuery(ctx)
				batch.Add(0, beat...)
			}
			if s.reached != s.stored && time.Since(s.storedAt) >= storeInterval || s.source.history.isDue() {
				batch.Add(0, connect.SourceRecord{Source: changes.Source, Position: s.reached.position()})
			}
			if len(batch.Records) == 0 {
				wait = changes.UntilHeartbeat(storeInterval)
			}
		} else if s.changed != nil {
			wait = patience
		}
		event, err := s.next(ctx, wait)
		if err != nil {
			return nil, err
		}
		if len(batch.Records) > 0 && mayTruncate(event) {
			s.truncation = event
			break
		}
		if event != nil {
			batch.Add(len(event)) // counts the bytes, to limit the size of the batch
			err = s.handle(ctx, event)
		} else if len(batch.Records) > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
	}
	return s.take(), nil
}

// mayTruncate reports whether an event, which can be nil, may be a TRUNCATE. Such a statement is short.
func mayTruncate(event []byte) bool {
	return event != nil && replication.EventType(event[4]) == replication.QUERY_EVENT && len(event) < 1<<20 &&
		bytes.Contains(bytes.ToUpper(event), []byte("TRUNCATE"))
}

// take returns the batch, with all that a restarted task needs to go on after it.
func (s *stream) take() []connect.SourceRecord {
	batch, history := s.source.batch, s.source.history
	s.stored, s.storedAt = s.reached, time.Now()
	s.returned(len(batch.Records))
	if history.isDue() {
		batch.Add(0, connect.SourceRecord{Source: s.source.changes.Source, Position: s.reached.position()})
	}
	s.source.transactions.Store(batch.Records[len(batch.Records)-1].Position)
	batch.Add(0, history.take()...)
	return batch.Take()
}

// runHeartbeatQuery runs heartbeat.action.query. No change depends on it, so an error does not stop the task.
func (s *source) runHeartbeatQuery(ctx context.Context) {
	if sql := s.config["heartbeat.action.query"]; sql != "" {
		if _, err := s.catalog.db.ExecContext(ctx, sql); err != nil && ctx.Err() == nil {
			s.logger.Warn("heartbeat.action.query failed", "error", err)
		}
	}
}

// returned updates the savepoints when the first count records leave the batch. It drops savepoints that precede any of
// those records, because a rollback to such a savepoint could no longer remove the records.
func (s *stream) returned(count int) {
	for name, before := range s.savepoints {
		if before < count {
			delete(s.savepoints, name)
		} else {
			s.savepoints[name] = before - count
		}
	}
}

// next returns the next event, or nil if none arrives in time.
func (s *stream) next(ctx context.Context, wait time.Duration) ([]byte, error) {
	if event := s.truncation; event != nil {
		s.truncation = nil
		return event, nil
	}
	for {
		if s.payload != nil {
			event, err := s.payload.next()
			if !errors.Is(err, io.EOF) {
				return event, err
			}
			s.payload.close()
			s.payload = nil
			s.source.batch.Reach(s.payloadEnd)
		}
		event, err := s.receive(ctx, wait)
		if err != nil || event == nil || event.Header.EventType != replication.TRANSACTION_PAYLOAD_EVENT {
			if event == nil {
				return nil, err
			}
			return event.RawData, err
		}
		s.payloadEnd = markAt(s.now.file, uint64(event.Header.LogPos))
		if s.payload, err = newPayload(event.RawData, s.checksum); err != nil {
			return nil, err
		}
	}
}

func (s *stream) receive(ctx context.Context, wait time.Duration) (*replication.BinlogEvent, error) {
	if received := s.events.DumpEvents(); len(received) > 0 { // at most one event; avoids a costly timer
		return received[0], nil
	}
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	event, err := s.events.GetEvent(limited)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil, nil
	}
	return event, err
}

// parse decodes an event.
func (s *stream) parse(event []byte) (parsed *replication.BinlogEvent, err error) {
	defer func() {
		if p := recover(); p != nil { // the library panics if an event is invalid
			err = fmt.Errorf("%v", p)
		}
		if err != nil {
			err = fmt.Errorf("decode an event of type %d after position %d of %s: %.1000s", event[4], s.now.begin, s.now.file, cause(err))
		}
	}()
	if s.source.catalog.mariadb && replication.EventType(event[4]) == replication.TABLE_MAP_EVENT {
		return s.parser.Parse(withPlainTypes(event))
	}
	return s.parser.Parse(event)
}

// cause returns the message of a library error without the event's contents. The contents must not be logged, and they
// can be so long that the useful part of the message would be cut off.
func cause(err error) string {
	message := err.Error()
	var invalid *replication.EventError
	if errors.As(err, &invalid) {
		message = invalid.Err
	}
	message, _, _ = strings.Cut(message, ", data ") // after a panic, the message itself contains the rows
	return message
}

// decodeRows decodes the rows of an event, unless its table is excluded and causes no cascades.
func (s *stream) decodeRows(e *replication.RowsEvent, data []byte) error {
	at, err := e.DecodeHeader(data)
	if err != nil || s.tables[e.TableID] == nil && !s.cascades.needsRows(e) {
		return err
	}
	if e.Type() != replication.EnumRowsEventTypeUnknown { // a partial update has its own form for JSON, and fails later
		keepDocumentsBinary(e.Table)
	}
	if err := e.DecodeData(at, data); err != nil && s.tables[e.TableID] == nil {
		e.Rows = nil // any column may have changed
	} else if err != nil {
		return fmt.Errorf("rows of %s: %w", s.tables[e.TableID], err)
	}
	return nil
}
