package icebergsink

// Some records describe a change in a form that the sink cannot apply. Stored as rows, they make a table that looks healthy, and
// is wrong. Such a record stops its table, unless the table already has its columns: then an earlier version has stored such
// records, and the sink continues with a warning. The columns decide, because that version drops unknown fields of a ledger.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// misreading is a form of records that the sink cannot apply.
type misreading struct {
	host.TableStop // ledgers store its Event
	matches        func(*table, *connect.Record) bool
	field          string // becomes a column; if it is empty, the records leave no trace, so they never stop a table
	rebuild        func(*table) string
}

const (
	toNewTopics   = ", and then give the sink the new topics"
	copyDocuments = "startup.mode=copy_existing topic.prefix=documents offset.partition.name=documents on the source" + toNewTopics
)

var misreadings = []misreading{
	{
		TableStop: host.TableStop{
			Event: "json-schemas", Reason: "its records are JSON with schemas, which the sink reads as plain JSON",
			Risk: "rows have only the columns schema and payload",
		},
		matches: (*table).hasInlineSchema, field: "payload",
		rebuild: func(t *table) string {
			settings := "value.converter=JsonConverter value.converter.schemas.enable=true"
			if t.loaded != nil {
				settings += fmt.Sprintf(" %s=%s_2", host.TableOption(t.topic), t.name)
			}
			return "set " + settings + " on the sink"
		},
	},
	{
		TableStop: host.TableStop{
			Event: "mongodb-events", Reason: "its records are MongoDB's change events, and not documents",
			Risk: "deletions become rows, and updates can lack the document",
		},
		matches: (*table).isMongoEvent, field: "operationType",
		rebuild: func(*table) string {
			return "set publish.full.document.only=true publish.full.document.only.tombstone.on.delete=true " + copyDocuments
		},
	},
	{
		TableStop: host.TableStop{
			Event: "mongodb-keys", Reason: "its keys name MongoDB's change events, and not documents",
			Risk: "each change adds a row",
		},
		matches: (*table).hasResumeToken, field: "_id",
		rebuild: func(*table) string { return "set change.stream.document.key.as.key=true " + copyDocuments },
	},
	{
		TableStop: host.TableStop{
			Event: "empty-updates", Reason: "its update events lack the new row", Risk: "updates delete their rows",
		},
		matches: (*table).isEmptyUpdate,
		rebuild: func(*table) string { return "have the source send whole rows with a new topic.prefix" + toNewTopics },
	},
	{
		TableStop: host.TableStop{
			Event: "tombstone-keys", Reason: "the keys of its tombstones have other fields than those of its rows",
			Risk: "deleted rows stay",
		},
		matches: (*table).isStrayTombstone,
		rebuild: func(*table) string {
			return "remove the transformation that changes the keys, set a new topic.prefix on the source" + toNewTopics
		},
	},
}

// fieldOf returns nil unless a value has the field.
func fieldOf(value any, name string) any {
	switch v := value.(type) {
	case map[string]any:
		return v[name]
	case *connect.Struct:
		return v.Get(name)
	}
	return nil
}

func (*table) hasInlineSchema(r *connect.Record) bool {
	pair, _ := r.Value.(map[string]any)
	return len(pair) == 2 && pair["payload"] != nil && fieldOf(pair["schema"], "type") != nil
}

func (*table) isMongoEvent(r *connect.Record) bool {
	return fieldOf(r.Value, "operationType") != nil && fieldOf(fieldOf(r.Value, "documentKey"), "_id") != nil
}

func (*table) hasResumeToken(r *connect.Record) bool {
	id := fieldOf(r.Key, "_id")
	return fieldOf(id, "_data") != nil || fieldOf(id, "copyingData") != nil
}

func (*table) isEmptyUpdate(r *connect.Record) bool {
	return debezium.Unwrap(r.Value) == nil && fieldOf(r.Value, "op") == "u"
}

// isStrayTombstone covers the keys in plain JSON, whose shape checkShape knows only from rows.
func (t *table) isStrayTombstone(r *connect.Record) bool {
	raw, isRaw := r.Key.([]byte)
	hasObjectKeys := len(t.keys.Shapes) == 1 && strings.HasPrefix(t.keys.Shapes[0], "{")
	return r.Value == nil && isRaw && hasObjectKeys && namesIn(raw) != t.keys.Shapes[0]
}

// checkForm returns an error if a record must stop the table.
func (t *table) checkForm(r *connect.Record) error {
	for i := range misreadings {
		m := &misreadings[i]
		if slices.Contains(t.source.Misread, m.Event) || !m.matches(t, r) {
			continue
		}
		hasSuchRows := t.ledger.Commit > 0 && t.schema.Index(rows.ColumnName(m.field)) >= 0
		if stopped := t.unaccepted(&m.TableStop); stopped != nil && m.field != "" && !hasSuchRows {
			stopped.Rebuild = m.rebuild(t)
			return stopped
		}
		t.source.Misread = append(slices.Clip(t.source.Misread), m.Event)
	}
	return nil
}

// unaccepted returns nil if the user has accepted a stop. Its token is the same before and after the table is created.
func (t *table) unaccepted(stop *host.TableStop) *host.StoppedTable {
	state := t.state()
	state.UUID = ""
	stopped, _ := errors.AsType[*host.StoppedTable](stop.Check(t.sink.config, state))
	return stopped
}

// sourceWarnings describes the wrong records that the table has taken.
func (t *table) sourceWarnings() (list []string) {
	warn := func(stop host.TableStop, remedy string) {
		if stopped := t.unaccepted(&stop); stopped != nil {
			list = append(list, fmt.Sprintf("the table %s does not follow its source, because %s, so %s; %s; "+
				"if that is intended, set %s", t.name, stop.Reason, stop.Risk, remedy, stopped.Acceptance()))
		}
	}
	for _, m := range misreadings {
		if slices.Contains(t.ledger.Source.Misread, m.Event) {
			warn(m.TableStop, m.rebuild(t))
		}
	}
	if mixed := t.ledger.Source.Mixed; len(mixed) > 0 {
		reason := "its topic mixes the tables " + someOf(mixed)
		warn(host.TableStop{Event: "mixed tables", Reason: reason, Risk: "rows with equal keys replace each other"},
			"give each table a topic of its own, set a new topic.prefix on the source"+toNewTopics)
	}
	return list
}
