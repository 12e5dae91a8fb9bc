package tables

// ALTER TABLE writes no change events, so a row's last event lacks the columns that were added after it. Avro's rule would give them
// the newest default, but that is the default of new rows. Old rows got the one that the column was added with, which only its first
// schema has, unless the source has marked their value as a filling. A column that appears while another disappears may have been
// renamed, and then no default is right.
//
// Schema ids cannot order the events: JSON has none, and a dropped column brings an earlier schema back. So a table keeps, for each
// added column, the time of the first event that has it. An earlier event that lacks it is an old row, and a later one shows a drop.

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// past says what a column has in the rows that are older than it. Its JSON is stored.
type past struct {
	Since  int64           `json:"since"`            // in nanoseconds; 0 if the first event has the column
	Value  json.RawMessage `json:"value,omitempty"`  // nil if it is unknown
	Former string          `json:"former,omitempty"` // a column that disappeared when this one appeared
}

// pasts has an entry for each column that an event has had.
type pasts map[string]past

// text returns the value of pastsOption, which has only the added columns.
func (all pasts) text() string {
	added := maps.Clone(all)
	maps.DeleteFunc(added, func(_ string, p past) bool { return p.Since == 0 })
	text, _ := json.Marshal(added) // the values are valid
	return string(text)
}

func parsePasts(o syntax.Option, columns []value.Field) pasts {
	all := pasts{}
	if err := json.Unmarshal([]byte(o.Value), &all); err != nil || all == nil {
		panic(syntax.Errorf(o.Span, "invalid value for %s", value.QuoteText(o.Key)).Try("remove the option"))
	}
	for _, c := range columns {
		if _, isAdded := all[c.Name]; !isAdded {
			all[c.Name] = past{}
		}
	}
	return all
}

// with adds the columns of a newer sample.
func (all pasts) with(newer pasts) pasts {
	if newer == nil {
		return all
	}
	both := maps.Clone(newer)
	maps.Copy(both, all)
	return both
}

// rowSchema is that of the rows of a database's table, at some time.
type rowSchema struct {
	schema  *connect.Schema
	outline *convert.Outline // nil in JSON
}

// capturedRowOf takes a change event, or a row that a transformation has taken out of one.
func capturedRowOf(c content, isEnvelope bool) (_ rowSchema, isCaptured bool) {
	if c.schema == nil {
		return rowSchema{}, false
	}
	if isEnvelope || debezium.IsEvent(c.typed) {
		if row, hasRow := afterOf(c.schema, c.outline); hasRow {
			return row, true
		}
	}
	isConverted := c.hasPayload || c.outline != nil && c.outline.IsConverted
	return rowSchema{c.schema, c.outline}, isConverted && c.schema.Type == connect.TypeStruct && strings.HasSuffix(c.schema.Name, ".Value")
}

func afterOf(envelope *connect.Schema, o *convert.Outline) (row rowSchema, hasRow bool) {
	i := envelope.Field("after")
	if i < 0 {
		return row, false
	}
	if row.schema = envelope.Fields[i].Schema; o != nil && o.Field("after") != nil {
		row.outline = o.Field("after").Type
	}
	return row, row.schema != nil && row.schema.Type == connect.TypeStruct && !convert.IsUnion(row.schema)
}

func (r rowSchema) has(column string) bool {
	if r.outline != nil {
		return r.outline.Field(column) != nil
	}
	return r.schema.Field(column) >= 0
}

// vanishedIn returns a column that a newer schema has neither by name nor as an alias, or "".
func (r rowSchema) vanishedIn(newer rowSchema) string {
	for _, f := range r.schema.Fields {
		if newer.schema.Field(f.Name) < 0 && (newer.outline == nil || newer.outline.Aliased(f.Name) == nil) {
			return f.Name
		}
	}
	return ""
}

// maxFilling limits a value that a stored query keeps.
const maxFilling = 4096

// filling returns the JSON of what older rows have if this schema has added a field, or nil if it does not tell. isMarked means that
// the source has said so itself, which also holds in a later schema.
func (r rowSchema) filling(f connect.Field) (_ []byte, isMarked bool) {
	if f.Schema == nil {
		return nil, false
	}
	bare := *f.Schema
	bare.Default = nil
	v, err := debezium.Filling(&bare)
	if isMarked = v != nil; !isMarked && err == nil {
		v, err = r.defaultOf(f)
	}
	hasDefaults := r.outline == nil || r.outline.Format != schema.Protobuf
	if err != nil || !isMarked && !hasDefaults || v == nil && !f.Schema.Optional {
		return nil, false
	}
	var w jsonWriter
	if w.write(f.Schema, v, nil); w.err != nil || len(w.b) > maxFilling || !isMarked && standsForExpression(f.Schema, w.b) {
		return nil, false
	}
	return w.b, isMarked
}

func (r rowSchema) defaultOf(f connect.Field) (any, error) {
	if r.outline != nil && r.outline.Format == schema.Avro {
		if field := r.outline.Field(f.Name); field != nil && field.Default != nil {
			return field.Default()
		}
	}
	return f.Schema.Default, nil
}

// standsForExpression reports whether a default is the zero that sources write for one such as now(). A number's zero is more likely
// a constant, and only the source can tell.
func standsForExpression(s *connect.Schema, text []byte) bool {
	if !slices.Contains([]string{"timestamp", "zoned", "date", "time", "zonedtime", "uuid", "json"}, debezium.Logical(s)) {
		return false
	}
	var zero jsonWriter
	zero.write(s, debezium.Zero(s), nil)
	return bytes.Equal(zero.b, text)
}

// mark is a sampled record of captured rows.
type mark struct {
	rowSchema
	at        int64
	id        int
	partition int32
	offset    int64
}

func (h *history) mark(r *Record, c content) {
	if m, isCaptured := markOf(r, c); isCaptured {
		h.marks = append(h.marks, m)
	}
}

func markOf(r *Record, c content) (_ mark, isCaptured bool) {
	row, isCaptured := capturedRowOf(c, false)
	if !isCaptured {
		return mark{}, false
	}
	return mark{row, captureTime(c.typed, r.Timestamp), c.id, r.Partition, r.Offset}, true
}

// captureTime returns when a source has made a record, in nanoseconds. A source makes the records of all partitions in one order.
func captureTime(typed any, timestamp int64) int64 {
	if event, _ := typed.(*connect.Struct); debezium.IsEvent(typed) {
		if ns, _ := event.Get("ts_ns").(int64); ns > 0 {
			return ns
		}
		if ms, _ := event.Get("ts_ms").(int64); ms > 0 {
			timestamp = ms
		}
	}
	return max(timestamp*int64(time.Millisecond), 1)
}

// inOrder returns the marks at which the schema changes.
func inOrder(marks []mark) []mark {
	marks = slices.Clone(marks)
	slices.SortFunc(marks, func(a, b mark) int {
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id), cmp.Compare(a.offset, b.offset))
	})
	return slices.CompactFunc(marks, func(a, b mark) bool { return a.schema == b.schema })
}

func pastsOf(changes []mark) pasts {
	all, isVisited := pasts{}, map[*connect.Schema]bool{}
	for i, m := range changes {
		if isVisited[m.schema] {
			continue
		}
		isVisited[m.schema] = true
		former := changes[max(i-1, 0)].vanishedIn(m.rowSchema)
		for _, f := range m.schema.Fields {
			p, isKnown := all[f.Name]
			if !isKnown && i > 0 {
				p = past{Since: m.at, Former: former}
			}
			if p.Since != 0 && p.Former == "" {
				if text, isMarked := m.filling(f); isMarked || !isKnown {
					p.Value = text
				}
			}
			all[f.Name] = p
		}
	}
	return all
}

// capturedRow has what the rows of one schema need from the pasts.
type capturedRow struct {
	// id stands for the time of each record if it is not 0. A table of the first plan version has only the ids of its schemas.
	id      int
	lacking []lackingColumn
	doubts  []string
	// These have a filling that contradicts the pasts if the record is older than the column is known to be.
	disputed []lackingColumn
}

type lackingColumn struct {
	*node
	past
	isKnown bool // the pasts have it
	finding Finding
	dropped Finding
}

func (d *Decoder) newCapturedMapping(ctx context.Context, c content, row rowSchema) (*mapping, error) {
	known, err := d.knownRows(ctx, c, row)
	if err != nil {
		return nil, err
	}
	m, all := &mapping{wanted: d.wanted, captured: &capturedRow{}}, d.table.history.pasts
	if all == nil && known != nil {
		changes := make([]mark, len(known))
		for i, r := range known {
			changes[i] = mark{rowSchema: rowSchema{r.Schema, r.Outline}, at: int64(r.id)}
		}
		all, m.captured.id = pastsOf(changes), c.id
	}
	f, sources := newFamily(known, row.outline), []*node(nil)
	for _, column := range d.field.children {
		var source *convert.OutlineField
		if row.outline != nil && row.outline.Format == schema.Avro { // a converter's field numbers mean nothing
			source = f.source(row.outline, column.name)
		}
		switch {
		case row.has(column.name):
			d.addPresent(m.captured, column, row, all)
		case source == nil:
			d.addLacking(m.captured, column, row, all)
		case d.table.mayRename(c):
			m.fills = append(m.fills, fill{column: column, source: source.Name})
			sources = append(sources, &node{name: source.Name, use: &Use{}})
		default:
			m.fills = append(m.fills, fill{misfit: d.table.refusedRename(column.path, c.id)})
		}
	}
	if d.wanted != nil {
		m.wanted = d.table.wanting(&node{children: append(sources, d.field.children...)})
	}
	return m, nil
}

// knownRows returns the revisions of the rows in the registered schemas that the table knows.
func (d *Decoder) knownRows(ctx context.Context, c content, row rowSchema) (rows []revision, _ error) {
	if c.outline == nil {
		return nil, nil
	}
	known, err := d.knownRevisions(ctx, c.outline)
	if row.schema == c.schema {
		return known, err
	}
	for _, r := range known {
		if inner, hasRow := afterOf(r.Schema, r.Outline); hasRow && inner.outline != nil {
			rows = append(rows, revision{r.id, inner.outline})
		}
	}
	return rows, err
}

const snapshotRemedy = `leave the column out, or take a new snapshot of the table, as with "gregor connector snapshot"`

func (d *Decoder) addPresent(to *capturedRow, column *node, row rowSchema, all pasts) {
	i := row.schema.Field(column.name)
	if i < 0 {
		return
	}
	p, isKnown := all[column.name]
	own, _ := row.filling(row.schema.Fields[i])
	name := PathText(column.path)
	finding := Finding{Unsampled, name, fmt.Sprintf("the column %s of %s may be wrong in rows that were last written before it, "+
		"because the sample lacks the schema that added it; %s, and run or replace the query again", name, d.table.Name, snapshotRemedy)}
	switch {
	case !isKnown:
		d.evolution.meet(column.name, to.timeOf(&d.evolution))
		if string(own) != "null" {
			to.disputed = append(to.disputed, lackingColumn{node: column, finding: finding})
		}
	case p.Value != nil && !bytes.Equal(own, p.Value):
		to.disputed = append(to.disputed, lackingColumn{node: column, past: p, isKnown: true, finding: finding})
	}
}

func (d *Decoder) addLacking(to *capturedRow, column *node, row rowSchema, all pasts) {
	p, isKnown := all[column.name]
	for _, f := range row.schema.Fields { // the sample has missed this schema, and a column that it has
		if _, wasSampled := all[f.Name]; isKnown && !wasSampled && p.Former == "" {
			p.Former, p.Value = f.Name, nil
		}
	}
	name, reason := PathText(column.path), "its schema does not have their value"
	if p.Former != "" {
		reason = fmt.Sprintf("it may be %s under a new name", value.QuoteName(p.Former))
	}
	l := lackingColumn{node: column, past: p, isKnown: isKnown}
	l.dropped = Finding{Dropped, name, fmt.Sprintf("newer change events of %s lack the column %s, which was dropped or renamed, so it is "+
		"NULL in their rows; leave it out, or use its new name", d.table.Name, name)}
	if isUnknown := p.Value == nil && (p.Since != 0 || !isKnown && !column.isDeclared); isUnknown {
		l.finding = Finding{Doubt, name, fmt.Sprintf("the column %s of %s is NULL in rows that were last written before it, because %s; %s",
			name, d.table.Name, reason, snapshotRemedy)}
		to.doubts = append(to.doubts, l.finding.Text)
	}
	to.lacking = append(to.lacking, l)
}

// timeOf returns the time of the record that is being read, in the unit of its pasts.
func (c *capturedRow) timeOf(e *evolution) int64 {
	if c.id != 0 {
		return int64(c.id)
	}
	return captureTime(e.typed, e.timestamp)
}

// fillFromPasts sets the columns that a captured row lacks.
func (d *Decoder) fillFromPasts(c *capturedRow, row []value.Value) error {
	if c.lacking == nil && c.disputed == nil {
		return nil
	}
	e := &d.evolution
	at := c.timeOf(e)
	for i := range c.disputed {
		l := &c.disputed[i]
		if followsOldRows := d.table.history.pasts != nil || e.lacked[l.name]; at < l.Since || !l.isKnown && followsOldRows {
			e.add(l.finding)
		}
	}
	for i := range c.lacking {
		l, text := &c.lacking[i], nullText
		first, wasMet := e.met[l.name]
		isDropped := l.isKnown && at > l.Since || wasMet && at > first
		switch {
		case isDropped:
			e.add(l.dropped)
		case l.Value != nil:
			text = l.Value
		case l.finding.Text != "":
			e.add(l.finding)
			e.doubts = c.doubts
		}
		if l.isKnown {
			if err := d.decodeMember(l.node, text, row); err != nil {
				return err
			}
		} else if !isDropped && !e.lacked[l.name] {
			e.lack(l.name)
		}
	}
	return nil
}

func (e *evolution) lack(column string) {
	if e.lacked == nil {
		e.lacked = map[string]bool{}
	}
	e.lacked[column] = true
}
