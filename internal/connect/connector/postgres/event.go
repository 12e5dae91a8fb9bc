package postgres

import (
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

// origin returns a record's "source" field.
func (s *source) origin(t *table, m moment) *connect.Struct {
	previous := "null"
	if m.previous != "" {
		previous = `"` + m.previous + `"`
	}
	return s.changes.Origin(m.time, m.snapshot, s.database).Set("sequence", "["+previous+`,"`+strconv.FormatUint(uint64(m.lsn), 10)+`"]`).
		Set("schema", t.schema).Set("table", t.name).Set("txId", int64(m.xid)).Set("lsn", int64(m.lsn))
}
