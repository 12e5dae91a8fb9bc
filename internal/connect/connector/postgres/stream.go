package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// Positions in the log
//
// The database sends a transaction when it commits, so changes do not arrive in log order, and a single number cannot
// identify which of them the connector has written. Commits do arrive in order, so the position contains the LSN of the
// last commit. If the connector has written only part of the next transaction, the position also contains the
// transaction ID, the LSN of the last change written, and the number of changes written at that LSN, since one log
// entry can contain many rows.

// progress is a position in the log.
type progress struct {
	commit pglogrepl.LSN // the connector has written all transactions up to this commit
	xid    uint32        // the next transaction, if the connector has written part of it
	change pglogrepl.LSN // the LSN of the last written change of this transaction
	count  int64         // the number of written changes at this LSN
}

func progressOf(position map[string]any) progress {
	number := func(name string) int64 { n, _ := position[name].(int64); return n }
	if position["lsn_proc"] == nil { // the position of a snapshot, which includes all transactions before "lsn"
		return progress{commit: pglogrepl.LSN(max(number("lsn")-1, 0))}
	}
	return progress{pglogrepl.LSN(number("lsn_commit")), uint32(number("txId")), pglogrepl.LSN(number("lsn")), max(number("lsn_events_processed"), 1)}
}

func (p progress) position(messageType string, at time.Time) map[string]any {
	return map[string]any{
		"lsn_commit": int64(p.commit), "txId": int64(p.xid), "lsn": int64(p.change), "lsn_proc": int64(p.change), "lsn_events_processed": p.count,
		"messageType": messageType, "ts_usec": at.UnixMicro(),
	}
}

// lastChange is the position of the most recent change that produced a record.
type lastChange struct {
	progress
	messageType string
	committed   time.Time
}

// stream follows the log.
type stream struct {
	source  *source
	resume  progress // the stored position from which the connector resumed
	now     progress // the position of the current change
	reached progress // what the connector has written; ahead of s.now while the database resends changes
	last    lastChange
	tables  map[uint32]*table

	metadata       *debezium.Transactions
	shared         sharedKeys
	incomplete     incomplete
	readsUnchanged bool
	transaction    *pglogrepl.BeginMessage // nil between two transactions
	done           bool                    // whether the connector wrote the transaction before its last restart

	returned     pglogrepl.LSN // the changes up to here have been returned, or are in the batch being read
	confirmation confirmation
	reported     time.Time
	stored       pglogrepl.LSN // the value of s.returned in the last batch's position
	storedAt     time.Time     // when that batch was complete; zero if the database is waiting for a confirmation

	truncation *pglogrepl.XLogData // it begins the next batch; see debezium.Truncation
	truncates  bool                // the batch has one

	backlog bool       // the last batch was full
	next    *nextBatch // if not nil, the read-ahead goroutine owns the fields above, except confirmation
}

// reportInterval is how often the connector reports its progress to the database.
const reportInterval = 5 * time.Second

// follow starts reading the log.
func (s *source) follow(ctx context.Context, position map[string]any) error {
	s.stream = &stream{source: s, resume: progressOf(position), tables: map[uint32]*table{}, metadata: s.changes.Transactions(position)}
	s.stream.now, s.stream.reached = s.stream.resume, s.stream.resume
	s.stream.readsUnchanged = readsUnchanged(s.config)
	if err := s.streamed.addRunning(ctx, s.catalog.conn); err != nil {
		return err
	}
	return pglogrepl.StartReplication(ctx, s.replication, s.config["slot.name"], 0, pglogrepl.StartReplicationOptions{PluginArgs: []string{
		"proto_version '1'", "publication_names '" + strings.ReplaceAll(identifier(s.config["publication.name"]), "'", "''") + "'",
	}})
}

// read waits for changes, and returns them.
func (s *stream) read(ctx context.Context) ([]connect.SourceRecord, error) {
	batch, changes, watch := s.source.batch, s.source.changes, s.source.watch
	// Use read deadlines: creating a context with a timeout for each message would add about 10% overhead.
	socket := s.source.replication.Conn()
	defer context.AfterFunc(ctx, func() { _ = socket.SetReadDeadline(time.Now()) })()
	reportEvery := min(reportInterval, s.source.sessions.Heartbeat())
	s.truncates = false
	if first := s.truncation; first != nil {
		s.truncation = nil
		if err := s.apply(ctx, *first); err != nil {
			return nil, err
		}
	}
	for !s.isFull() {
		wait := time.Until(s.reported.Add(reportEvery))
		if len(batch.Records) > 0 {
			wait = time.Millisecond // the batch has records, so wait only for changes that follow immediately
		} else if !time.Now().Before(watch.due) {
			if err := watch.look(ctx, ""); err != nil {
				return nil, err
			}
			continue
		} else if beat := changes.Heartbeat(s.reached.position("COMMIT", time.Now())); beat != nil {
			s.source.runHeartbeatQuery(ctx)
			batch.Add(0, beat...)
			continue
		} else if watch.hasNews() || s.returned > s.stored && time.Since(s.storedAt) >= reportInterval { // so that the slot can advance
			batch.Add(0, connect.SourceRecord{Source: changes.Source, Position: s.reached.position("COMMIT", time.Now())})
			s.reported = time.Time{} // report as soon as the worker has stored the position
			continue
		} else if wait <= 0 {
			if err := s.report(ctx); err != nil {
				return nil, err
			}
			continue
		} else {
			wait = changes.UntilHeartbeat(min(wait, time.Until(watch.due)))
			if s.returned > s.stored {
				wait = min(wait, time.Until(s.storedAt.Add(reportInterval)))
			}
		}
		if err := cmp.Or(socket.SetReadDeadline(time.Now().Add(wait)), ctx.Err()); err != nil {
			return nil, err
		}
		message, err := s.source.replication.ReceiveMessage(context.Background())
		switch {
		case pgconn.Timeout(err) && ctx.Err() == nil:
			if len(batch.Records) > 0 {
				return s.take(ctx)
			}
			continue
		case err != nil:
			return nil, err
		}
		switch m := message.(type) {
		case *pgproto3.CopyData:
			if err := s.receive(ctx, m.Data); err != nil {
				return nil, err
			}
		case *pgproto3.ErrorResponse:
			return nil, pgconn.ErrorResponseToPgError(m)
		}
	}
	return s.take(ctx)
}

func (s *stream) isFull() bool {
	return s.source.batch.Full() || s.incomplete.isFull() || s.truncation != nil
}

// take returns the batch's records. It sets a position only on the last one, because the worker ignores the positions
// of the others.
func (s *stream) take(ctx context.Context) ([]connect.SourceRecord, error) {
	s.backlog = s.isFull() && !s.truncates // KeepAlive needs the connection
	if err := s.completeRows(ctx); err != nil {
		return nil, err
	}
	records := s.source.batch.Take()
	last := &records[len(records)-1]
	if last.Position == nil { // heartbeats already have one
		last.Position = s.last.position(s.last.messageType, s.last.committed)
	}
	s.stored, s.storedAt = s.returned, time.Now()
	last.Position[confirmableField] = int64(max(s.returned, s.source.confirmable))
	last.Position[slotField] = s.source.config["slot.name"]
	last.Position[timelineField] = s.source.timeline
	s.metadata.Store(last.Position)
	return s.source.watch.appendNews(records), nil
}

// KeepAlive implements debezium.Waiter.
func (s *source) KeepAlive(ctx context.Context) error {
	return explain(s.sessions.Explain(s.stream.report(ctx)))
}

// runHeartbeatQuery runs heartbeat.action.query. No change depends on it, so an error does not stop the task.
func (s *source) runHeartbeatQuery(ctx context.Context) {
	if sql := s.config["heartbeat.action.query"]; sql != "" {
		if _, err := query(ctx, s.catalog.conn, sql); err != nil && ctx.Err() == nil {
			s.logger.Warn("heartbeat.action.query failed", "error", err)
		}
	}
}

// report sends the connector's progress to the database. Without reports, the database closes the connection after a
// minute (wal_sender_timeout). Until the end of the first transaction, the reported position is 0, which does not move
// the replication slot. The reply tells an idle database from a dead connection.
func (s *stream) report(ctx context.Context) error {
	s.reported = time.Now()
	update := pglogrepl.StandbyStatusUpdate{WALWritePosition: s.confirmation.lsn(), ReplyRequested: true}
	return pglogrepl.SendStandbyStatusUpdate(ctx, s.source.replication, update)
}

func (s *stream) receive(ctx context.Context, data []byte) error {
	switch data[0] {
	case pglogrepl.PrimaryKeepaliveMessageByteID:
		m, err := pglogrepl.ParsePrimaryKeepaliveMessage(data[1:])
		if err != nil {
			return err
		}
		if s.transaction == nil && len(s.source.batch.Records) == 0 { // the log up to here has no changes for the connector
			s.returned = max(s.returned, m.ServerWALEnd)
		}
		if s.transaction == nil {
			s.source.batch.Reach(debezium.Mark{Offset: uint64(m.ServerWALEnd)})
		}
		if m.ReplyRequested {
			s.storedAt = time.Time{} // a database that shuts down waits until everything is confirmed
			return s.report(ctx)
		}
	case pglogrepl.XLogDataByteID:
		m, err := pglogrepl.ParseXLogData(data[1:])
		if err != nil {
			return err
		}
		s.source.batch.Add(len(m.WALData)) // counts the bytes, to limit the size of the batch
		return s.apply(ctx, m)
	}
	return nil
}

func (s *stream) apply(ctx context.Context, data pglogrepl.XLogData) error {
	if m := parseInsert(data.WALData); m != nil {
		return s.change(ctx, data.WALStart, m.RelationID, "c", "INSERT", 0, nil, m.Tuple)
	}
	message, err := pglogrepl.Parse(data.WALData)
	if err != nil {
		return err
	}
	switch m := message.(type) {
	case *pglogrepl.BeginMessage:
		s.transaction, s.done = m, m.FinalLSN <= s.resume.commit
		s.now = progress{commit: s.now.commit, xid: m.Xid}
		return s.source.streamed.add(ctx, s.source.catalog.conn, m.Xid)
	case *pglogrepl.CommitMessage:
		end := s.metadata.End(s.transactionID(), m.CommitTime)
		s.transaction, s.shared = nil, sharedKeys{}
		s.now.commit = max(s.now.commit, m.CommitLSN)
		if s.now.commit > s.resume.commit {
			s.reached = s.now
		}
		if end != nil {
			s.last = lastChange{s.reached, "COMMIT", m.CommitTime}
			s.source.batch.Add(0, end...)
		}
		s.returned = max(s.returned, m.TransactionEndLSN)
		s.source.batch.Reach(debezium.Mark{Offset: uint64(m.TransactionEndLSN)})
	case *pglogrepl.RelationMessage:
		return s.define(ctx, m)
	case *pglogrepl.InsertMessage:
		return errors.New("the database sent a malformed insert message")
	case *pglogrepl.UpdateMessage:
		return s.change(ctx, data.WALStart, m.RelationID, "u", "UPDATE", m.OldTupleType, m.OldTuple, m.NewTuple)
	case *pglogrepl.DeleteMessage:
		return s.change(ctx, data.WALStart, m.RelationID, "d", "DELETE", m.OldTupleType, m.OldTuple, nil)
	case *pglogrepl.TruncateMessage:
		if len(s.source.batch.Records) > 0 {
			data.WALData = slices.Clone(data.WALData)
			s.truncation = &data
			return nil
		}
		for _, id := range m.RelationIDs {
			if err := s.change(ctx, data.WALStart, id, "t", "TRUNCATE", 0, nil, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

// define updates the definition of a table. The database sends a table's columns before the first change to that table,
// and again when the columns have changed.
func (s *stream) define(ctx context.Context, m *pglogrepl.RelationMessage) error {
	delete(s.tables, m.RelationID)
	if s.transaction != nil && !s.done {
		s.source.watch.noteName(m, s.transaction.FinalLSN)
	}
	if !s.source.follows(m.Namespace, m.RelationName) {
		return nil
	}
	withheld, err := s.withhold(ctx, m)
	if err != nil {
		return err
	}
	isCurrent, err := s.catchUp(ctx, m)
	if err != nil {
		return err
	}
	ancestors, err := s.source.catalog.ancestors(ctx, m.RelationID) // first, because the table could be dropped in between
	if err != nil {
		return err
	}
	// The message includes neither defaults nor nullability. The catalog has both, but the table may have been altered
	// since the change that the message describes.
	present, key, err := s.source.catalog.columns(ctx, m.RelationID)
	if err != nil {
		return err
	}
	columns := make([]definition, len(m.Columns))
	var identity []string // the columns that the database sends of an old row
	for i, c := range m.Columns {
		columns[i] = definition{name: c.Name, typeID: c.DataType, modifier: c.TypeModifier}
		if c.Flags == 1 {
			identity = append(identity, c.Name)
		}
		for _, p := range present {
			if p.name == c.Name {
				columns[i].notNull, columns[i].ifUnset = p.notNull, p.ifUnset
			}
		}
	}
	flagsKey, err := s.source.catalog.flagsKey(ctx, m)
	if err != nil {
		return err
	}
	if flagsKey {
		key = loggedKey(columns, identity, present, key)
		for i, c := range m.Columns {
			columns[i].notNull = columns[i].notNull || c.Flags == 1
		}
	}
	if len(present) == 0 && len(ancestors) == 0 {
		if ancestors, err = s.source.catalog.possibleAncestors(ctx, columns); err != nil {
			return err
		}
	}
	r := relation{m.RelationID, m.Namespace, m.RelationName, ancestors}
	s.source.watch.asAdded(r, columns)
	t, err := s.source.newTable(ctx, r, columns, key)
	if err != nil {
		return err
	}
	t.isCurrent, t.withheld, t.identity = isCurrent, withheld, identity
	if m.ReplicaIdentity == 'f' && key != nil && slices.Equal(t.key, key) {
		if t.deferrable, err = s.source.catalog.hasDeferrableKey(ctx, m.RelationID); err != nil {
			return err
		}
	}
	if err := s.source.narrowIdentity(ctx, t, m.ReplicaIdentity == 'f'); err != nil {
		return err
	}
	if len(identity) > 0 && t.unidentified() != nil {
		s.source.logger.Warn("changes of a table's key are not reported", "problem", t.unidentified())
	}
	s.tables[m.RelationID] = t
	return nil
}

// change adds the records for a change, unless the connector wrote them before its last restart.
func (s *stream) change(ctx context.Context, at pglogrepl.LSN, relation uint32, op, messageType string, oldType uint8, old, row *pglogrepl.TupleData) error {
	if at == s.now.change {
		s.now.count++
	} else {
		s.now.change, s.now.count = at, 1
	}
	r := s.resume
	written := s.done || r.xid == s.now.xid && (at < r.change || at == r.change && s.now.count <= r.count)
	t := s.tables[relation]
	if t != nil {
		oldType = t.fit(oldType, old, row)
	}
	var stays stayer
	if t != nil && t.deferrable && !s.done {
		stays = s.shared.apply(t, old, row)
	}
	if t == nil || written {
		return nil
	}
	m := moment{time: s.transaction.CommitTime, lsn: at, xid: s.transaction.Xid, snapshot: "false"}
	if s.now.commit != 0 {
		m.previous = strconv.FormatUint(uint64(s.now.commit), 10)
	}
	if op == "t" {
		s.markTruncation(t, m)
	}
	if s.source.changes.Skips(op) || op == "t" && !s.source.changes.SendsTruncateEvents() {
		return nil
	}
	if !t.hasRecord || !t.hasRow && row != nil {
		t.hasRow = row != nil
		if err := s.source.watch.noteRecord(ctx, t, s.transaction); err != nil {
			return err
		}
		t.hasRecord = true
	}
	complete := []*pglogrepl.TupleData{row}
	if oldType == pglogrepl.UpdateMessageTupleTypeOld {
		complete = append(complete, old)
	}
	t, err := s.allowNulls(ctx, relation, complete)
	if err != nil {
		return err
	}
	records := s.records(t, op, oldType, old, row, s.source.origin(t, m))
	restored, err := s.restore(ctx, t, old, stays, m)
	if err != nil {
		return err
	}
	records = append(records, restored...)
	s.last = lastChange{s.now, messageType, s.transaction.CommitTime}
	s.source.batch.Add(0, s.metadata.Add(s.transactionID(), s.transaction.CommitTime, t.Table, records)...)
	s.reached = s.now
	return nil
}

// markTruncation has a table's rows deleted, or else reports the table, unless its topic has no records.
func (s *stream) markTruncation(t *table, m moment) {
	mark, mismatch := s.source.changes.MarkTruncation(t.Table, s.source.origin(t, m), m.lsn.String())
	if d := s.source.watch.tables[t.String()]; mismatch != nil && d != nil && !d.Empty {
		s.source.watch.report(*mismatch)
	}
	if mark != nil {
		s.source.batch.Add(0, mark...)
		s.last, s.reached, s.truncates = lastChange{s.now, "TRUNCATE", m.time}, s.now, true
	}
}

// fit removes the withheld columns from the rows of a change, and returns what the old row really is: the database calls it
// whole if the partitioned table has REPLICA IDENTITY FULL, even if the partition has logged only its key.
func (t *table) fit(oldType uint8, old, row *pglogrepl.TupleData) uint8 {
	if old != nil {
		old.Columns = without(old.Columns, t.withheld)
	}
	if row != nil {
		row.Columns = without(row.Columns, t.withheld)
	}
	if old != nil && len(t.narrow) > 0 {
		return pglogrepl.UpdateMessageTupleTypeKey
	}
	return oldType
}

// transactionID returns the current transaction's id for its metadata: its number and the LSN of its commit.
func (s *stream) transactionID() string {
	if s.metadata == nil {
		return ""
	}
	return fmt.Sprintf("%d:%d", s.transaction.Xid, uint64(s.transaction.FinalLSN))
}

// allowNulls returns a table definition that fits the given rows. The catalog may show a column as NOT NULL although a
// row predates that constraint. If the row has NULL in that column, allowNulls replaces the table with one in which the
// column is optional, because converters would otherwise reject the row.
func (s *stream) allowNulls(ctx context.Context, relation uint32, rows []*pglogrepl.TupleData) (*table, error) {
	t := s.tables[relation]
	found := false
	for _, row := range rows {
		for _, c := range t.columns {
			if row != nil && !c.schema.Optional && row.Columns[c.index].DataType == pglogrepl.TupleDataTypeNull {
				t.definitions[c.index].notNull, found = false, true
			}
		}
	}
	if !found {
		return t, nil
	}
	wider, err := s.source.newTable(ctx, t.relation, t.definitions, t.key)
	if err == nil {
		wider.inStream, s.tables[relation] = t.inStream, wider
		s.source.watch.noteOptional(wider)
	}
	return wider, err
}
