package tables

// A record can lack a column that another version of its schema has. What the column then gets depends only on the record and on the
// table's history, and not on the records that a decoder has met. So all workers agree, also after a restart.
//
// This file has the history. The rules are in resolve.go and pasts.go, and that of plan version 1 is in old_format_version_1.go.

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// history has the Avro and Protobuf schemas that a table knows. A higher id counts as newer. Copies of a table share its maps and slices.
type history struct {
	ids      []int                      // ascending
	outlines map[int][]*convert.Outline // nil in a thawed table

	pasts pasts  // nil unless the rows were captured from a database
	marks []mark // only while the table is inferred

	// isGuarded means that masks were checked against these schemas only, so no other one may rename a field.
	isGuarded bool
	// isTangled means that the masks could not be checked, so none may.
	isTangled bool
}

// add takes the content of a sampled value.
func (h *history) add(c content) {
	if c.outline != nil {
		h.addOutline(c.id, c.outline)
	}
}

func union(a, b []int) []int {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

// extend adds the schemas of a newer sample to those of a thawed table.
func (h *history) extend(newer history) {
	h.ids, h.outlines = union(h.ids, newer.ids), newer.outlines
	h.pasts = h.pasts.with(newer.pasts)
}

// idsText returns the value of idsOption.
func (h *history) idsText() string {
	texts := make([]string, len(h.ids))
	for i, id := range h.ids {
		texts[i] = strconv.Itoa(id)
	}
	return strings.Join(texts, " ")
}

func (h *history) setIDs(o syntax.Option) {
	for text := range strings.FieldsSeq(o.Value) {
		id, err := strconv.Atoi(text)
		if err != nil {
			panic(syntax.Errorf(o.Span, "invalid value for %s", value.QuoteText(o.Key)).Try("use numbers with spaces between them"))
		}
		h.ids = union(h.ids, []int{id})
	}
}

// declareIDs adds schemas that the sample has missed.
func (t *Table) declareIDs(o syntax.Option) {
	const mostIDs = 100
	if len(strings.Fields(o.Value)) > mostIDs {
		panic(syntax.Errorf(o.Span, "%s has more than %d ids", value.QuoteText(o.Key), mostIDs).Try("name only the newest schemas"))
	}
	t.history.setIDs(o)
}

// guard returns the masks together with those for the other names of their fields.
func (h *history) guard(masks [][]string) [][]string {
	h.ids = slices.DeleteFunc(slices.Clone(h.ids), func(id int) bool { return h.outlines[id] == nil })
	h.isGuarded = true
	if h.outlines != nil {
		return h.guardOutlines(masks)
	}
	return masks
}

// fill says what a column gets in the records of a schema that lacks it.
type fill struct {
	column   *node
	source   string // empty for a default
	constant []byte
	misfit   *Misfit
}

// mapping is how a decoder reads the records of one schema.
type mapping struct {
	fills  []fill
	wanted *node // Decoder.wanted, with the sources of the fills

	emit       emit                // writes the fields as the table has them; nil if the record does so itself
	captured   *capturedRow        // nil unless the rows come from a database
	direct     []directField       // nil unless some fields may skip the JSON
	projection *convert.Projection // of the fields in direct
}

// mappingOf returns nil for a value that has no registered schema with fields.
func (d *Decoder) mappingOf(ctx context.Context, c content) (*mapping, error) {
	if d.table.Version.Has(planversion.SchemaResolution) {
		return d.resolve(ctx, c)
	}
	return d.firstMappingOf(ctx, c)
}

func (t *Table) refusedRename(path []string, id int) *Misfit {
	problem := fmt.Sprintf("the column %s has another name in the schema %d", PathText(path), id)
	if t.refusesRenames {
		remedy := fmt.Sprintf("leave the column out, or remove the option '%s' as a user without masks", RenamesOption)
		return &Misfit{Problem: problem, Remedy: remedy}
	}
	return &Misfit{Problem: problem + ", which console.mask may hide", Remedy: "leave the column out, or run the query as a user without masks"}
}

// fillIn sets the columns that the schema of a row lacks.
func (d *Decoder) fillIn(object []byte, row []value.Value) error {
	for _, f := range d.mapping.fills {
		if f.misfit != nil {
			return f.misfit
		}
		json := f.constant
		if f.source != "" {
			json = jsonscan.Member(object, f.source)
		}
		if json == nil { // a oneof has another of its fields
			continue
		}
		if err := d.decodeMember(f.column, json, row); err != nil {
			return err
		}
	}
	if d.mapping.captured != nil {
		return d.fillFromPasts(d.mapping.captured, row)
	}
	return nil
}
