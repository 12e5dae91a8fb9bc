package debezium

// With provide.transaction.metadata, a topic says where each transaction begins and ends, and each change says where in its
// transaction it stands. A task can stop in the middle of a transaction. The position therefore has the counts so far, in
// Debezium's fields, and the next task continues them.

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
)

const (
	transactionField = "transaction_id"
	countField       = "transaction_data_collection_order_" // followed by a table's name
)

var (
	transactionKey = &connect.Schema{
		Type: connect.TypeStruct, Name: "io.debezium.connector.common.TransactionMetadataKey", Version: 1,
		Fields: []connect.Field{Field("id", connect.TypeString)},
	}
	tableCount = &connect.Schema{
		Type: connect.TypeStruct, Name: "event.collection", Version: 1, Optional: true,
		Fields: []connect.Field{Field("data_collection", connect.TypeString), Field("event_count", connect.TypeInt64)},
	}
	transactionValue = &connect.Schema{
		Type: connect.TypeStruct, Name: "io.debezium.connector.common.TransactionMetadataValue", Version: 1,
		Fields: []connect.Field{
			Field("status", connect.TypeString), Field("id", connect.TypeString), Optional("event_count", connect.TypeInt64),
			{Name: "data_collections", Schema: &connect.Schema{Type: connect.TypeArray, Optional: true, Items: tableCount}},
			Field("ts_ms", connect.TypeInt64),
		},
	}
)

// Transactions numbers the changes of each transaction. If it is nil, its methods do nothing. The records that it makes
// have no position.
type Transactions struct {
	topic  string
	source map[string]any

	id     string // of the transaction that has a BEGIN record and no END record, or ""
	total  int64
	counts map[string]int64  // by table
	tables map[string]string // by topic
}

// Transactions continues from a stored position, which can be nil. It returns nil without provide.transaction.metadata.
func (c *Changes) Transactions(position map[string]any) *Transactions {
	if !c.config.Bool("provide.transaction.metadata") {
		return nil
	}
	topic := c.prefix + "." + cmp.Or(strings.TrimSpace(c.config["topic.transaction"]), "transaction")
	x := &Transactions{topic: invalidTopic().ReplaceAllString(topic, "_"), source: c.Source}
	id, _ := position[transactionField].(string)
	x.reset(id)
	for field, value := range position {
		if table, isCount := strings.CutPrefix(field, countField); isCount {
			x.counts[table], _ = value.(int64)
			x.total += x.counts[table]
		}
	}
	return x
}

func (x *Transactions) reset(id string) {
	x.id, x.total, x.counts, x.tables = id, 0, map[string]int64{}, map[string]string{}
}

// Add numbers the records for one change of a table, and returns them, after a BEGIN record if they are the transaction's
// first. The caller must leave out the changes that an earlier task has written.
func (x *Transactions) Add(id string, at time.Time, t *Table, records []connect.SourceRecord) []connect.SourceRecord {
	if x == nil {
		return records
	}
	begins := id != x.id
	if begins {
		x.reset(id)
	}
	x.tables[t.Topic] = t.name
	for _, r := range records {
		if change, isChange := r.Value.(*connect.Struct); isChange && r.Err == nil {
			x.total++
			x.counts[t.name]++
			block := connect.NewStruct(transactionSchema).Set("id", id).Set("total_order", x.total)
			change.Set("transaction", block.Set("data_collection_order", x.counts[t.name]))
		}
	}
	if begins {
		return slices.Insert(records, 0, x.record("BEGIN", at))
	}
	return records
}

// Undo takes back the latest results of Add, because the transaction has rolled them back.
func (x *Transactions) Undo(records []connect.SourceRecord) {
	if x == nil {
		return
	}
	for _, r := range records {
		if r.ValueSchema == transactionValue {
			x.reset("")
			return
		}
		if table := x.tables[r.Topic]; table != "" && r.Value != nil && r.Err == nil {
			x.total--
			x.counts[table]--
		}
	}
}

// End returns the END record for a transaction, unless it has no BEGIN record, or an earlier task has ended it.
func (x *Transactions) End(id string, at time.Time) []connect.SourceRecord {
	if x == nil || x.id == "" || id != x.id {
		return nil
	}
	counts := []any{}
	for _, table := range slices.Sorted(maps.Keys(x.counts)) {
		if count := x.counts[table]; count > 0 {
			counts = append(counts, connect.NewStruct(tableCount).Set("data_collection", table).Set("event_count", count))
		}
	}
	end := x.record("END", at)
	end.Value.(*connect.Struct).Set("event_count", x.total).Set("data_collections", counts)
	x.reset("")
	return []connect.SourceRecord{end}
}

// Store adds the counts to the position of a batch's last record. The batch must have all results of Add and End so far.
func (x *Transactions) Store(position map[string]any) {
	if x == nil || x.id == "" {
		return
	}
	position[transactionField] = x.id
	for table, count := range x.counts {
		position[countField+table] = count
	}
}

func (x *Transactions) record(status string, at time.Time) connect.SourceRecord {
	r := connect.SourceRecord{Source: x.source}
	r.Topic, r.KeySchema, r.ValueSchema = x.topic, transactionKey, transactionValue
	r.Key = connect.NewStruct(transactionKey).Set("id", x.id)
	r.Value = connect.NewStruct(transactionValue).Set("status", status).Set("id", x.id).Set("ts_ms", at.UnixMilli())
	return r
}
