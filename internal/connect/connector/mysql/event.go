package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"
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
		s.gtids = nil // the library does not support tagged GTIDs, so a restart must use the file position
		err = s.begin(start, nil)
	case *replication.TableMapEvent:
		err = s.describe(ctx, e, event)
	case *replication.QueryEvent:
		err = s.query(ctx, h, e)
	case *replication.RowsEvent:
		err = s.rows(h, e)
	case *replication.XIDEvent:
		s.end()
	case *replication.GenericEvent:
		if h.EventType == replication.XA_PREPARE_LOG_EVENT {
			err = s.prepare(e.Data)
		}
	}
	s.now.events++
	s.now.rows = 0
	if err == nil {
		s.reach(parsed)
	}
	return err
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

// rollback removes the changes made after a savepoint from the batch, or all of the transaction's changes if savepoint
// is "". The log usually omits rolled-back changes, but it includes them in some cases, for example if the transaction
// also created a temporary table.
func (s *stream) rollback(savepoint string) error {
	if s.changed == nil || s.now.events < s.resume.events { // already handled before the restart
		return nil
	}
	batch := s.source.batch
	count, ok := s.savepoints[savepoint]
	if !ok {
		return fmt.Errorf("a transaction that changed %s was rolled back after the connector had written part of it; "+
			"reset the connector's offsets to copy all rows again, and set max.batch.size to more than the number of changes in a transaction", s.changed)
	}
	batch.Records = batch.Records[:count]
	s.reached = s.now
	s.reached.events, s.reached.rows = s.now.events+1, 0
	return nil
}

// prepare processes the end of an XA transaction. The transaction's changes are logged when it is prepared, but its
// outcome is logged only later. Until the outcome is known, the connector would have to hold the changes, even across
// restarts, so prepare returns an error if the transaction changed a table that the connector follows. XA COMMIT ...
// ONE PHASE, whose event starts with the byte 1, is treated like any other commit.
func (s *stream) prepare(event []byte) error {
	defer s.end()
	if s.changed == nil || len(event) > 0 && event[0] == 1 {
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
			_ = set.Add(*s.gtid.(*mysql.MysqlGTIDSet))
		}
		s.now.gtids = s.gtids.String()
	}
	s.gtid = nil
	s.resume = place{}
	s.now = place{file: file, begin: at, gtids: s.now.gtids, second: s.now.second, server: s.now.server}
	s.reached = s.now
}

var errNoNames = errors.New("the binary log lacks column names, because binlog_row_metadata was not FULL; " +
	"run SET GLOBAL binlog_row_metadata = FULL, add it to the database's configuration file, and reset the connector's offsets to copy all rows again")

// describe finds or creates the table whose rows are in the next events, and adds it to s.tables. The entry is nil if
// the connector does not follow the table.
func (s *stream) describe(ctx context.Context, e *replication.TableMapEvent, event []byte) error {
	// Keep only the description of the table. The table ID and flags that precede it, and the checksum that follows it,
	// vary between events.
	description := event[replication.EventHeaderSize+8 : len(event)-s.checksum]
	t, ok := s.known[string(description)]
	if name := (tableName{string(e.Schema), string(e.Table)}); !ok && s.source.follows(name.database, name.name) {
		if len(e.ColumnName) == 0 {
			return errNoNames
		}
		definitions, key := loggedColumns(e)
		for i, code := range typeCodes(event) {
			definitions[i].compressed = isCompressed(code)
		}
		key, err := s.source.catalog.complete(ctx, name, definitions, key)
		if err != nil {
			return err
		}
		if t, err = s.source.newTable(ctx, name, definitions, key); err != nil {
			return err
		}
	}
	if !ok {
		s.known[string(description)] = t
	}
	s.tables[e.TableID] = t
	return nil
}

// change matches a statement that modifies a table's rows, and captures the table name.
var change = sync.OnceValue(func() *regexp.Regexp {
	const name = "(`(?:[^`]|``)+`|[^\\s.;(`]+)"
	return regexp.MustCompile(`(?is)^(?:\s|/\*.*?\*/)*(TRUNCATE(?:\s+TABLE)?|(?:INSERT|REPLACE|UPDATE|DELETE)(?:\s+(?:LOW_PRIORITY|HIGH_PRIORITY|DELAYED|QUICK|IGNORE|INTO|FROM))*)\s+(?:` + name + `\s*\.\s*)?` + name)
})

// query processes a statement. With binlog_format=ROW, the only statements in the binary log are those that change no
// rows and those that truncate a table. If any other statement changed a table that the connector follows, query
// returns an error.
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
		s.end()
		return nil
	case verb == "XA":
		return nil
	}
	clear(s.known)
	parts := change().FindStringSubmatch(statement)
	if parts == nil {
		return nil
	}
	name := tableName{unquote(parts[2]), unquote(parts[3])}
	if name.database == "" {
		name.database = string(e.Schema)
	}
	if !s.source.follows(name.database, name.name) {
		return nil
	}
	if !strings.HasPrefix(strings.ToUpper(parts[1]), "TRUNCATE") {
		return fmt.Errorf("the binary log contains a statement that changes %s, but not the changed rows; set binlog_format=ROW for all sessions, and reset the connector's offsets to copy all rows again", name)
	}
	if s.source.changes.Skips("t") {
		return nil
	}
	definitions, key, err := s.source.catalog.columns(ctx, name)
	if err != nil || len(definitions) == 0 { // the table has since been dropped
		return err
	}
	t, err := s.source.newTable(ctx, name, definitions, key)
	if err != nil {
		return err
	}
	s.now.rows = 1
	s.add(h, t, "t", nil, nil)
	return nil
}

func unquote(name string) string {
	if inner, ok := strings.CutPrefix(name, "`"); ok {
		return strings.ReplaceAll(strings.TrimSuffix(inner, "`"), "``", "`")
	}
	return name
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
		if op == "" || len(e.SkippedColumns[i]) > 0 {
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

// add adds the records for a change to the batch, unless the connector wrote them before its restart.
func (s *stream) add(h *replication.EventHeader, t *table, op string, before, after []any) {
	n, r := &s.now, s.resume
	if n.events < r.events || n.events == r.events && n.rows <= r.rows {
		s.returned(len(s.source.batch.Records) + 1) // drop all savepoints: records in Kafka cannot be rolled back
		return
	}
	if s.source.changes.Skips(op) {
		return
	}
	n.second, n.server = int64(h.Timestamp), h.ServerID
	m := moment{
		time: time.Unix(n.second, 0), snapshot: "false", server: h.ServerID, file: n.file, event: s.startOf(h), row: n.rows - 1, thread: s.thread,
	}
	if s.gtid != nil {
		m.gtid = s.gtid.String()
	}
	records := s.source.records(t, op, before, after, s.source.origin(t, m))
	for i := range records {
		records[i].Position = n.position()
	}
	s.source.batch.Add(0, records...)
	s.reached = *n
}
