package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func sinkPlugin(version string) *connect.Plugin {
	writes, tables := "Writes", "Tables"
	return &connect.Plugin{
		Class: "io.confluent.connect.jdbc.JdbcSinkConnector", Version: version, Sink: newSink,
		Options: slices.Concat(connectionOptions, []connect.Option{
			{Name: "insert.mode", Default: "insert", Allowed: []string{"insert", "upsert", "update"}, Importance: "HIGH", Group: writes, Doc: "Whether to insert rows, insert or replace them, or only update existing ones."},
			{Name: "delete.enabled", Type: connect.BoolOption, Default: "false", Group: writes, Doc: "Whether a record without a value deletes the row with its key. Requires pk.mode=record_key."},
			{Name: "batch.size", Type: connect.IntOption, Default: "3000", Group: writes, Doc: "The maximum number of rows in a transaction.", Check: atLeastOne},
			{Name: "replace.null.with.default", Type: connect.BoolOption, Default: "true", Importance: "LOW", Group: writes,
				Doc: "Whether a null field is written as the field's default, if it has one."},
			{Name: "table.name.format", Default: "${topic}", Group: tables, Doc: "The table for a record. ${topic} stands for the topic."},
			{Name: "pk.mode", Default: "none", Allowed: []string{"none", "kafka", "record_key", "record_value"},
				Importance: "HIGH", Group: tables,
				Doc: "Where the primary key comes from: the record's topic, partition and offset (kafka), its key " +
					"(record_key), or its value (record_value). With none, there is no primary key."},
			{Name: "pk.fields", Type: connect.ListOption, Group: tables, Doc: "The primary key columns. The default is all fields of the key or value."},
			{Name: "fields.whitelist", Type: connect.ListOption, Group: tables, Doc: "The value fields to write. The default is all fields."},
			{Name: "auto.create", Type: connect.BoolOption, Default: "false", Group: tables, Doc: "Whether to create missing tables."},
			{Name: "auto.evolve", Type: connect.BoolOption, Default: "false", Group: tables, Doc: "Whether to add missing columns."},
		}),
	}
}

func atLeastOne(s string) error {
	if connect.Config.Int(connect.Config{"": s}, "") < 1 {
		return errors.New("it must be at least 1")
	}
	return nil
}

// sink writes records to tables.
type sink struct {
	db      *database
	values  *values
	config  connect.Config
	keys    []string // pk.fields
	only    []string // fields.whitelist
	keyMode string
	upsert  bool
	update  bool
	deletes bool
	size    int
	known   map[string]map[string]string // column types, by table and column
	tables  map[string]string            // table names, by topic
	columns []cell                       // reused by sink.row
	fields  []cell                       // reused by sink.row

	// After an error, Put receives the same records again, so the sink remembers which of them it has already handled.
	done     int              // how many records have been written or rejected
	rejected connect.Rejected // the records that the database does not accept
}

// kafkaFields are the columns for a record's topic, partition and offset.
var kafkaFields = []string{"__connect_topic", "__connect_partition", "__connect_offset"}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	s := &sink{
		config: config, keys: config.List("pk.fields"), only: config.List("fields.whitelist"), keyMode: config["pk.mode"], deletes: config.Bool("delete.enabled"),
		upsert: config["insert.mode"] == "upsert", update: config["insert.mode"] == "update", size: config.Int("batch.size"),
		known: map[string]map[string]string{}, tables: map[string]string{}, rejected: connect.Rejected{},
	}
	if s.keyMode == "kafka" && len(s.keys) == 0 {
		s.keys = kafkaFields
	}
	switch {
	case s.deletes && s.keyMode != "record_key":
		return nil, errors.New("delete.enabled needs pk.mode=record_key")
	case (s.upsert || s.update) && s.keyMode == "none":
		return nil, fmt.Errorf("insert.mode=%s needs a primary key; set pk.mode", config["insert.mode"])
	case s.keyMode == "kafka" && len(s.keys) != len(kafkaFields):
		return nil, errors.New("with pk.mode=kafka, pk.fields must name three columns: topic, partition and offset")
	}
	var err error
	if s.db, err = open(ctx, config); err != nil {
		return nil, err
	}
	s.values = &values{s.db.zone, convert.NewPlain(), !config.Bool("replace.null.with.default")}
	return s, nil
}

func (s *sink) Close() error { return s.db.Close() }

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	for from := 0; from < len(records); from += s.size {
		if err := s.put(ctx, records, from, min(from+s.size, len(records))); err != nil {
			clear(s.known) // perhaps the tables have changed
			return s.db.explain(err)
		}
	}
	rejected := s.rejected
	s.done, s.rejected = 0, connect.Rejected{}
	if len(rejected) > 0 {
		return rejected
	}
	return nil
}

// put writes records[from:to]. If the database rejects a record, put bisects the range to find it.
func (s *sink) put(ctx context.Context, records []*connect.Record, from, to int) error {
	if from = max(from, s.done); from >= to {
		return nil
	}
	err := s.transaction(ctx, records, from, to)
	if err != nil && s.db.classify(err) != badRecord {
		return err
	}
	if err != nil && to-from > 1 {
		middle := (from + to) / 2
		if err := s.put(ctx, records, from, middle); err != nil {
			return err
		}
		return s.put(ctx, records, middle, to)
	}
	if err != nil {
		s.rejected[from] = err
	}
	s.done = to
	return nil
}

// transaction writes records[from:to] in one transaction.
func (s *sink) transaction(ctx context.Context, records []*connect.Record, from, to int) error {
	var batches []*batch
	latest := map[string]*batch{} // by table
	for i := from; i < to; i++ {
		if s.rejected[i] != nil {
			continue
		}
		r, err := s.row(records[i])
		if err != nil {
			s.rejected[i] = err
			continue
		}
		b := latest[r.table]
		if b == nil || !b.takes(r) {
			if b, err = s.newBatch(ctx, r); err != nil {
				return err
			}
			batches = append(batches, b)
			latest[r.table] = b
		}
		if err := b.add(s.values, r); err != nil {
			s.rejected[i] = err
		}
	}
	if len(batches) == 0 {
		return nil
	}
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()
	if len(batches) == 1 && s.db.atomic() {
		if err := s.db.write(ctx, conn, batches[0]); err != nil {
			return fmt.Errorf("write to the table %s: %w", batches[0].table, err)
		}
		return nil
	}
	if _, err := conn.ExecContext(ctx, "BEGIN"); err != nil {
		return err
	}
	for _, b := range batches {
		if err = s.db.write(ctx, conn, b); err != nil {
			err = fmt.Errorf("write to the table %s: %w", b.table, err)
			break
		}
	}
	if err == nil {
		_, err = conn.ExecContext(ctx, "COMMIT")
	}
	if err != nil {
		// If COMMIT failed, the transaction may already be gone.
		_, _ = conn.ExecContext(context.WithoutCancel(ctx), "ROLLBACK")
	}
	return err
}

// row is a change to a row of a table. It is valid until the next call to sink.row.
type row struct {
	table   string
	columns []cell // primary key columns first
	keys    int    // the number of primary key columns
	deleted bool
}

// cell is a value for a column.
type cell struct {
	name   string
	schema *connect.Schema // nil if it is not known
	value  any
}

// row returns the change that a record describes.
func (s *sink) row(r *connect.Record) (*row, error) {
	if s.tables[r.Topic] == "" {
		s.tables[r.Topic] = strings.ReplaceAll(s.config["table.name.format"], "${topic}", r.Topic)
	}
	result := &row{table: s.tables[r.Topic]}
	value := debezium.Unwrap(r.Value)
	if value == nil {
		if !s.deletes {
			return nil, errors.New("the record represents a deleted row; set delete.enabled=true to delete the row")
		}
		result.deleted = true
	}
	key, err := s.key(r, value)
	if err != nil {
		return nil, err
	}
	s.columns = append(s.columns[:0], key...)
	result.columns, result.keys = s.columns, len(key)
	if result.deleted {
		return result, nil
	}
	if s.fields, err = cells(s.fields[:0], value); err != nil {
		return nil, err
	}
	for _, f := range s.fields {
		isKey := slices.ContainsFunc(key, func(c cell) bool { return c.name == f.name })
		if !isKey && (len(s.only) == 0 || slices.Contains(s.only, f.name)) {
			result.columns = append(result.columns, f)
		}
	}
	s.columns = result.columns
	if len(result.columns) == 0 {
		return nil, errors.New("the record has no fields to write")
	}
	return result, nil
}

// key returns the primary key columns.
func (s *sink) key(r *connect.Record, value any) ([]cell, error) {
	switch s.keyMode {
	case "none":
		return nil, nil
	case "kafka":
		return []cell{
			{s.keys[0], &connect.Schema{Type: connect.TypeString}, cmp.Or(r.Origin, r.Topic)},
			{s.keys[1], &connect.Schema{Type: connect.TypeInt32}, *r.Partition},
			{s.keys[2], &connect.Schema{Type: connect.TypeInt64}, *r.Offset},
		}, nil
	case "record_key":
		value = r.Key
		_, isStruct := value.(*connect.Struct)
		_, isMap := value.(map[string]any)
		if value != nil && !isStruct && !isMap {
			if len(s.keys) != 1 {
				return nil, errors.New("the record key is a single value; set pk.fields to the name of its column")
			}
			return []cell{{s.keys[0], r.KeySchema, value}}, nil
		}
	}
	if value == nil {
		return nil, fmt.Errorf("the record has no key, but pk.mode=%s needs one", s.keyMode)
	}
	fields, err := cells(nil, value)
	if err != nil || len(s.keys) == 0 {
		return fields, err
	}
	var key []cell
	for _, name := range s.keys {
		i := slices.IndexFunc(fields, func(c cell) bool { return c.name == name })
		if i < 0 {
			return nil, fmt.Errorf("the record lacks the field %s, which pk.fields names", name)
		}
		key = append(key, fields[i])
	}
	return key, nil
}

// cells appends the fields of a struct, or of an object without a schema.
func cells(to []cell, value any) ([]cell, error) {
	switch v := value.(type) {
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			to = append(to, cell{f.Name, f.Schema, v.Values[i]})
		}
		return to, nil
	case map[string]any:
		for name, item := range v {
			to = append(to, cell{name, nil, item})
		}
		slices.SortFunc(to, func(a, b cell) int { return strings.Compare(a.name, b.name) })
		return to, nil
	}
	return nil, fmt.Errorf("the record has no fields, only a value of type %T; use a converter for objects, such as JsonConverter", value)
}

// batch contains changes of the same kind to one table.
type batch struct {
	table        table
	names, types []string // of the columns
	keys         int      // how many columns belong to the primary key; they come first
	upsert       bool
	update       bool
	deleted      bool
	rows         [][]any
	index        map[string]int // row index by key; a later change replaces an earlier one
}

func (b *batch) takes(r *row) bool {
	return b.deleted == r.deleted && slices.EqualFunc(b.names, r.columns, func(name string, c cell) bool { return name == c.name })
}

func (b *batch) add(values *values, r *row) error {
	converted := make([]any, len(r.columns))
	for i, c := range r.columns {
		var err error
		if converted[i], err = values.convert(c.schema, c.value, b.types[i]); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	if b.index != nil {
		key := keyText(converted[:b.keys])
		if i, ok := b.index[key]; ok {
			b.rows[i] = converted
			return nil
		}
		b.index[key] = len(b.rows)
	}
	b.rows = append(b.rows, converted)
	return nil
}

// keyText returns a string that uniquely identifies a primary key.
func keyText(values []any) string {
	var text []byte
	for _, v := range values {
		switch v.(type) {
		case string, []byte:
			text = fmt.Appendf(text, "%q ", v)
		default: // %q would turn a number into a character
			text = fmt.Appendf(text, "%v ", v)
		}
	}
	return string(text)
}

// newBatch returns a batch for changes like r. It creates the table, or adds columns, if that is necessary and allowed.
func (s *sink) newBatch(ctx context.Context, r *row) (*batch, error) {
	b := &batch{table: parseTable(r.table), keys: r.keys, upsert: s.upsert, update: s.update, deleted: r.deleted}
	if s.upsert || s.update || r.deleted {
		b.index = map[string]int{}
	}
	types, err := s.prepare(ctx, b.table, r)
	if err != nil {
		return nil, err
	}
	for _, c := range r.columns {
		b.names, b.types = append(b.names, c.name), append(b.types, types[c.name])
	}
	return b, nil
}

// prepare returns a table's column types by column name. It first makes sure that the table has all of r's columns.
func (s *sink) prepare(ctx context.Context, t table, r *row) (map[string]string, error) {
	types := s.known[r.table]
	for attempt := 0; ; attempt++ {
		if types == nil {
			found, err := s.db.columns(ctx, s.db, t)
			if err != nil {
				return nil, fmt.Errorf("read the columns of the table %s: %w", t, err)
			}
			types = map[string]string{}
			for _, c := range found {
				types[c.name] = c.dataType
			}
			s.known[r.table] = types
		}
		var missing []cell
		for _, c := range r.columns {
			if _, ok := types[c.name]; !ok {
				missing = append(missing, c)
			}
		}
		if len(missing) == 0 {
			return types, nil
		}
		statements, err := s.change(t, r, missing, len(types) == 0)
		if err != nil {
			return nil, err
		}
		for _, statement := range statements {
			// Another task may make the same change first. This statement then fails, but the table ends up correct, so
			// errors are ignored on the first attempt.
			if _, err := s.db.ExecContext(ctx, statement); err != nil && attempt > 0 {
				return nil, fmt.Errorf("%s: %w", statement, err)
			}
		}
		types = nil
	}
}

// change returns the statements that create a table, or add columns to it.
func (s *sink) change(t table, r *row, missing []cell, create bool) ([]string, error) {
	names := make([]string, len(missing))
	for i, c := range missing {
		names[i] = c.name
	}
	switch {
	case create && !s.config.Bool("auto.create"):
		return nil, fmt.Errorf("the table %s does not exist; create it, or set auto.create=true", t)
	case !create && !s.config.Bool("auto.evolve"):
		return nil, fmt.Errorf("the table %s lacks the columns %s; add them, or set auto.evolve=true", t, strings.Join(names, ", "))
	}
	var parts, keys []string
	for i, c := range missing {
		key := create && i < r.keys
		if c.schema == nil {
			return nil, fmt.Errorf("the type of column %s in table %s is unknown, because the records have no schema; create the column yourself, or use a converter with schemas, for example JsonConverter with value.converter.schemas.enable=true", c.name, t)
		}
		dataType, err := s.db.typeOf(c.schema, key)
		if err != nil {
			return nil, fmt.Errorf("column %s in table %s: %w", c.name, t, err)
		}
		if !create && !c.schema.Optional && c.schema.Default == nil {
			return nil, fmt.Errorf("the table %s lacks the column %s, which cannot be added, because existing rows have no value for it; make the field optional, or give it a default", t, c.name)
		}
		part := s.db.quote(c.name) + " " + dataType
		if key || create && !c.schema.Optional {
			part += " NOT NULL"
		}
		if key {
			keys = append(keys, s.db.quote(c.name))
		}
		if !create {
			part = "ALTER TABLE " + t.quoted(s.db) + " ADD " + part
		}
		parts = append(parts, part)
	}
	if !create {
		return parts, nil
	}
	if len(keys) > 0 {
		parts = append(parts, "PRIMARY KEY ("+strings.Join(keys, ", ")+")")
	}
	return []string{"CREATE TABLE " + t.quoted(s.db) + " (" + strings.Join(parts, ", ") + ")"}, nil
}
