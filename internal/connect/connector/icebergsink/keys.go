package icebergsink

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/keyindex"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// keyRules are what a table of upserts knows about its keys. They are part of its ledger.
type keyRules struct {
	// Shapes describe the first key, and those of another kind that the user has accepted.
	Shapes []string `json:"shapes,omitempty"`
	// MayMove is set once the user has accepted that a key can be in several partitions.
	MayMove bool `json:"may_move,omitempty"`
}

func (t *table) keyOf(r *connect.Record) (keyindex.Hash, error) {
	text, err := rows.KeyText(r.KeySchema, r.Key)
	if err != nil {
		return keyindex.Hash{}, badRecord{fmt.Errorf("%w, which an upsert needs; a source's table needs a primary key", err)}
	}
	return keyindex.HashOf([]byte(text)), t.checkShape(r)
}

func (t *table) checkShape(r *connect.Record) error {
	raw, isRaw := r.Key.([]byte)
	isObject, isOfTable := bytes.HasPrefix(raw, []byte("{")), isRaw && sourceTable(r.Value) != ""
	switch {
	case isOfTable && holdsSchema(raw):
		return errors.New("the bytes of its keys contain a schema or its id, which can change; set key.converter as in the source")
	case isOfTable && isObject:
		return t.allowShape(namesIn(raw))
	case isObject && r.Value == nil: // a tombstone does not say whether it is a table's
		return nil
	case r.KeySchema != nil && r.KeySchema == t.keySchema:
		return nil
	}
	t.keySchema = r.KeySchema
	return t.allowShape(shapeOf(r.KeySchema))
}

// namesIn returns the names of a JSON object in their order, which is the shape of such a key.
func namesIn(object []byte) string {
	var names []string
	const outside = -1
	for i, start := 0, outside; i+1 < len(object); i++ {
		switch {
		case object[i] == '\\':
			i++
		case object[i] == '"' && start == outside:
			start = i
		case object[i] == '"':
			if object[i+1] == ':' {
				names = append(names, string(object[start:i+1]))
			}
			start = outside
		}
	}
	return "{" + strings.Join(names, ", ") + "}"
}

func holdsSchema(key []byte) bool {
	return bytes.HasPrefix(key, []byte{0}) || bytes.HasPrefix(key, []byte(`{"schema":`))
}

// shapeOf describes the keys of a schema. Equal keys of the same shape have the same text. Tables store it, so it must not change.
func shapeOf(s *connect.Schema) string {
	if s == nil {
		return "JSON"
	}
	switch logical := debezium.Logical(s); logical {
	case "decimal", "numeric":
		return "number"
	case "date", "time", "timestamp", "zoned":
		return logical
	}
	switch s.Type {
	case connect.TypeStruct:
		var fields []string
		for _, f := range s.Fields {
			fields = append(fields, fmt.Sprintf("%q %s", f.Name, fieldShape(f.Schema)))
		}
		slices.Sort(fields)
		return "(" + strings.Join(fields, ", ") + ")"
	case connect.TypeString, connect.TypeBytes:
		return "text"
	case connect.TypeBoolean, connect.TypeArray, connect.TypeMap:
		return "JSON"
	}
	return "number"
}

// fieldShape tells bytes from text, because a struct has them in base64.
func fieldShape(s *connect.Schema) string {
	shape := shapeOf(s)
	if shape == "text" && s.Type == connect.TypeBytes {
		return "bytes"
	}
	return shape
}

func (t *table) allowShape(shape string) error {
	known := t.keys.Shapes
	if slices.Contains(known, shape) {
		return nil
	}
	if len(known) > 0 {
		last := known[len(known)-1]
		err := t.stop(&host.TableStop{
			Reason: fmt.Sprintf("its keys have changed from %s to %s "+
				"(a new table needs keys of one kind, so first delete the topic, and fill it again)", last, shape),
			Event: "keys " + min(last, shape) + max(last, shape), // either partition can come first
			Risk:  "the rows with the old keys stay, beside those with the new ones",
		})
		if err != nil {
			return err
		}
	}
	t.keys.Shapes = append(slices.Clip(known), shape)
	return nil
}

// allowMove returns an error unless a key may be in two partitions, between which records have no order.
func (t *table) allowMove(from, to int32) error {
	if t.keys.MayMove {
		return nil
	}
	err := t.stop(&host.TableStop{
		Reason: fmt.Sprintf("a key is in the partitions %d and %d, so the order of its records is unknown "+
			"(a new table would stop too, so first delete the topic, and fill it again)", from, to),
		Event: "a key in two partitions",
		Risk:  "such keys may keep an older value",
	})
	t.keys.MayMove = err == nil
	return err
}

// stop returns nil if the user has accepted an event.
func (t *table) stop(event *host.TableStop) error { return event.Check(t.sink.config, t.state()) }
