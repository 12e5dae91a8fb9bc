// Package debezium has the types of change events, as Debezium and Gregor's PostgreSQL and MySQL connectors write them.
// Use them with the serdes of package avro or jsonschema:
//
//	orders := streams.NewTopic("shop.public.orders", avro.Must[Key](client), avro.Must[debezium.Envelope[Order]](client))
//
// A deletion is an event whose After is nil, followed by a tombstone: a record with a null value. The tombstone removes
// the row from a table. The functions of a stream receive it only with serde.Nullable.
package debezium

import (
	"slices"
	"time"
)

// Op is the kind of a change.
type Op string

// The kinds of changes.
const (
	Read     Op = "r" // the row existed when the connector took its snapshot
	Create   Op = "c"
	Update   Op = "u"
	Delete   Op = "d"
	Truncate Op = "t" // the event has no key and no rows
)

// An Envelope is a change of one row. Row is a struct with the columns that you need, and pointers for nullable ones.
type Envelope[Row any] struct {
	// Before is the row before an update or a deletion. PostgreSQL sends it whole only for a table with REPLICA IDENTITY
	// FULL. Otherwise, it is nil or only its key columns are valid.
	Before *Row `json:"before"`
	// After is the row after the change. It is nil for Delete and Truncate.
	After  *Row   `json:"after"`
	Source Source `json:"source"`
	Op     Op     `json:"op"`
	// TimestampMs is when the connector processed the change, in milliseconds since 1970.
	TimestampMs *int64 `json:"ts_ms"`
}

// IsNew reports whether the event adds a row, through an insert or the snapshot.
func (e Envelope[Row]) IsNew() bool { return e.After != nil && (e.Op == Create || e.Op == Read) }

// IsSnapshot reports whether the event is a row of a snapshot. A stream-table join loads such rows of its table first.
func (e Envelope[Row]) IsSnapshot() bool { return e.Op == Read }

// EndsSnapshot reports whether a stream-table join has no further rows of the snapshot to wait for. That is so at the table's last
// row, and throughout an incremental snapshot, which runs alongside the changes.
func (e Envelope[Row]) EndsSnapshot() bool {
	mark := e.Source.Snapshot
	return mark != nil && slices.Contains([]string{"last", "last_in_data_collection", "incremental", "false"}, *mark)
}

// Source says where and when a change was made. The fields of other databases are nil.
type Source struct {
	Connector   string  `json:"connector"` // such as "postgresql"
	Name        string  `json:"name"`      // the connector's topic.prefix
	TimestampMs int64   `json:"ts_ms"`
	Snapshot    *string `json:"snapshot"` // "false" after the snapshot
	Database    string  `json:"db"`
	Table       *string `json:"table"`

	// PostgreSQL
	Schema        *string `json:"schema"`
	TransactionID *int64  `json:"txId"`
	LSN           *int64  `json:"lsn"`

	// MySQL and MariaDB
	GTID     *string `json:"gtid"`
	File     *string `json:"file"`
	Position *int64  `json:"pos"`
}

// Time returns when the database made the change.
func (s Source) Time() time.Time { return time.UnixMilli(s.TimestampMs).UTC() }
