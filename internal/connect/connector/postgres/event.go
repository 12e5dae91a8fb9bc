package postgres

import (
	"slices"
	"strconv"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// originFields are the connector-specific fields in a record's "source" field.
var originFields = []connect.Field{
	debezium.Field("schema", connect.TypeString), debezium.Field("table", connect.TypeString), debezium.Optional("txId", connect.TypeInt64),
	debezium.Optional("lsn", connect.TypeInt64), debezium.Optional("xmin", connect.TypeInt64), debezium.Optional("origin", connect.TypeString),
	debezium.Optional("origin_lsn", connect.TypeInt64),
}

// moment describes when and where a change happened.
type moment struct {
	time     time.Time // of the commit, or of the snapshot
	lsn      pglogrepl.LSN
	xid      uint32
	snapshot string // the value of source.snapshot
	previous string // the LSN of the previous commit, or ""
}

// lastOrigin is the "source" field that was built last. The rows of a snapshot, and the changes of a transaction, have
// nearly the same one, and copying its values is much cheaper than allocating each of them again.
type lastOrigin struct {
	table  *table
	moment moment
	fields *connect.Struct
}

// origin returns a record's "source" field, which the caller may change.
func (s *source) origin(t *table, m moment) *connect.Struct {
	last := &s.lastOrigin
	moved := last.moment.lsn != m.lsn
	if last.moment.lsn = m.lsn; last.table != t || last.moment != m {
		fields := s.changes.Origin(m.time, m.snapshot, s.database).Set("schema", t.schema).Set("table", t.name).Set("txId", int64(m.xid))
		*last, moved = lastOrigin{t, m, fields}, true
	}
	if moved {
		last.fields.Set("sequence", m.sequence()).Set("lsn", int64(m.lsn))
	}
	return &connect.Struct{Schema: last.fields.Schema, Values: slices.Clone(last.fields.Values)}
}

// sequence returns the value of source.sequence.
func (m moment) sequence() string {
	previous := "null"
	if m.previous != "" {
		previous = `"` + m.previous + `"`
	}
	return "[" + previous + `,"` + strconv.FormatUint(uint64(m.lsn), 10) + `"]`
}
