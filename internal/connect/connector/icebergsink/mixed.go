package icebergsink

// Several tables in one topic are fine while their keys differ, as with shards or a table's partitions. Two things show that
// they do not belong together: a table inserts a key that another one holds, or only the replacement of characters has made their
// names equal. The index does not know the table of a key, so the sink remembers it for the first keys that a task sees.

import (
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

const maxOwnedKeys = 1000

// originID tells the tables of records apart, without an allocation.
type originID struct {
	database, schema, table string // of a change event
	rowName                 string // of an unwrapped row's schema
}

type tableOrigin struct {
	originID
	name string // see sourceTable
}

func originOf(value *connect.Struct) originID {
	source, _ := value.Get("source").(*connect.Struct)
	if source == nil {
		return originID{rowName: value.Schema.Name}
	}
	var id originID
	id.database, _ = source.Get("db").(string)
	id.schema, _ = source.Get("schema").(string)
	id.table, _ = source.Get("table").(string)
	return id
}

// differsFrom is false for a row and an event, since they spell names differently.
func (o *tableOrigin) differsFrom(other *tableOrigin) bool {
	isComparable := other != nil && (o.table == "") == (other.table == "")
	return isComparable && (o.name != other.name || o.database != other.database)
}

// noteOrigin follows the table that each record comes from.
func (h *sourceHistory) noteOrigin(r *connect.Record, c *change) {
	key := sampled(c.key)
	if c.row == nil {
		h.HasDeletions = true
		delete(h.owners, key)
	}
	value, hasSchema := r.Value.(*connect.Struct)
	if !hasSchema {
		return
	}
	if id := originOf(value); h.last == nil || h.last.originID != id {
		next := &tableOrigin{id, sourceTable(value)}
		if next.differsFrom(h.last) && next.name != h.last.name && isNamedAfter(r.Topic, next, h.last) {
			h.noteMixed(h.last, next)
		}
		h.last, h.HasEvents = next, debezium.IsEvent(value)
	}
	if c.row == nil || h.last.name == "" {
		return
	}
	owner := h.owners[key]
	if h.last.differsFrom(owner) && value.Get("op") != "u" { // a renamed table updates the keys of its old name
		h.noteMixed(owner, h.last)
	}
	if owner != nil || len(h.owners) < maxOwnedKeys {
		h.owners[key] = h.last
	}
}

// isNamedAfter reports whether two tables get a topic without any routing.
func isNamedAfter(topic string, a, b *tableOrigin) bool {
	suffix := debezium.TopicOf(nil, a.name)
	return suffix == debezium.TopicOf(nil, b.name) && strings.HasSuffix(topic, suffix)
}

func (h *sourceHistory) noteMixed(a, b *tableOrigin) {
	switch {
	case h.Mixed != nil:
	case a.name == b.name:
		h.Mixed = []string{a.database + "." + a.name, b.database + "." + b.name}
	default:
		h.Mixed = []string{a.name, b.name}
	}
}
