package console

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/service/streamsapp"
)

const (
	// In a list, a record's key, value and headers are each truncated to listBytes. When a single record is shown, the
	// limit is detailBytes.
	listBytes, detailBytes = 2 << 10, 1 << 20
	// headerBytes is the overhead that each header counts toward these limits, in addition to its key and value.
	headerBytes = 32
	// maxColumns and columnBytes limit Record.Columns.
	maxColumns, columnBytes = 20, 200
)

// schemas returns a function that looks up schemas with the user's permissions, or nil if there is no registry. A record
// whose id could mean several schemas is shown as bytes.
func (c *call) schemas() browse.Schemas {
	if c.registry() == nil {
		return nil
	}
	return func(ctx context.Context, of schema.Identity) (*schema.Schema, error) {
		s, err := c.registry().Schema(ctx, c.Client, of)
		if errors.Is(err, schema.ErrAmbiguous) {
			return nil, nil
		}
		return s, err
	}
}

// presenter converts records for display.
type presenter struct {
	ctx     context.Context
	decoder browse.Decoder
	limit   int // the size in bytes at which content is truncated; see listBytes
	columns []string
	topic   string              // if set, binary values also get a Reading, which is a guess at their meaning
	split   streamsapp.Splitter // nil unless the keys have windows
}

func (c *call) presenter(limit int) (*presenter, error) {
	p := &presenter{ctx: c.ctx, limit: limit, topic: c.r.PathValue("topic")}
	p.split = c.windowSplitter(p.topic)
	if c.registry() != nil {
		p.decoder = browse.Decoder{Format: browse.Schema, Schemas: c.schemas()}
	}
	p.columns = strings.FieldsFunc(c.parameter("columns"), func(r rune) bool { return r == ',' })
	for _, column := range p.columns {
		if part, _, _ := strings.Cut(column, "."); part == column || len(column) > columnBytes ||
			part != "value" && part != "key" && part != "headers" {
			return nil, invalid("columns", "invalid column %q: use a name such as value.amount or headers.source", column)
		}
	}
	if len(p.columns) > maxColumns {
		return nil, invalid("columns", "too many columns: use at most %d", maxColumns)
	}
	return p, nil
}

// record returns a copy of r that shares no memory with it.
func (p *presenter) record(r *browse.Record) (shown Record, err error) {
	shown = Record{Partition: r.Partition, Offset: r.Offset, Time: r.Time(), Size: r.Size(), Transaction: r.Transaction,
		Masked: r.Masked, Headers: []Header{}}
	var key, value []byte
	if shown.Key, key, err = p.content(browse.KeysOf(r.Topic), r.Key); err != nil {
		return shown, err
	}
	readableKey := p.decoder.Readable(r, true, key)
	if shown.Value, value, err = p.content(browse.ValuesOf(r.Topic), r.Value); err != nil {
		return shown, err
	}
	readableValue := p.decoder.Readable(r, false, value)
	if p.topic != "" && shown.Value != nil && shown.Value.Format == "base64" {
		shown.Reading = interpret(p.topic, r.Key, r.Value, p.limit)
	}
	shown.Window = p.window(r.Topic, r.Key)
	left := p.limit
	for _, h := range r.Headers() {
		if size := headerBytes + len(h.Key) + len(h.Value); size <= left {
			left, shown.Headers = left-size, append(shown.Headers, headerOf(h.Key, h.Value))
		}
	}
	shown.Truncated = len(shown.Headers) < r.HeaderCount() || shown.Key != nil && shown.Key.Truncated ||
		shown.Value != nil && shown.Value.Truncated || shown.Reading != nil && shown.Reading.Content.Truncated
	shown.Columns = p.columnsOf(r, key, value)
	if readableKey != nil || readableValue != nil {
		p.setReadable(shown.Key, readableKey)
		p.setReadable(shown.Value, readableValue)
		shown.ReadableColumns = p.columnsOf(r, readableKey, readableValue)
		maps.DeleteFunc(shown.ReadableColumns, func(name, text string) bool { return text == shown.Columns[name] })
	}
	return shown, nil
}

// readableGrowth is how many times longer than the limit of its text the readable form of a content may be.
const readableGrowth = 4

// setReadable truncates the readable form only if the text is truncated too, because one flag describes both.
func (p *presenter) setReadable(c *Content, readable []byte) {
	switch {
	case readable == nil:
	case c.Truncated:
		c.Readable = string(clip(readable, p.limit))
	case len(readable) <= readableGrowth*p.limit:
		c.Readable = string(readable)
	}
}

func (p *presenter) columnsOf(r *browse.Record, key, value []byte) (columns map[string]string) {
	for _, name := range p.columns {
		if text := column(name, r, key, value); text != nil {
			if columns == nil {
				columns = map[string]string{}
			}
			columns[name] = string(clip(text, max(columnBytes, p.limit/maxColumns)))
		}
	}
	return columns
}

// column returns the JSON text of a field, or nil if the record lacks it.
func column(name string, r *browse.Record, key, value []byte) (text []byte) {
	switch part, path, _ := strings.Cut(name, "."); part {
	case "key":
		return browse.Field(key, path)
	case "value":
		return browse.Field(value, path)
	default:
		for _, h := range r.Headers() {
			if h.Key == path {
				text, _ = json.Marshal(string(h.Value)) // cannot fail
			}
		}
		return text
	}
}

func headerOf(key string, value []byte) Header {
	switch {
	case value == nil:
		return Header{Key: key}
	case isText(value):
		return Header{Key: key, Value: new(string(value))}
	}
	return Header{key, new(base64.StdEncoding.EncodeToString(value)), true}
}

// content converts a key or value for display. It also returns the decoded data in full.
func (p *presenter) content(of browse.Part, data []byte) (*Content, []byte, error) {
	decoded, hasSchema, err := p.decoder.Decode(p.ctx, of, data)
	if data == nil || err != nil {
		return nil, nil, err
	}
	start := clip(decoded, p.limit)
	c := &Content{Format: "text", Text: string(start), Size: len(data), Truncated: len(start) < len(decoded)}
	switch {
	case hasSchema:
		s, err := p.decoder.Schema(p.ctx, of, browse.SchemaID(data))
		if err != nil {
			return nil, nil, err
		}
		c.Format, c.SchemaID, c.SchemaType = "schema", browse.SchemaID(data), string(s.Format())
	case !isText(start):
		c.Format, c.Text = "base64", base64.StdEncoding.EncodeToString(start)
	case json.Valid(decoded):
		c.Format = "json"
	}
	return c, decoded, nil
}

// clip returns at most n bytes of data, and does not split a character.
func clip(data []byte, n int) []byte {
	if len(data) <= n {
		return data
	}
	for i := 1; i < utf8.UTFMax && !utf8.RuneStart(data[n]); i++ {
		n--
	}
	return data[:n]
}

// isText reports whether data is UTF-8 without control characters, other than line breaks and tabs.
func isText(data []byte) bool {
	for _, b := range data {
		if b < ' ' && b != '\n' && b != '\r' && b != '\t' {
			return false
		}
	}
	return utf8.Valid(data)
}

// encode returns the bytes of a key or value. If the data is encoded with a schema, the fits result is the name of that
// schema.
func (c *call) encode(topic, field string, v *Content) (data []byte, fits string, err error) {
	switch {
	case v == nil:
		return nil, "", nil
	case v.Truncated:
		return nil, "", invalid(field, "the %s is truncated: use replay to copy the whole record", field)
	}
	switch v.Format {
	case "", "text":
	case "json":
		if err := json.Unmarshal([]byte(v.Text), new(json.RawMessage)); err != nil {
			return nil, "", invalid(field, "the %s is not JSON: %v", field, err)
		}
	case "base64":
		if data, err = base64.StdEncoding.AppendDecode([]byte{}, []byte(v.Text)); err != nil {
			return nil, "", invalid(field, "the %s is not base64: %v", field, err)
		}
		return data, "", nil
	case "schema":
		return c.encodeWithSchema(topic+"-"+field, field, v)
	default:
		return nil, "", invalid(field, "unknown format %q: use text, json, base64 or schema", v.Format)
	}
	return append([]byte{}, v.Text...), "", nil
}

// registered is a version of a subject, as the schema registry describes it.
type registered struct {
	Subject     string
	Version, ID int
}

func (c *call) encodeWithSchema(subject, field string, v *Content) (data []byte, fits string, err error) {
	if c.registry() == nil {
		return nil, "", unsupported("encoding with a schema")
	}
	found := registered{Subject: subject, ID: v.SchemaID}
	if v.SchemaID == 0 {
		status, body := c.registry().Registry(c.ctx, c.Client, "/subjects/"+url.PathEscape(subject)+"/versions/latest")
		if status != http.StatusOK || json.Unmarshal(body, &found) != nil {
			return nil, "", invalid(field, "cannot get the latest schema of %s: %s", subject, diagnose.Clip(string(body), 200))
		}
	} else {
		var versions []registered
		_, body := c.registry().Registry(c.ctx, c.Client, fmt.Sprintf("/schemas/ids/%d/versions", v.SchemaID))
		_ = json.Unmarshal(body, &versions) // if this fails, the schema is named by its id
		for _, one := range versions {
			if one.Subject == subject {
				found.Version = one.Version
			}
		}
	}
	if fits = fmt.Sprintf("%s v%d", subject, found.Version); found.Version == 0 {
		fits = fmt.Sprint("schema ", found.ID)
	}
	s, err := c.registry().Schema(c.ctx, c.Client, schema.Identity{ID: found.ID, Subject: found.Subject, Assumed: v.SchemaID != 0})
	if errors.Is(err, schema.ErrAmbiguous) {
		return nil, "", invalid(field, "%v: use gregor produce with the subject", err)
	} else if err != nil {
		return nil, "", err
	} else if s == nil {
		return nil, "", invalid(field, "there is no schema with id %d", found.ID)
	}
	c.encoding.Lock()
	defer c.encoding.Unlock()
	if data, err = s.Encode([]byte(v.Text), schema.Readable); err != nil {
		return nil, "", invalid(field, "the %s does not fit %s: %v", field, fits, err)
	}
	return append(schema.AppendID(nil, found.ID), data...), fits, nil
}
