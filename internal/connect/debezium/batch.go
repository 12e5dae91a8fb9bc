package debezium

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// largestBatch limits the size of a batch in bytes, because rows can be very large.
const largestBatch = 8 << 20

// Batch collects the records that a connector returns together.
type Batch struct {
	Records     []connect.SourceRecord
	Horizon     Horizon
	most, bytes int
	last        int   // the length of the previous batch
	taken       int64 // the batches with records so far
}

// NewBatch returns an empty batch. The max.batch.size option limits how many records it can hold.
func NewBatch(config connect.Config) *Batch {
	return &Batch{most: max(config.Int("max.batch.size"), 1)}
}

// Add adds records. The bytes argument is the size of the row data from which the records were built.
func (b *Batch) Add(bytes int, records ...connect.SourceRecord) {
	if b.Records == nil && len(records) > 0 {
		b.Records = make([]connect.SourceRecord, 0, b.last) // under load, batches have the same length
	}
	b.Records = append(b.Records, records...)
	b.bytes += bytes
}

// Full reports whether the connector has to return the batch. An empty batch is never full.
func (b *Batch) Full() bool {
	return len(b.Records) >= b.most || len(b.Records) > 0 && b.bytes >= largestBatch
}

// Take returns the records, and empties the batch.
func (b *Batch) Take() []connect.SourceRecord {
	records := b.Records
	b.taken += int64(min(len(records), 1))
	b.Records, b.bytes, b.last = nil, 0, len(records)
	return records
}

// Copy marks the records of a snapshot. The "source" field of each record says whether the record is the first or the
// last of the snapshot, or of its table. To recognize the last record, Copy holds back each record until it knows
// whether another follows.
type Copy struct {
	held         *connect.SourceRecord
	any, inTable bool // whether a row has been seen in any table, and in the current table
	ended        bool

	// For Progress.
	table          string
	tables, left   int   // how many tables have been started, and how many have not
	rows, estimate int64 // in the current table
}

// StartTable starts a new table. estimate is its approximate number of rows, or 0 or less if that is unknown. left is
// the number of tables that come after it.
func (c *Copy) StartTable(name string, estimate int64, left int) {
	c.table, c.tables, c.left, c.rows, c.estimate = name, c.tables+1, left, 0, estimate
}

// Progress implements connect.Reporter.
func (c *Copy) Progress() string {
	if c.ended || c.tables == 0 {
		return ""
	}
	text := fmt.Sprintf("snapshot: table %d of %d (%s), %d rows", c.tables, c.tables+c.left, c.table, c.rows)
	if c.estimate > c.rows {
		text += fmt.Sprintf(" of about %d (%d%%)", c.estimate, 100*c.rows/c.estimate)
	}
	return text
}

// Mark returns the value of "snapshot" for the next row of the current table.
func (c *Copy) Mark() string {
	mark := "true"
	if !c.inTable {
		mark = "first_in_data_collection"
	}
	if !c.any {
		mark = "first"
	}
	c.any, c.inTable = true, true
	return mark
}

// Next holds back r and returns the previous record, if any. Next sets Provisional on every record.
func (c *Copy) Next(r connect.SourceRecord) (previous []connect.SourceRecord) {
	if c.held != nil {
		previous = []connect.SourceRecord{*c.held}
	}
	c.rows++
	r.Provisional = true
	c.held = &r
	return previous
}

// EndTable ends the current table, and marks the held record as the table's last record, unless it is already marked as
// the first record of the snapshot.
func (c *Copy) EndTable() {
	if c.inTable && c.origin().Get("snapshot") != "first" {
		c.origin().Set("snapshot", "last_in_data_collection")
	}
	c.inTable = false
}

// End marks the last record of the snapshot, and returns it with the given source and position. If there were no rows,
// it returns a record that only stores the position. Without that record, the next task would take a new snapshot and
// miss the changes made in between. After the first call, End returns nothing.
func (c *Copy) End(source, position map[string]any) []connect.SourceRecord {
	if c.ended {
		return nil
	}
	c.ended = true
	var last connect.SourceRecord
	if c.held != nil {
		c.origin().Set("snapshot", "last")
		last = *c.held
		c.held = nil
	}
	last.Source, last.Position, last.Provisional = source, position, false
	return []connect.SourceRecord{last}
}

func (c *Copy) origin() *connect.Struct {
	return c.held.Value.(*connect.Struct).Get("source").(*connect.Struct)
}

// heartbeat tracks when the next heartbeat is due.
type heartbeat struct {
	interval time.Duration // 0 if heartbeats are disabled
	last     time.Time
}

var (
	heartbeatKey   = &connect.Schema{Type: connect.TypeStruct, Name: "io.debezium.connector.common.ServerNameKey", Version: 1, Fields: []connect.Field{Field("serverName", connect.TypeString)}}
	heartbeatValue = &connect.Schema{Type: connect.TypeStruct, Name: "io.debezium.connector.common.Heartbeat", Version: 1, Fields: []connect.Field{Field("ts_ms", connect.TypeInt64)}}
)

// UntilHeartbeat returns how long a connector may wait for changes before it calls Heartbeat. The result never exceeds
// longest.
func (c *Changes) UntilHeartbeat(longest time.Duration) time.Duration {
	if c.heartbeat.interval <= 0 {
		return longest
	}
	return min(longest, max(time.Until(c.heartbeat.last.Add(c.heartbeat.interval)), 0))
}

// Heartbeat returns a record for the heartbeat topic if one is due.
func (c *Changes) Heartbeat(position map[string]any) []connect.SourceRecord {
	if c.heartbeat.interval <= 0 || time.Since(c.heartbeat.last) < c.heartbeat.interval {
		return nil
	}
	c.heartbeat.last = time.Now()
	r := connect.SourceRecord{Source: c.Source, Position: position}
	r.Topic, r.KeySchema, r.ValueSchema = invalidTopic().ReplaceAllString("__debezium-heartbeat."+c.prefix, "_"), heartbeatKey, heartbeatValue
	r.Key = connect.NewStruct(heartbeatKey).Set("serverName", c.prefix)
	r.Value = connect.NewStruct(heartbeatValue).Set("ts_ms", c.heartbeat.last.UnixMilli())
	return []connect.SourceRecord{r}
}
