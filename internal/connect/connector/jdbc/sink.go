package jdbc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func sinkPlugin(version string) *connect.Plugin {
	writes, tables := "Writes", "Tables"
	const onForChanges = " The default is true for change events and views."
	loss := lossOption
	loss.Former = "warn"
	loss.Doc += " The default is fail for change events and views, and otherwise warn."
	return &connect.Plugin{
		Class: "io.confluent.connect.jdbc.JdbcSinkConnector", Version: version, Sink: newSink, Probe: prober(true), Others: sinkOthers,
		Options: slices.Concat(connectionOptions, []connect.Option{
			loss,
			{Name: "insert.mode", Former: "insert", Allowed: []string{"insert", "upsert", "update"}, AnyCase: true, Importance: "HIGH",
				Group: writes, Doc: "Whether to insert rows, insert or replace them, or only update existing ones. The default is " +
					"upsert for change events and views, unless the table exists without their key, and otherwise insert."},
			{Name: "delete.enabled", Type: connect.BoolOption, Former: "false", Group: writes,
				Doc: "Whether a record without a value deletes the row with its key. Requires pk.mode=record_key." + onForChanges},
			{Name: "truncate.enabled", Type: connect.BoolOption, Default: "false", Group: writes,
				Doc: "Whether the change record for a TRUNCATE deletes all rows. Requires a topic with one partition."},
			{Name: "batch.size", Type: connect.IntOption, Default: "3000", Group: writes, Doc: "The maximum number of rows in a transaction.", Check: atLeastOne},
			{Name: "replace.null.with.default", Type: connect.BoolOption, Importance: "LOW", Group: writes,
				Doc: "Whether a null field is written as the field's default, if it has one. Unless this is set, null stays null; " +
					"for a NOT NULL column, precision.loss then decides."},
			{Name: "unavailable.value.placeholder", Default: string(debezium.DefaultPlaceholder), Importance: "LOW", Group: writes,
				Doc: "The placeholder for a large value that a change record lacks. An upsert or update leaves such a column as it is."},
			host.TypesOption("key,value"),
			{Name: "table.name.format", Former: "${topic}", Group: tables,
				Doc: "The table for a record. ${topic} stands for the topic. The default is the topic, " +
					"or for change events and views its last part, such as orders for shop.public.orders."},
			{Name: "pk.mode", Former: "none", Allowed: []string{"none", "kafka", "record_key", "record_value"}, AnyCase: true,
				Importance: "HIGH", Group: tables,
				Doc: "Where the primary key comes from: the record's topic, partition and offset (kafka), its key " +
					"(record_key), or its value (record_value). With none, there is no primary key. " +
					"The default is record_key for upserts, updates and deletions, and otherwise none."},
			{Name: "pk.fields", Type: connect.ListOption, Group: tables, Doc: "The primary key columns. The default is all fields of the key or value."},
			{Name: "fields.whitelist", Type: connect.ListOption, Group: tables, Doc: "The value fields to write. The default is all fields."},
			{Name: "auto.create", Type: connect.BoolOption, Former: "false", Group: tables,
				Doc: "Whether to create missing tables." + onForChanges},
			{Name: "auto.evolve", Type: connect.BoolOption, Former: "false", Group: tables,
				Doc: "Whether to add missing columns. With auto.create, change records can also widen a column or make it nullable." +
					onForChanges},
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
	size    int
	unsent  debezium.Placeholder
	host    host.Host
	offsets *offsets
	inserts []int              // the indexes of the records that the current transaction inserts once; see offsets.go
	known   map[string]*target // by table
	columns []cell             // reused by sink.row
	fields  []cell             // reused by sink.row

	changeTopics map[string]bool            // the topics that have had change records
	seen         map[string]map[string]bool // by table: the folded names of all columns that it has had while the task ran
	types        map[string]firstTypes      // by topic
	policies     map[recordClass]*policy
	routes       routes
	lastCopied   connect.Partition      // of the latest call of noteCopied in this Put
	awaited      map[string]*time.Timer // by batch.rowID; see sink.awaitDeletion
	altered      map[alteration]bool    // what the task has tried
	setbacks     map[string]setback     // see sink.attempt

	// After an error, Put receives the same records again, so the sink remembers which of them it has already handled.
	done     int              // how many records have been written or rejected
	rejected connect.Rejected // the records that the database does not accept
}

// kafkaFields are the columns for a record's topic, partition and offset.
var kafkaFields = []string{"__connect_topic", "__connect_partition", "__connect_offset"}

func newSink(ctx context.Context, config connect.Config) (connect.Sink, error) {
	if err := checkKeys(config); err != nil {
		return nil, err
	}
	s := &sink{
		config: config, keys: config.List("pk.fields"), only: config.List("fields.whitelist"), size: config.Int("batch.size"),
		unsent: debezium.Placeholder(config["unavailable.value.placeholder"]), host: host.Of(ctx),
		known: map[string]*target{}, rejected: connect.Rejected{}, altered: map[alteration]bool{}, setbacks: map[string]setback{},
		changeTopics: map[string]bool{}, seen: map[string]map[string]bool{}, policies: map[recordClass]*policy{},
		routes: routes{origins: map[string][]string{}}, awaited: map[string]*time.Timer{}, types: map[string]firstTypes{},
	}
	if strings.EqualFold(config["pk.mode"], "kafka") && len(s.keys) == 0 {
		s.keys = kafkaFields
	}
	var err error
	if s.db, err = open(ctx, config, true); err != nil {
		return nil, err
	}
	s.offsets = &offsets{notes: s.host.Notes, table: newOffsetTable(s.db, config), rows: map[connect.Partition]*progress{}}
	s.values = &values{db: s.db, objects: convert.NewPlain(), keepNull: !config.Bool("replace.null.with.default")}
	return s, nil
}

// WritesInBulk makes the worker keep the batches large, unless they stay slow.
func (*sink) WritesInBulk() {}

func (s *sink) Close() error {
	for _, timer := range s.awaited { // the next task may get the deletion
		timer.Stop()
	}
	return s.db.Close()
}

func (s *sink) Put(ctx context.Context, records []*connect.Record) error {
	s.refreshRoutes()
	s.offsets.begin(len(records))
	s.lastCopied = connect.Partition{}
	partitions := s.loadTypes(len(records))
	defer s.storeTypes(partitions)
	for from := 0; from < len(records); from += s.size {
		to := min(from+s.size, len(records))
		err := s.put(ctx, records, from, to)
		if _, inWrite := errors.AsType[*writeError](err); inWrite && s.db.classify(err) == permanent {
			s.forgetTables() // the statement may name a column that has been dropped
			err = s.put(ctx, records, from, to)
		}
		if err != nil {
			s.forgetTables() // perhaps the tables have changed
			return s.db.explain(err)
		}
	}
	clear(s.setbacks)
	rejected := s.rejected
	s.done, s.rejected = 0, connect.Rejected{}
	if len(rejected) > 0 {
		s.forgetTables()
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
	var failed *writeError
	if errors.As(err, &failed) && len(failed.others) == 0 {
		err = cmp.Or(s.allowNull(ctx, failed), err)
	}
	if errors.Is(err, errAltered) {
		return s.put(ctx, records, from, to)
	}
	if err != nil && (!errors.As(err, &failed) || !s.needsCulprit(failed)) {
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
		if err := s.reject(ctx, records[from], from, failed); errors.Is(err, errAltered) {
			return s.put(ctx, records, from, to)
		} else if err != nil {
			return err
		}
	}
	s.done = to
	return nil
}

// needsCulprit reports whether the sink has to find the record or the batch that has caused an error.
func (s *sink) needsCulprit(failed *writeError) bool {
	kind := s.db.classify(failed)
	return failed.err == errNoRow || failed.err == errMergedKeys || kind == badRecord || kind == permanent && len(failed.others) > 0
}

// writeError is an error that records may have caused, unlike one in creating or inspecting a table.
type writeError struct {
	batch  *batch
	others []*batch // that may have caused it instead
	err    error
}

func (e *writeError) Error() string {
	if slices.ContainsFunc(e.others, func(b *batch) bool { return !slices.Equal(b.table, e.batch.table) }) {
		return fmt.Sprintf("write to %s and other tables: %v", e.batch.table, e.err)
	}
	return fmt.Sprintf("write to the table %s: %v", e.batch.table, e.err)
}

func (e *writeError) Unwrap() error { return e.err }

// reject handles a record that the database has not taken. It returns errAltered if the table may take it now.
func (s *sink) reject(ctx context.Context, r *connect.Record, index int, failed *writeError) error {
	switch {
	case failed.err == errNoRow:
		s.awaitDeletion(r, failed.batch)
		return nil
	case failed.err == errMergedKeys:
		s.rejected[index] = fmt.Errorf("%w; %s, and restart the task", failed, s.collationRemedy(ctx, failed.batch))
		return nil
	case violatesForeignKey(failed):
		s.rejected[index] = fmt.Errorf("%w; records of different topics arrive in any order, so drop the foreign key", failed)
		return nil
	}
	var reason error = failed
	if refused := s.blame(ctx, failed); refused != nil {
		if err := s.retype(ctx, failed.batch.policy, refused); err != nil {
			return err
		}
		reason = refused
	}
	hint := nullKeyHint(failed)
	if hint == "" && failed.batch.policy.change {
		hint = alterationHint(failed)
	}
	s.rejected[index] = fmt.Errorf("%w%s", reason, hint)
	return nil
}

const (
	skipRemedy   = "skip the record with errors.tolerance=all"
	repairRemedy = "run \"gregor connector verify SOURCE --sink SINK --repair\""
)

// hasHeader reports whether a record has a header whose name begins with prefix.
func hasHeader(r *connect.Record, prefix string) bool {
	return slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return strings.HasPrefix(h.Name, prefix) })
}

// transaction writes records[from:to] in one transaction.
func (s *sink) transaction(ctx context.Context, records []*connect.Record, from, to int) error {
	s.values.session = s.db.sessionZone()
	batches, err := s.batches(ctx, records, from, to)
	s.reportLosses(ctx)
	if err != nil || len(batches) == 0 {
		return err
	}
	tx, err := s.db.beginWith(ctx, sessionOptions{zone: s.values.session})
	if err != nil {
		return err
	}
	defer tx.end()
	moves := s.offsets.moves(s.inserts, s.rejected)
	if err := s.offsets.claim(ctx, tx, moves); err != nil {
		return err
	}
	if err := s.findOwnRows(ctx, tx.Conn, batches); err != nil {
		return err
	}
	if suspects, err := s.db.write(ctx, tx.Conn, batches...); err != nil {
		return &writeError{suspects[0], suspects[1:], err}
	}
	return s.offsets.commit(ctx, moves, func() error {
		if err := tx.commit(ctx); err != nil { // some constraints are only checked now
			return &writeError{batch: batches[0], err: err}
		}
		s.settleAwaited(batches)
		return nil
	})
}

// mustInsert reports whether a record that is an insert has yet to be written, and adds it to s.inserts if so.
func (s *sink) mustInsert(ctx context.Context, index int) (bool, error) {
	if s.host.Notes == nil {
		return true, nil
	}
	// A rejected record is about to fail the task. If the later ones wait for it, the position needs no exceptions.
	if len(s.rejected) > 0 && s.config["errors.tolerance"] != "all" {
		for earlier := range s.rejected {
			if earlier < index {
				return false, nil
			}
		}
	}
	isWritten, err := s.offsets.isWritten(ctx, index)
	if err != nil || isWritten {
		return false, err
	}
	s.inserts = append(s.inserts, index)
	return true, nil
}

// batches converts records[from:to], and rejects those that it cannot convert.
func (s *sink) batches(ctx context.Context, records []*connect.Record, from, to int) (batches []*batch, err error) {
	latest := map[string]*batch{} // by table
	absent := map[string]bool{}   // the tables that have yet to be created
	s.inserts = s.inserts[:0]
	for i := from; i < to; i++ {
		if s.rejected[i] != nil {
			continue
		}
		p, err := s.policyOf(ctx, records[i])
		if err != nil {
			return nil, err
		}
		if !p.upsert && !p.update {
			if isDue, err := s.mustInsert(ctx, i); err != nil {
				return nil, err
			} else if !isDue {
				continue
			}
		}
		if debezium.IsTruncation(records[i]) {
			b, err := s.truncation(ctx, p, records[i], i)
			if err != nil {
				return nil, err
			}
			if b != nil {
				batches = append(batches, b)
				clear(latest) // later rows must not join a batch that is written earlier
			}
			continue
		}
		r, err := s.row(p, records[i])
		if err != nil {
			s.rejected[i] = err
			continue
		}
		if r.deleted && absent[r.table] {
			continue
		}
		b := latest[r.table]
		if b == nil || !b.takes(r) {
			if err := s.checkBeginning(ctx, p, i); err != nil {
				return nil, err
			}
			if b, err = s.newBatch(ctx, r); err != nil {
				return nil, s.explainName(r.table, records[i].Topic, err)
			}
			absent[r.table] = b == nil
			if b == nil {
				continue
			}
			batches = append(batches, b)
			latest[r.table] = b
		}
		s.noteCopied(p, i)
		s.values.record, s.values.exact, s.values.spellsOut = records[i], p.exact, p.spellsOut()
		if refused, err := s.followTypes(ctx, b, r, records[i]); err != nil {
			return nil, err
		} else if refused != nil {
			s.rejected[i] = s.explainLoss(ctx, refused)
			continue
		}
		if err := s.widen(ctx, b, r); err != nil {
			return nil, err
		}
		if reason := b.add(s.values, r); reason != nil {
			if refused, isOfField := reason.(*fieldError); isOfField {
				if err := s.retype(ctx, p, refused); err != nil {
					return nil, err
				}
				reason = s.explainLoss(ctx, refused)
			}
			s.rejected[i] = reason
		}
	}
	for _, b := range batches {
		b.rows = slices.DeleteFunc(b.rows, func(row []any) bool { return row == nil })
	}
	batches = slices.DeleteFunc(batches, func(b *batch) bool { return len(b.rows) == 0 && !b.truncate })
	return withDeletions(batches), nil
}

// explainName adds the remedy to an error about a table that is named after a topic such as shop.public.orders.
func (s *sink) explainName(table, topic string, err error) error {
	if strings.Count(topic, ".") < 2 || !strings.Contains(table, topic) || s.db.classify(err) == temporary {
		return err
	}
	return fmt.Errorf("%w; the dots in the topic %s separate a database, a schema and a table, "+
		"so shorten it with the RegexRouter transformation if you mean only the table", err, topic)
}

// row is a change to a row of a table. It is valid until the next call to sink.row.
type row struct {
	*policy
	columns []cell // primary key columns first
	keys    int    // the number of primary key columns
	deleted bool
	isMoved bool     // the row had another key
	record  any      // the value of the record
	unsent  []string // the columns that hold the placeholder for an unchanged value

	nullKeys        []int // see nullKeysOf
	mayHaveNullKeys bool  // the table needs a unique index instead of a primary key
}

// isBareEnvelope reports whether the row is a change record that has lost its schema.
func (r *row) isBareEnvelope() bool {
	has := func(name string) bool {
		return slices.ContainsFunc(r.columns, func(c cell) bool { return c.name == name && c.schema == nil })
	}
	return has("before") && has("after") && has("op")
}

// cell is a value for a column.
type cell struct {
	name   string
	schema *connect.Schema // nil if it is not known
	value  any
}

// row returns the change that a record describes.
func (s *sink) row(p *policy, r *connect.Record) (*row, error) {
	result := &row{policy: p, record: r.Value, isMoved: p.change && hasHeader(r, "__debezium.oldkey")}
	value := debezium.Unwrap(r.Value)
	switch {
	case value == nil && !p.deletes:
		return nil, p.noDeletion
	case p.noUpdate != nil && isUpdateEvent(r.Value):
		return nil, p.noUpdate
	}
	result.deleted = value == nil
	key, err := s.key(p, r, value)
	if err != nil {
		return nil, err
	}
	s.columns = append(s.columns[:0], key...)
	result.columns, result.keys = s.columns, len(key)
	if p.keyMode == "record_key" { // null fields of a value identify no row, so two such records remain two rows
		result.nullKeys, result.mayHaveNullKeys = nullKeysOf(key), isResult(r)
	}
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
			if s.unsent.Is(f.value) {
				result.unsent = append(result.unsent, f.name)
			}
		}
	}
	s.columns = result.columns
	if len(result.columns) == 0 {
		return nil, errors.New("the record has no fields to write")
	}
	return result, nil
}

// key returns the primary key columns.
func (s *sink) key(p *policy, r *connect.Record, value any) ([]cell, error) {
	switch p.keyMode {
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
		return nil, fmt.Errorf("the record has no key, but pk.mode=%s needs one; "+
			"for a table without a primary key, set message.key.columns in the source, "+
			"or message.key.replica.identity=true if it has REPLICA IDENTITY USING INDEX", p.keyMode)
	}
	fields, err := cells(nil, value)
	if isEmptyKey := err == nil && len(fields) == 0 && p.keyMode == "record_key" && (p.upsert || p.update); isEmptyKey {
		return nil, errors.New("the record's key has no fields, so it identifies no row; " +
			"if a continuous query writes the topic, create it anew with WITH ('key.type' = 'row')")
	}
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
