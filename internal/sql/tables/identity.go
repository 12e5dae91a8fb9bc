package tables

// One key can have several encodings: under two versions of its schema, as an int and as a long, or as JSON with its fields in another order.
// Its identity is what they have in common. That does not depend on the type that the sample gives to _key, so the keys 1.1 and 1.10 differ
// unless they are declared as numbers. Continuous queries keep identities in their state, so these never change within a plan version.

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Comparison is a way to compare keys.
type Comparison string

const byValue, asBytes, asText, asNumbers, asBinaryNumbers Comparison = "values", "bytes", "text", "numbers", "binary numbers"

// KeyComparison returns the way that the declaration has chosen.
func (t *Table) KeyComparison() Comparison {
	switch c := t.Column(KeyColumn); {
	case t.keyFormat != "":
		return asBinaryNumbers
	case !c.IsDeclared:
	case c.Type.Kind == value.Bytes:
		return asBytes
	case c.Type.Kind == value.String:
		return asText
	case c.Type.Kind.IsNumber():
		return asNumbers
	}
	return byValue
}

// AppendIdentity appends what a key has in common with its other encodings.
func (d *Decoder) AppendIdentity(ctx context.Context, b, key []byte) ([]byte, error) {
	if d.comparison == asBytes {
		return append(b, key...), nil
	} else if d.keyKind == value.Bytes {
		return append(b, key...), d.table.checkComparable(key)
	}
	text, err := d.text(ctx, browse.KeysOf(d.table.Name), key, nil)
	if err != nil {
		return b, err
	}
	return appendIdentity(b, text, d.comparison), nil
}

// AppendAnyIdentity is like AppendIdentity for keys that came after the sample. If that had no keys, _key is a STRING whatever they are. So
// keys that only look as if they had a schema id compare as bytes, as they would have with a sample.
func (d *Decoder) AppendAnyIdentity(ctx context.Context, b, key []byte) ([]byte, error) {
	mayBeBinary := d.comparison == byValue && d.keyKind == value.String
	if id := browse.SchemaID(key); mayBeBinary && (id < 0 || id > maxKeySchemaID) {
		return append(b, key...), nil
	}
	identity, err := d.AppendIdentity(ctx, b, key)
	if _, isMisfit := err.(*Misfit); isMisfit && mayBeBinary {
		return append(b, key...), nil
	}
	return identity, err
}

func appendIdentity(b, text []byte, how Comparison) []byte {
	const nested = 0xff // no text begins with it
	json := jsonscan.Trim(text)
	switch {
	case len(json) == 0 || json[0] != '"' && json[0] != '{' && json[0] != '[' || !jsonscan.Valid(json):
	case json[0] == '"':
		if text = unquoted(json); string(text) == "null" || bytes.HasPrefix(bytes.TrimSpace(text), []byte(`"`)) {
			return value.AppendQuoted(b, string(text)) // it could be mistaken for other JSON
		}
	case how != asText:
		return appendCanonical(append(b, nested), json)
	}
	if how == asNumbers {
		return appendNumber(b, text)
	}
	return append(b, text...)
}

// unquoted returns the content of a JSON string, or the string itself if that is not Unicode.
func unquoted(json []byte) []byte {
	if !bytes.ContainsRune(json, '\\') {
		return json[1 : len(json)-1]
	}
	if content, err := jsonscan.Unquote(json); err == nil {
		return []byte(content)
	}
	return json
}

func appendNumber(b, text []byte) []byte {
	n, err := value.ParseDecimal(text)
	if err != nil {
		return append(b, text...)
	}
	return value.AppendText(b, n.Canonical(value.Type{}), value.Type{}, time.UTC)
}

// appendCanonical takes valid JSON. It leaves out the members that are null, as they are the same as missing ones.
func appendCanonical(b, json []byte) []byte {
	switch json[0] {
	case '"':
		return appendCounted(append(b, '"'), unquoted(json))
	case '[':
		b = append(b, '[')
		_ = jsonscan.Elements(json, func(element []byte) error { // it is valid
			b = append(appendCanonical(b, element), ',')
			return nil
		})
		return append(b, ']')
	case '{':
		return appendObject(b, json)
	case 't', 'f', 'n':
		return append(b, json...)
	}
	return appendNumber(b, json)
}

func appendObject(b, object []byte) []byte {
	type member struct{ name, json []byte }
	members := make([]member, 0, 4)
	err := jsonscan.Members(object, func(name, json []byte) error {
		if json[0] != 'n' {
			members = append(members, member{name, json})
		}
		return nil
	})
	if err != nil { // a name is not Unicode
		return append(b, object...)
	}
	slices.SortStableFunc(members, func(a, b member) int { return bytes.Compare(a.name, b.name) })
	b = append(b, '{')
	for _, m := range members {
		b = append(appendCanonical(appendCounted(b, m.name), m.json), ',')
	}
	return append(b, '}')
}

func appendCounted(b, text []byte) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// EncodingWarning says that records with other bytes in their keys have one identity.
func (t *Table) EncodingWarning() string {
	warning := "a key of " + t.Name + " has two encodings, as after a change of its type; the query takes them for one key, but compaction " +
		"compares bytes, so a deleted row can come back; copy the table with a continuous query, which keeps one encoding, and read the copy"
	if t.KeyComparison() != byValue {
		return warning
	}
	return warning + "; if they are two keys, start with " + fmt.Sprintf(t.Retype([]string{KeyColumn}), "BYTES")
}

// KeyTable returns a table with the same keys, in which _key and its fields can be read as any type, and whose records need no value.
func (t *Table) KeyTable() *Table {
	keys := Describing(t.Name, nil, value.Of(value.String))
	keys.Version, keys.Read, keys.HasPayload, keys.keyFormat, keys.seen = t.Version, CurrentRows, t.HasPayload, t.keyFormat, t.seen
	keys.keySchema = t.keySchema
	if t.hasFlinkFormats() {
		keys.Flink, keys.refusesRenames = t.Flink, t.mayHaveMasks()
	}
	keys.Column(KeyColumn).IsDeclared = true
	return keys
}

// KeyFields is the names of the fields of a key, each with a zero after it.
type KeyFields []byte

// Names returns the names.
func (f KeyFields) Names() []string {
	names := strings.Split(string(f), "\x00")
	return names[:len(names)-1]
}

// AppendKeyFields appends nothing for a key that is no object.
func (d *Decoder) AppendKeyFields(ctx context.Context, f KeyFields, key []byte) (KeyFields, error) {
	text, err := d.text(ctx, browse.KeysOf(d.table.Name), key, nil)
	if err != nil {
		return f, err
	}
	all := f
	err = jsonscan.Members(jsonscan.Trim(text), func(name, _ []byte) error {
		all = append(append(all, name...), 0)
		return nil
	})
	if err != nil {
		return f, nil
	}
	return all, nil
}
