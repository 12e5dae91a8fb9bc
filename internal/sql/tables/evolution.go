package tables

// What a decoder keeps about the schemas that it has met, and what it has to report about them.

import (
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/sql/value"
)

// evolution is the part of a Decoder that follows changes of schemas.
type evolution struct {
	mappings  map[resolutionKey]*mapping
	revisions map[string][]revision // by the names of their type
	writer    jsonWriter

	// These are of the record that is being read.
	typed     any
	timestamp int64
	doubts    []string

	// These are for declared fields that the table's history lacks. They decide only about findings, and never about values.
	met    map[string]int64 // the earliest schema id or time that had one
	lacked map[string]bool

	findings []Finding
	hasNews  bool

	newest *Decoder // see CompareVersions
	row    []value.Value
}

// FindingKind says what has happened to a column.
type FindingKind int

// The kinds of findings.
const (
	Dropped   FindingKind = iota
	Renamed               // or probably so
	Unsampled             // the history lacks a schema that matters
	Doubt                 // its value in some row is unknown; see Decoder.Doubts
	Fault                 // the plan's version misreads it, and the text follows "in which"
)

// Finding is what the records have shown about a column in use.
type Finding struct {
	Kind         FindingKind
	Column, Text string
}

// IsNote reports whether the column has the values that the rules of its format give it.
func (f Finding) IsNote() bool { return f.Kind == Dropped || f.Kind == Renamed }

// Findings returns the first finding of each kind and column.
func (d *Decoder) Findings() []Finding {
	d.evolution.hasNews = false
	return d.evolution.findings
}

// HasNews reports whether the decoder has met something since Findings was called.
func (d *Decoder) HasNews() bool { return d.evolution.hasNews }

// Doubts returns the texts of the findings that hold only as long as the row that was decoded last is current.
func (d *Decoder) Doubts() []string { return d.evolution.doubts }

func (d *Decoder) note(kind FindingKind, path []string, format string, args ...any) {
	d.evolution.add(Finding{kind, PathText(path), fmt.Sprintf(format, args...)})
}

func (e *evolution) add(f Finding) {
	const mostFindings = 50
	if len(e.findings) < mostFindings && !e.has(f.Kind, f.Column) {
		e.findings, e.hasNews = append(e.findings, f), true
	}
}

func (e *evolution) has(kind FindingKind, column string) bool {
	return slices.ContainsFunc(e.findings, func(f Finding) bool { return f.Kind == kind && f.Column == column })
}

func (e *evolution) meet(key string, at int64) {
	const mostFields = 10_000
	if e.met == nil {
		e.met = map[string]int64{}
	}
	if first, wasMet := e.met[key]; wasMet && at < first || !wasMet && len(e.met) < mostFields {
		e.met[key] = at
	}
}
