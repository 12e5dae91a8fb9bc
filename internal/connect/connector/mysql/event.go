package mysql

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// handle processes an event. It adds the resulting change records to the batch.
func (s *stream) handle(ctx context.Context, event []byte) error {
	parsed, err := s.parse(event)
	if err != nil {
		return err
	}
	h := parsed.Header
	start := s.startOf(h)
	switch e := parsed.Event.(type) {
	case *replication.FormatDescriptionEvent:
		s.checksum = 0
		if e.ChecksumAlgorithm == replication.BINLOG_CHECKSUM_ALG_CRC32 {
			s.checksum = replication.BinlogChecksumLength
		}
	case *replication.RotateEvent:
		file := string(e.NextLogName)
		// The server also sends this event at the start of a connection. If the connector is resuming in the middle of
		// a transaction, it must not advance until it reaches that transaction, which may begin in the next file.
		if h.Flags&replication.LOG_EVENT_ARTIFICIAL_F == 0 && (s.begun || s.resume.events == 0) {
			s.advance(file, int64(e.Position))
			s.begun = false
		}
		s.now.file = file
	case *replication.MariadbGTIDEvent:
		err = s.begin(start, e)
	case *replication.GTIDEvent:
		if h.EventType == replication.ANONYMOUS_GTID_EVENT {
			err = s.begin(start, nil)
		} else {
			err = s.begin(start, e)
		}
	case *replication.GtidTaggedLogEvent:
		err = s.begin(start, e)
	case *replication.TableMapEvent:
		if err = s.cascades.refresh(ctx); err == nil {
			err = s.describe(ctx, e, event)
		}
	case *replication.QueryEvent:
		err = s.query(ctx, h, e)
	case *replication.RowsEvent:
		s.cascades.report(e, s.transactionID)
		err = s.rows(h, e)
	case *replication.XIDEvent:
		s.commit(h)
	case *replication.ExecuteLoadQueryEvent:
		err = s.query(ctx, h, loadStatement(e, event[:len(event)-s.checksum]))
	case *replication.GenericEvent:
		if h.EventType == replication.XA_PREPARE_LOG_EVENT {
			err = s.prepare(h, e.Data)
		} else if h.EventType == replication.INCIDENT_EVENT {
			s.reportIncident(start)
		}
	}
	s.now.events++
	s.now.rows = 0
	if err != nil {
		return err
	}
	s.reach(parsed)
	if len(s.source.history.strangers) == 0 {
		return nil
	}
	mark, _ := s.source.Horizon().Get()
	return s.source.history.reach(ctx, mark)
}

// reportIncident reports all tables, because the server has noted that its log lacks changes, but not of which.
func (s *stream) reportIncident(at int64) {
	history, mark := s.source.history, markAt(s.now.file, uint64(at))
	if !s.begun && mark.Before(markAt(s.resume.file, uint64(s.resume.begin))) { // with GTIDs, MariaDB sends the earlier ones of a file
		return
	}
	for _, name := range history.Tables() {
		if t, _ := history.Get(name); !t.Unfollowed {
			const reason = "the server has logged an incident, after which its binary log may lack changes"
			t.Filled = true
			history.Set(name, t)
			history.report(host.Mismatch{Table: name, Reason: reason, Event: eventAt(mark)})
		}
	}
}

// loadStatement returns the LOAD DATA statement in an event without its checksum. The library decodes only the fixed part.
func loadStatement(e *replication.ExecuteLoadQueryEvent, event []byte) *replication.QueryEvent {
	const fixedSize = 26
	rest := bytes.NewBuffer(event[replication.EventHeaderSize+fixedSize:])
	statement := &replication.QueryEvent{StatusVars: rest.Next(int(e.StatusVars)), Schema: rest.Next(int(e.SchemaLength))}
	rest.Next(1)
	statement.Query = rest.Bytes()
	return statement
}

// mark returns where the current transaction begins.
func (s *stream) mark() debezium.Mark { return markAt(s.now.file, uint64(s.now.begin)) }

// transactionID returns the id of the current transaction, in Debezium's form.
func (s *stream) transactionID() string {
	if s.gtid != nil {
		return s.gtid.String()
	}
	return fmt.Sprintf("file=%s,pos=%d", s.now.file, s.now.begin)
}

// isRepeated reports whether the connector had finished the current event before its restart.
func (s *stream) isRepeated() bool { return s.now.events < s.resume.events }

// pass marks the current event as written.
func (s *stream) pass() {
	s.reached = s.now
	s.reached.events, s.reached.rows = s.now.events+1, 0
}

// startOf returns the position at which an event begins. Since MariaDB 11.4, most events in a transaction do not carry
// a position; for those, startOf returns the position of the transaction.
func (s *stream) startOf(h *replication.EventHeader) int64 {
	if h.LogPos == 0 {
		return s.now.begin
	}
	return int64(h.LogPos) - int64(h.EventSize)
}

// begin begins a transaction.
func (s *stream) begin(at int64, id mysql.BinlogGTIDEvent) (err error) {
	if s.begun {
		s.advance(s.now.file, at)
	}
	s.now.begin, s.now.events = at, 0
	s.begun, s.gtid, s.thread = true, nil, 0
	s.end()
	clear(s.tables) // the server describes a table again in each transaction, often with a new ID
	if id != nil {
		s.gtid, err = id.GTIDNext()
	}
	s.source.streamed.Store(&transaction{markAt(s.now.file, uint64(at)), s.gtid})
	return err
}

// end ends the current transaction.
func (s *stream) end() {
	s.changed = nil
	clear(s.savepoints)
}

// commit ends the current transaction, and adds its END record if it needs one.
func (s *stream) commit(h *replication.EventHeader) {
	s.end()
	if s.source.transactions == nil {
		return
	}
	for _, r := range s.source.transactions.End(s.transactionID(), time.Unix(int64(h.Timestamp), 0)) {
		s.pass()
		r.Position = s.reached.position()
		s.source.batch.Add(0, r)
	}
}

// rollback removes the changes made after a savepoint from the batch, or all of the transaction's changes if savepoint
// is "". The log usually omits rolled-back changes, but it includes them in some cases, for example if the transaction
// also created a temporary table.
func (s *stream) rollback(savepoint string) error {
	if s.changed == nil || s.isRepeated() {
		return nil
	}
	batch := s.source.batch
	count, ok := s.savepoints[savepoint]
	if !ok {
		return fmt.Errorf("a transaction that changed %s was rolled back after the connector had written part of it; "+
			"reset the connector's offsets to copy all rows again, and set max.batch.size to more than the number of changes in a transaction", s.changed)
	}
	s.source.transactions.Undo(batch.Records[count:])
	batch.Records = batch.Records[:count]
	s.pass()
	return nil
}

// prepare processes the end of an XA transaction. The transaction's changes are logged when it is prepared, but its
// outcome is logged only later. Until the outcome is known, the connector would have to hold the changes, even across
// restarts, so prepare returns an error if the transaction changed a table that the connector follows. XA COMMIT ...
// ONE PHASE, whose event starts with the byte 1, is treated like any other commit.
func (s *stream) prepare(h *replication.EventHeader, event []byte) error {
	if s.changed == nil || len(event) > 0 && event[0] == 1 {
		s.commit(h)
		return nil
	}
	return fmt.Errorf("an XA transaction changed %s, but the connector does not support XA PREPARE, "+
		"because the transaction can still be rolled back; either exclude the table or use one-phase commits; "+
		"then, once the transaction has ended, reset the connector's offsets to copy all rows again", s.changed)
}

// advance marks the transaction that ends at the given position as complete.
func (s *stream) advance(file string, at int64) {
	if s.gtids != nil && s.gtid != nil {
		switch set := s.gtids.(type) {
		case *mysql.MariadbGTIDSet: // a MariaDB set holds only the last transaction of each domain
			for domain, last := range s.gtid.(*mysql.MariadbGTIDSet).Sets {
				set.Sets[domain] = last
			}
		case *mysql.MysqlGTIDSet:
			_ = set.Update(s.gtid.String()) // the library parses what it has printed
		}
		s.now.gtids = s.gtids.String()
	}
	s.gtid = nil
	s.resume = place{}
	s.now = place{file: file, begin: at, gtids: s.now.gtids, owner: s.now.owner, second: s.now.second, server: s.now.server}
	s.reached = s.now
}

var errNoNames = errors.New("the binary log lacks column names, because binlog_row_metadata was not FULL; " +
	"run SET GLOBAL binlog_row_metadata = FULL and add it to the database's configuration file, or set it in the parameter group; " +
	"then reset the connector's offsets to copy all rows again")

// describe finds or creates the table whose rows are in the next events, and adds it to s.tables. The entry is nil if
// the connector does not follow the table.
func (s *stream) describe(ctx context.Context, e *replication.TableMapEvent, event []byte) (err error) {
	// Keep only the description of the table. The table ID and flags that precede it, and the checksum that follows it,
	// vary between events.
	description := event[replication.EventHeaderSize+8 : len(event)-s.checksum]
	t, ok := s.known[string(description)]
	if name := (tableName{string(e.Schema), string(e.Table)}); !ok && s.source.follows(name.database, name.name) {
		if len(e.ColumnName) == 0 {
			return errNoNames
		}
		if t, err = s.define(ctx, name, e, event); err != nil {
			return err
		}
	}
	if !ok {
		s.known[string(description)] = t
	}
	s.tables[e.TableID] = t
	return nil
}

// define returns the table that an event describes.
func (s *stream) define(ctx context.Context, name tableName, e *replication.TableMapEvent, event []byte) (*table, error) {
	history := s.source.history
	definitions, key := loggedColumns(e)
	for i, code := range typeCodes(event) {
		definitions[i].compressed = isCompressed(code)
	}
	known, err := history.find(ctx, name, s.transactionID())
	if err != nil {
		return nil, err
	}
	if key, err = s.source.catalog.complete(ctx, name, definitions, known.Columns, key); err != nil {
		return nil, err
	}
	if err := history.reportDenied(ctx, name, known, definitions); err != nil {
		return nil, err
	}
	isCurrent := !known.isAhead(s.mark())
	if isCurrent {
		history.recallMasks(name, known)
	}
	t, err := s.source.newTable(ctx, name, definitions, key)
	if err == nil && isCurrent {
		history.adopt(name, known, definitions, key, s.transactionID())
	}
	return t, err
}

// query processes a statement.
func (s *stream) query(ctx context.Context, h *replication.EventHeader, e *replication.QueryEvent) error {
	statement := string(e.Query)
	switch verb, object, _ := strings.Cut(statement, " "); {
	case verb == "BEGIN" || verb == "XA" && strings.HasPrefix(object, "START"): // only in MySQL
		s.begun, s.now.events, s.thread = true, 0, int64(e.SlaveProxyID)
		return nil
	case verb == "SAVEPOINT":
		s.savepoints[strings.ToLower(object)] = len(s.source.batch.Records)
		return nil
	case verb == "ROLLBACK" && object != "":
		return s.rollback(strings.ToLower(strings.TrimPrefix(object, "TO ")))
	case verb == "ROLLBACK":
		defer s.end()
		return s.rollback("")
	case verb == "COMMIT":
		s.commit(h)
		return nil
	case verb == "XA":
		return nil
	}
	clear(s.known)
	if s.isRepeated() {
		return nil
	}
	q, tokens := s.readStatement(ctx, h, e)
	if mayChangeForeignKeys(tokens) {
		s.cascades.byParent = nil
	}
	if err := q.apply(ctx, tokens); err != nil {
		return err
	}
	if err := s.cascades.reportMoves(ctx, q.moves, q.event); err != nil {
		return err
	}
	if q.truncated != nil {
		if err := s.truncate(ctx, h, *q.truncated); err != nil {
			return err
		}
	}
	s.pass() // the stored descriptions must not get the statement again
	return nil
}

// truncate adds the records for a truncation, or reports the table.
func (s *stream) truncate(ctx context.Context, h *replication.EventHeader, name tableName) error {
	known, _ := s.source.history.get(name)
	s.source.history.recallMasks(name, known)
	t, err := s.source.newTable(ctx, name, known.Columns, known.Primary)
	if err != nil {
		return err
	}
	s.now.rows = 1
	mark, mismatch := s.source.changes.MarkTruncation(t.Table, s.origin(h, t), s.transactionID())
	if mismatch != nil && known.hasRows(s.mark()) {
		s.source.history.report(*mismatch)
	}
	if mark != nil && !s.isWritten() {
		mark[0].Position, s.reached = s.now.position(), s.now
		s.source.batch.Add(0, mark...)
	}
	if s.source.changes.SendsTruncateEvents() {
		s.add(h, t, "t", nil, nil)
	}
	s.commit(h)
	return nil
}

// rows processes changed rows.
func (s *stream) rows(h *replication.EventHeader, e *replication.RowsEvent) error {
	t := s.tables[e.TableID]
	if t == nil {
		return nil
	}
	if s.changed == nil {
		s.savepoints[""] = len(s.source.batch.Records)
	}
	s.changed = t
	op, images := "", 1
	switch e.Type() {
	case replication.EnumRowsEventTypeInsert:
		op = "c"
	case replication.EnumRowsEventTypeUpdate:
		op, images = "u", 2
	case replication.EnumRowsEventTypeDelete:
		op = "d"
	}
	for i := 0; i < len(e.Rows); i += images {
		if op == "" || len(e.SkippedColumns[i])+len(e.SkippedColumns[i+images-1]) > 0 {
			return fmt.Errorf("the binary log contains only a partial row of %s; set binlog_row_image=FULL and binlog_row_value_options='' for all sessions, and reset the connector's offsets to copy all rows again", t)
		}
		s.now.rows++
		var before, after []any
		if op != "c" {
			before = t.current(e.Rows[i])
		}
		if op != "d" {
			after = t.current(e.Rows[i+images-1])
		}
		if err := cmp.Or(t.fromLog(before), t.fromLog(after)); err != nil {
			return err
		}
		switch { // in a system-versioned table, this can differ from op
		case before != nil && after != nil:
			s.add(h, t, "u", before, after)
		case before != nil:
			s.add(h, t, "d", before, nil)
		case after != nil:
			s.add(h, t, "c", nil, after)
		}
	}
	return nil
}

// isWritten reports whether the connector wrote the current row before its restart.
func (s *stream) isWritten() bool {
	n, r := &s.now, s.resume
	return n.events < r.events || n.events == r.events && n.rows <= r.rows
}

// origin returns the "source" field for the current row.
func (s *stream) origin(h *replication.EventHeader, t *table) *connect.Struct {
	n := &s.now
	n.second, n.server = int64(h.Timestamp), h.ServerID
	m := moment{
		time: time.Unix(n.second, 0), snapshot: "false", server: h.ServerID, file: n.file, event: s.startOf(h), row: n.rows - 1, thread: s.thread,
	}
	if s.gtid != nil {
		m.gtid = s.gtid.String()
	}
	return s.source.origin(t, m)
}

// add adds the records for a change to the batch, unless the connector wrote them before its restart.
func (s *stream) add(h *replication.EventHeader, t *table, op string, before, after []any) {
	if s.isWritten() {
		s.returned(len(s.source.batch.Records) + 1) // drop all savepoints: records in Kafka cannot be rolled back
		return
	}
	if s.source.changes.Skips(op) {
		return
	}
	n := &s.now
	records := s.source.records(t, op, before, after, s.origin(h, t))
	if s.source.transactions != nil {
		records = s.source.transactions.Add(s.transactionID(), time.Unix(n.second, 0), t.Table, records)
	}
	if after != nil && !t.isNoted {
		s.source.history.noteRecord(t.tableName)
		t.isNoted = true
	}
	for i := range records {
		records[i].Position = n.position()
	}
	s.source.batch.Add(0, records...)
	s.reached = *n
}
