package jdbc

// Change events and the results of views describe a table, so by default the sink keeps a copy of it: it creates and evolves a
// table, upserts and deletes by the record's key, and rejects what it would have to round. Other records are inserted into a table
// that exists. An option that is set decides for all records.
//
// The choice depends only on what every record of a topic has, because after compaction, a task can begin with a tombstone.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// policy says how the sink writes a class of records.
type policy struct {
	table   string
	keyMode string // pk.mode
	change  bool   // see sink.isChange
	upsert  bool
	update  bool
	deletes bool
	creates bool
	adds    bool // auto.evolve
	exact   bool // precision.loss=fail
	isWhole bool // the table must get all rows of the topic; see dropped.go

	noDeletion error // why a deletion is rejected, unless the policy deletes
	noUpdate   error // why an update event is rejected; usually nil
}

// follows reports whether the table's definition follows that of the source; see evolve.go.
func (p *policy) follows() bool { return p.change && p.creates && p.adds }

// spellsOut is for values.spellsOut. A sink that accepts losses may be older than that, and keeps the forms that its tables have.
func (p *policy) spellsOut() bool { return p.change && p.exact }

// recordClass is all about a record that its policy depends on.
type recordClass struct {
	origin, topic  string
	change, hasKey bool
}

// isChange reports whether a record is a change event or a result of a view. A tombstone and a flattened event show that only by
// their key or their headers, or by the earlier records of their topic.
func (s *sink) isChange(r *connect.Record) bool {
	if s.changeTopics[r.Topic] {
		return true
	}
	key, isStruct := r.Key.(*connect.Struct)
	_, isObject := r.Key.(map[string]any)
	isNamed := isStruct && strings.HasSuffix(key.Schema.Name, ".Key") || isResult(r)
	if isNamed || (isStruct || isObject) && hasHeader(r, "__debezium.") || debezium.TableOf(r.Value) != "" {
		s.changeTopics[r.Topic] = true
		return true
	}
	return false
}

// isResult reports whether a record has the key of a view's result.
func isResult(r *connect.Record) bool {
	return r.KeySchema != nil && r.KeySchema.Name == wire.QueryKeyType
}

// policyOf returns the policy for a record. An error is not the record's own.
func (s *sink) policyOf(ctx context.Context, r *connect.Record) (*policy, error) {
	class := recordClass{cmp.Or(r.Origin, r.Topic), r.Topic, s.isChange(r), r.Key != nil}
	if p := s.policies[class]; p != nil {
		return p, nil
	}
	p := s.configuredPolicy(class)
	p.table = s.tableName(class.origin, class.topic, class.change, isResult(r))
	if err := s.checkSharing(class, p); err != nil {
		return nil, err
	}
	if s.isNamedByDefault(class) {
		if err := s.checkLoop(class.topic, p.table); err != nil {
			return nil, err
		}
	}
	if p.upsert && s.config["insert.mode"] == "" {
		key, err := s.key(p, r, debezium.Unwrap(r.Value))
		if err != nil { // the record is rejected, and tells nothing about the next one
			return p, nil
		}
		if err := s.checkHistory(ctx, p, key); err != nil {
			return nil, err
		}
	}
	p.isWhole = p.upsert && p.creates && s.config["auto.create"] == "" && class.topic == class.origin
	s.policies[class] = p
	return p, nil
}

// DeletesByKey implements host.KeyedSink.
func (s *sink) DeletesByKey(ctx context.Context, r *connect.Record) (bool, error) {
	p, err := s.policyOf(ctx, r)
	if err != nil {
		s.forgetTables()
		return false, s.db.explain(err)
	}
	return p.deletes && (p.upsert || p.update), nil
}

var (
	errNoDeletion = errors.New("the record represents a deleted row; set delete.enabled=true to delete the row")
	errKeyless    = errors.New("the record changes a row, but has no key that identifies it; set message.key.columns in the source, " +
		"or pk.mode=record_value and pk.fields in the sink; for a table of all versions, set insert.mode=insert and drop the deletions")
)

// configuredPolicy returns what the options and their defaults say, without the table.
func (s *sink) configuredPolicy(class recordClass) *policy {
	flag := func(name string, byDefault bool) bool {
		return s.config.Bool(name) || s.config[name] == "" && byDefault
	}
	insertMode, loss := strings.ToLower(s.config["insert.mode"]), s.config["precision.loss"]
	p := &policy{
		keyMode: strings.ToLower(s.config["pk.mode"]), change: class.change, noDeletion: errNoDeletion,
		creates: flag("auto.create", class.change), adds: flag("auto.evolve", class.change),
		exact: loss == "fail" || loss == "" && class.change,
	}
	if p.keyMode == "" {
		p.keyMode = "none"
		isAsked := insertMode == "upsert" || insertMode == "update" || s.config.Bool("delete.enabled")
		if isAsked || class.change && insertMode == "" && class.hasKey {
			p.keyMode = "record_key"
		} else if class.change && insertMode == "" {
			p.noUpdate, p.noDeletion = errKeyless, errKeyless
		}
	}
	p.upsert = insertMode == "upsert" || insertMode == "" && class.change && strings.HasPrefix(p.keyMode, "record_")
	p.update = insertMode == "update"
	p.deletes = flag("delete.enabled", class.change && p.keyMode == "record_key" && (p.upsert || p.update))
	return p
}

// checkHistory makes a policy insert if its table exists, and has no unique index on the key's columns.
func (s *sink) checkHistory(ctx context.Context, p *policy, key []cell) error {
	t := parseTable(p.table)
	known, err := s.target(ctx, t)
	if err != nil || len(known.folded) == 0 {
		return err
	}
	indexes, err := ask(ctx, s.db, func(tx *session) ([]listed, error) { return s.db.uniqueColumns(ctx, tx, t) })
	if err != nil {
		return fmt.Errorf("read the indexes of the table %s: %w", t, err)
	}
	var names []string
	wanted := map[string]bool{}
	for _, c := range key {
		folded, err := s.db.fold(ctx, s.db, c.name)
		if err != nil {
			return err
		}
		names = append(names, c.name)
		if found := known.folded[folded]; found != nil {
			wanted[found.name] = true
		}
	}
	columnsByIndex := map[string]map[string]bool{}
	for _, row := range indexes {
		index, name := row.table[0], row.table[1]
		if columnsByIndex[index] == nil {
			columnsByIndex[index] = map[string]bool{}
		}
		columnsByIndex[index][name] = true
	}
	for _, columns := range columnsByIndex {
		if len(wanted) == len(key) && maps.Equal(columns, wanted) {
			return nil
		}
	}
	p.upsert, p.deletes = false, s.config.Bool("delete.enabled")
	if s.config["pk.mode"] == "" && !p.deletes {
		p.keyMode = "none"
	}
	p.noDeletion = fmt.Errorf("the record represents a deleted row, but the table %s has no primary key or unique index on (%s), "+
		"so it takes only inserts; for a copy, drop the table and reset the sink's offsets; "+
		"for a history, mark deletions with the ExtractNewRecordState transformation and delete.tombstone.handling.mode=rewrite",
		t, strings.Join(names, ", "))
	return nil
}

// tableName returns the table for a topic. A source names its topics PREFIX.SCHEMA.TABLE. A name with fewer parts, or one from the
// sink's transformations, is the user's choice of a table, unless it is that of a view.
func (s *sink) tableName(origin, topic string, isChange, isView bool) string {
	if format := s.config["table.name.format"]; format != "" {
		return strings.ReplaceAll(format, "${topic}", topic)
	}
	parts := parseTable(topic)
	// A configuration for Confluent's connector can mean DATABASE.SCHEMA.TABLE.
	isQualified := len(parts) == 3 && s.db.name() == postgresName && parts[0] == s.db.address.database && s.config["insert.mode"] != ""
	if !isChange || topic != origin || isQualified || len(parts) < 3 && !isView {
		return topic
	}
	return parts.name()
}

// isNamedByDefault reports whether the user has had no say in the name of the table for change records.
func (s *sink) isNamedByDefault(class recordClass) bool {
	return class.change && s.config["table.name.format"] == "" && class.topic == class.origin
}

// forgetTables makes the sink look at its tables again.
func (s *sink) forgetTables() {
	clear(s.known)
	clear(s.policies)
}

// isUpdateEvent reports whether a value is the change event of an update.
func isUpdateEvent(value any) bool {
	event, isStruct := value.(*connect.Struct)
	return isStruct && debezium.TableOf(event) != "" && event.Get("op") == "u"
}

// checkKeys returns an error if options that are set contradict each other.
func checkKeys(config connect.Config) error {
	insertMode, keyMode := strings.ToLower(config["insert.mode"]), strings.ToLower(config["pk.mode"])
	keys := config.List("pk.fields")
	switch {
	case config.Bool("delete.enabled") && keyMode != "" && keyMode != "record_key":
		return errors.New("delete.enabled needs pk.mode=record_key")
	case slices.Contains([]string{"upsert", "update"}, insertMode) && keyMode == "none":
		return fmt.Errorf("insert.mode=%s needs a primary key; set pk.mode", config["insert.mode"])
	case keyMode == "kafka" && len(keys) > 0 && len(keys) != len(kafkaFields):
		return errors.New("with pk.mode=kafka, pk.fields must name three columns: topic, partition and offset")
	}
	return nil
}
