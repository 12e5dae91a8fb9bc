package browse

import (
	"bytes"
	"context"
	"encoding/json"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// envelope is the last schema that a Decoder has found inside a key or a value. The next record nearly always repeats it.
type envelope struct {
	described []byte
	meaning   *schema.Meaning
}

// meaningOf returns nil unless JsonConverter has written data with its schema.
func (e *envelope) meaningOf(data []byte) *schema.Meaning {
	rest, found := bytes.CutPrefix(data, []byte(`{"schema":`))
	if !found {
		return nil
	}
	if rest = skipSpace(rest); e.meaning == nil || !bytes.HasPrefix(rest, e.described) {
		described := member(data, "schema")
		if e.meaning = schema.EnvelopeMeaning(described); e.meaning != nil {
			e.described = append(e.described[:0], described...)
		}
	}
	return e.meaning
}

// content decodes a record's key or value, and finds its meaning.
func (d *Decoder) content(ctx context.Context, r *Record, key bool) (c content, err error) {
	data := r.Value
	if key {
		data = r.Key
	}
	of := Part{r.Topic, key}
	shown, hasSchema, err := d.Decode(ctx, of, data)
	if err != nil {
		return c, err
	}
	c.data = shown
	if hasSchema {
		c.format = d.decodedWith(of, data).Format()
	}
	c.meaning = d.meaning(r, key)
	return c, nil
}

// decodedWith returns the schema of the data that d has just decoded, or nil.
func (d *Decoder) decodedWith(of Part, data []byte) *schema.Schema {
	if id := SchemaID(data); id != 0 {
		return d.known[idInPart{of, id}].schema
	}
	return nil
}

// meaning returns the meaning of the key or value that d has just decoded.
func (d *Decoder) meaning(r *Record, key bool) *schema.Meaning {
	data, beforeMask, last := r.Value, r.valueMeaning, &d.valueEnvelope
	if key {
		data, beforeMask, last = r.Key, r.keyMeaning, &d.keyEnvelope
	}
	if beforeMask != nil {
		return beforeMask
	}
	if s := d.decodedWith(Part{r.Topic, key}, data); s != nil {
		_, encoded, _ := schema.CutID(data)
		return s.Meaning(encoded)
	}
	return last.meaningOf(data)
}

// Readable takes what d has just returned for a record's key or value, and writes out the times and decimals of Kafka
// Connect and Debezium in it. It returns nil if there are none. The result cannot be encoded again.
func (d *Decoder) Readable(r *Record, key bool, decoded []byte) []byte {
	return content{data: decoded, meaning: d.meaning(r, key)}.readable()
}

func (c content) readable() []byte {
	var compact bytes.Buffer
	if c.meaning == nil || json.Compact(&compact, c.data) != nil {
		return nil
	}
	if shown := appendReadable(nil, compact.Bytes(), c.meaning, 0); !bytes.Equal(shown, compact.Bytes()) {
		return shown
	}
	return nil
}

// maxReadable is the size in bytes beyond which the rest of a value stays as it is stored.
const maxReadable = 16 << 20

// appendReadable needs valid JSON without white space.
func appendReadable(out, text []byte, meaning *schema.Meaning, depth int) []byte {
	switch {
	case meaning == nil || depth > maxDepth || len(out) > maxReadable:
		return append(out, text...)
	case meaning.IsScalar():
		return meaning.AppendReadable(out, text)
	case text[0] != '{' && text[0] != '[':
		return append(out, text...)
	}
	out = append(out, text[0])
	for quoted, part := range jsonscan.Parts(text) {
		name, isMember := unquote(quoted)
		if isMember {
			out = append(append(out, quoted...), ':')
		}
		out = append(appendReadable(out, part, meaning.Member(string(name)), depth+1), ',')
	}
	return append(bytes.TrimSuffix(out, []byte(",")), text[len(text)-1])
}

// shows reports whether word is a part of a time or a decimal in the readable form. That form is slow to make, so other
// words do not get it.
func (c content) shows(word []byte) bool {
	if c.meaning == nil {
		return false
	}
	resemblesQuantity := bytes.ContainsAny(word, "-:.") && len(bytes.Trim(word, "0123456789-:.tz")) == 0
	return resemblesQuantity && bytes.Contains(c.readable(), bytes.ToUpper(word))
}
