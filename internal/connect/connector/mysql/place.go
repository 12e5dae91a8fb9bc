package mysql

import (
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// place is a position in the binary log: where a transaction begins, and how much of it the connector has written. The
// connector can therefore write a transaction in parts if the transaction does not fit in memory. After a restart, the
// connector rereads the transaction and skips the part it has already written.
type place struct {
	file   string
	begin  int64
	gtids  string // the GTIDs of all earlier transactions, or ""; unlike file and begin, they survive a failover
	owner  string // the server that has this file, or "" if that is not known
	events int64  // how many of the transaction's events have been fully written
	rows   int64  // how many rows of the next event have been written
	second int64  // the time of the last written change, in Unix seconds
	server uint32 // the server that executed the transaction
}

// taggedField replaces the field "gtids" if the set has tags. Earlier releases carry such a set along in "gtids" without advancing
// it, so there it may be older than the file position.
const taggedField = "tagged_gtids"

// hasTags reports whether a set has a GTID of the form UUID:tag:5, as since MySQL 8.3.
func hasTags(set string) bool {
	for _, rest, found := strings.Cut(set, ":"); found; _, rest, found = strings.Cut(rest, ":") {
		if rest != "" && (rest[0] < '0' || rest[0] > '9') {
			return true
		}
	}
	return false
}

// placeOf parses a source offset written by this connector or by Debezium. It returns the zero place if a snapshot is
// needed.
func placeOf(position map[string]any) (p place) {
	number := func(name string) int64 { n, _ := position[name].(int64); return n }
	if copied, _ := position["snapshot_completed"].(bool); position["snapshot"] != nil && !copied {
		return p
	}
	p.owner, _ = position[ownerField].(string)
	p.file, _ = position["file"].(string)
	if p.gtids, _ = position["gtids"].(string); p.gtids == "" || hasTags(p.gtids) {
		p.gtids, _ = position[taggedField].(string)
	}
	p.begin, p.events, p.rows, p.second, p.server = number("pos"), number("event"), number("row"), number("ts_sec"), uint32(number("server_id"))
	return p
}

func (p place) position() map[string]any {
	position := map[string]any{"file": p.file, "pos": p.begin, "ts_sec": p.second, "server_id": int64(p.server)}
	if hasTags(p.gtids) {
		position[taggedField] = p.gtids
	} else if p.gtids != "" {
		position["gtids"] = p.gtids
	} else if p.owner != "" {
		position[ownerField] = p.owner
	}
	if p.events > 0 {
		position["event"], position["row"] = p.events, p.rows
	}
	return position
}

// originFields are the connector-specific fields in a record's "source" field.
var originFields = []connect.Field{
	debezium.Optional("table", connect.TypeString), debezium.Field("server_id", connect.TypeInt64), debezium.Optional("gtid", connect.TypeString),
	debezium.Field("file", connect.TypeString), debezium.Field("pos", connect.TypeInt64), debezium.Field("row", connect.TypeInt32),
	debezium.Optional("thread", connect.TypeInt64), debezium.Optional("query", connect.TypeString),
}

// moment describes when and where a change happened.
type moment struct {
	time     time.Time
	snapshot string // the value of source.snapshot
	server   uint32
	gtid     string // of the transaction, or ""
	file     string
	event    int64 // where the event begins
	row      int64 // the index of the row in the event
	thread   int64 // the connection that made the change, or 0 if unknown
}

// origin returns a record's "source" field.
func (s *source) origin(t *table, m moment) *connect.Struct {
	origin := s.changes.Origin(m.time, m.snapshot, t.database).Set("table", t.name).Set("server_id", int64(m.server)).
		Set("file", m.file).Set("pos", m.event).Set("row", int32(m.row))
	if m.gtid != "" {
		origin.Set("gtid", m.gtid)
	}
	if m.thread != 0 {
		origin.Set("thread", m.thread)
	}
	return origin
}
