package tables

// A topic's key index finds a key by its bytes, but a query has only values. Guessing the bytes would miss rows in silence. So the sample
// has to show the encodings: the index is used only if they give each sampled record's key from its columns. A record outside the sample can
// still replace a row under other bytes. A single value has few spellings, and a lookup tries them all. A JSON object has any number, so
// the index serves it only if Gregor has written the keys.

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf16"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const maxKeyForms = 4

// KeyIndex says how to find the records of a key. It does not change.
type KeyIndex struct {
	// Choices has the lists of columns that each give the key: _key or its fields, and the fields of the value that repeat them.
	Choices [][]Use

	fields []string // of a key that is an object
	forms  []keyForm
}

// keyForm is one encoding of keys. Without a schema or a template, a key is one value, as text or as JSON.
type keyForm struct {
	id     int
	schema *schema.Schema
	// A JSON object has the part order[i] after pieces[i], and then the last piece.
	pieces []string
	order  []int
}

func hasKeyIndex(configs map[string]string) bool {
	return configs["key.index.enable"] == "true" && configs["key.index.ignore.misplaced"] != "true"
}

// findIndex sets Index, if it can. It follows findKeyCopies and Hide. isResult reports whether a query writes the topic.
func (t *Table) findIndex(ctx context.Context, sample []Record, schemas browse.Schemas, isResult func() bool) {
	parts, key := t.keyParts(), t.Column(KeyColumn)
	if parts == nil || t.IsMasked([]string{KeyColumn}, key.Type) || t.unreadKeys != nil {
		return
	}
	index := &KeyIndex{fields: value.Names(key.Type.Fields)}
	if !t.explainsKeys(ctx, index, parts, sample, schemas) {
		return
	}
	hasObjects := slices.ContainsFunc(index.forms, func(f keyForm) bool { return f.pieces != nil })
	isFromOutside := func(r Record) bool { return r.Types == nil && r.Value != nil }
	if hasObjects && slices.ContainsFunc(sample, isFromOutside) && !isResult() {
		return
	}
	index.Choices = [][]Use{parts}
	var copies [][]Use
	for _, candidate := range t.copiesOf(index.fields) {
		known := *index
		if t.explainsKeys(ctx, &known, candidate, sample, schemas) && len(known.forms) == len(index.forms) {
			copies = append(copies, candidate)
		}
	}
	if len(copies) == 1 { // of two, one may agree with the key only by chance
		index.Choices = append(index.Choices, copies[0])
	}
	t.Index = index
}

// copiesOf returns the lists of columns that may repeat a key with some fields.
func (t *Table) copiesOf(fields []string) (candidates [][]Use) {
	var copies []Use
	for _, c := range t.Columns {
		if c.isField() && c.Type.Kind.IsScalar() && slices.Contains(t.KeyCopies, PathText([]string{c.Name})) {
			copies = append(copies, Use{Path: []string{c.Name}, Type: c.Type})
		}
	}
	var namesakes []Use
	for slot, name := range fields {
		if i := slices.IndexFunc(copies, func(u Use) bool { return strings.EqualFold(u.Path[0], name) }); i >= 0 {
			namesakes = append(namesakes, Use{Path: copies[i].Path, Type: copies[i].Type, Slot: slot})
		}
	}
	if len(fields) > 0 && len(namesakes) == len(fields) {
		return [][]Use{namesakes}
	}
	for i := 0; i < len(copies) && len(fields) == 0; i++ {
		candidates = append(candidates, copies[i:i+1])
	}
	return candidates
}

// explainsKeys reports whether some columns give the key of each sampled row. It adds the forms that this takes.
func (t *Table) explainsKeys(ctx context.Context, index *KeyIndex, uses []Use, sample []Record, schemas browse.Schemas) bool {
	read := *t
	read.seen = &seen{}
	decoder, row := NewDecoder(&read, uses, false, schemas, time.UTC), make([]value.Value, len(uses))
	gives := func(key []byte) bool {
		return slices.ContainsFunc(index.encode(row), func(candidate []byte) bool { return bytes.Equal(candidate, key) })
	}
	for i := range sample {
		r := &sample[i]
		if _, err := decoder.Decode(ctx, r, row); err != nil || r.Key == nil {
			return false
		}
		if matchesNothing := slices.ContainsFunc(row, value.Value.IsNull); matchesNothing || gives(r.Key) {
			continue
		}
		index.forms = append(slices.Clip(index.forms), index.formOf(ctx, t.Name, r.Key, schemas))
		if len(index.forms) > maxKeyForms || !gives(r.Key) {
			return false
		}
	}
	return index.forms != nil
}

func (x *KeyIndex) formOf(ctx context.Context, topic string, key []byte, schemas browse.Schemas) (form keyForm) {
	if id := browse.SchemaID(key); id > 0 && schemas != nil {
		if s, err := schemas(ctx, schema.IdentityIn(topic, true, id)); err == nil && s != nil {
			return keyForm{id: id, schema: s}
		}
	}
	if len(x.fields) == 0 {
		return form
	}
	end := 0
	_ = jsonscan.Members(key, func(name, member []byte) error { // any other key is not reproduced
		start := cap(key) - cap(member)
		if part := slices.Index(x.fields, string(name)); part >= 0 && start >= end && start+len(member) <= len(key) {
			form.pieces, form.order, end = append(form.pieces, string(key[end:start])), append(form.order, part), start+len(member)
		}
		return nil
	})
	form.pieces = append(form.pieces, string(key[end:]))
	return form
}

// encode returns the bytes that a key with some values can have.
func (x *KeyIndex) encode(parts []value.Value) (all [][]byte) {
	add := func(key []byte) {
		if !slices.ContainsFunc(all, func(other []byte) bool { return bytes.Equal(other, key) }) {
			all = append(all, key)
		}
	}
	texts := make([][]byte, len(parts))
	for i, v := range parts {
		texts[i] = value.AppendJSON(nil, v.Canonical(value.Type{}), value.Type{}, time.UTC)
	}
	for _, form := range x.forms {
		switch {
		case form.schema != nil:
			if encoded, err := form.schema.Encode(x.object(texts), schema.Readable); err == nil {
				add(append(schema.AppendID(nil, form.id), encoded...))
			}
			continue
		case parts[0].Kind() == value.Bytes && form.pieces == nil:
			add([]byte(parts[0].Text()))
			continue
		case form.pieces == nil:
			text := value.AppendText([]byte{}, parts[0].Canonical(value.Type{}), value.Type{}, time.UTC)
			add(text)
			add(value.AppendQuoted(nil, string(text)))
		}
		json := form.fill(texts)
		add(json)
		add(onlyASCII(json))
	}
	return all
}

func (x *KeyIndex) object(texts [][]byte) []byte {
	if len(x.fields) == 0 {
		return texts[0]
	}
	var members [][]byte
	for i, name := range x.fields {
		members = append(members, slices.Concat(value.AppendQuoted(nil, name), []byte(":"), texts[i]))
	}
	return slices.Concat([]byte("{"), bytes.Join(members, []byte(",")), []byte("}"))
}

func (f keyForm) fill(texts [][]byte) (json []byte) {
	if f.pieces == nil {
		return texts[0]
	}
	for i, part := range f.order {
		json = append(append(json, f.pieces[i]...), texts[part]...)
	}
	return append(json, f.pieces[len(f.order)]...)
}

// onlyASCII escapes the other characters of JSON, as Python does.
func onlyASCII(json []byte) (escaped []byte) {
	for _, c := range string(json) {
		if c < 0x80 {
			escaped = append(escaped, byte(c))
			continue
		}
		for _, unit := range utf16.AppendRune(nil, c) {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return escaped
}

// KeyChoices returns the lists of columns by which the index can find a row. It follows any declaration, which can rule some out.
func (t *Table) KeyChoices() [][]Use {
	switch {
	case t.Index == nil || t.Read != CurrentRows || t.IsKeyless || t.IgnoresKeys || t.NeedsKeyChecker() || t.keyFormat == doubleFormat:
		return nil
	case t.keyFormat != "":
		return [][]Use{{{Path: []string{KeyColumn}, Type: value.Of(value.Bigint)}}}
	}
	return t.Index.Choices
}

// EncodeKey takes a value for each column of one of the KeyChoices.
func (t *Table) EncodeKey(parts []value.Value) (all [][]byte) {
	if t.keyFormat == "" {
		return t.Index.encode(parts)
	}
	n, isWhole := parts[0].AsBigint()
	if isWhole && n.Int() == int64(int32(n.Int())) {
		all = append(all, binary.BigEndian.AppendUint32(nil, uint32(n.Int())))
	}
	if isWhole && t.keyFormat == longFormat {
		all = append(all, binary.BigEndian.AppendUint64(nil, uint64(n.Int())))
	}
	return all
}
