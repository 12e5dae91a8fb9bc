// Package rowtest generates topics whose schemas change, and the rows that their records must become. It encodes the
// records itself, and lists the expected value beside each edge value, so it shares no code with what it tests.
package rowtest

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Format is how a topic's values are encoded. The names are those of a schema registry.
type Format string

const (
	Avro       Format = "AVRO"
	Protobuf   Format = "PROTOBUF"
	JSONSchema Format = "JSON"
	PlainJSON  Format = ""
)

// Topic is a series of records, whose offsets count from 0.
type Topic struct {
	Format   Format
	Versions []Version
	Filters  []Filter

	fields map[string]*field // of all versions and depths
}

// Version is the records of one schema.
type Version struct {
	Schema  string
	Records []Record
}

// Record is an encoded value without a schema id, and its row.
type Record struct {
	Offset int64
	Value  []byte
	Row    Row
}

// Row has the columns that are not null. Dates count days, and timestamps microseconds.
type Row = map[string]any

// Filter is a condition in SQL, with the rows that meet it.
type Filter struct {
	Text string
	Rows []Row
}

// Rows returns all rows.
func (t Topic) Rows() (all []Row) {
	for _, v := range t.Versions {
		for _, r := range v.Records {
			all = append(all, r.Row)
		}
	}
	return all
}

// Key returns the record's key.
func (r Record) Key() []byte { return fmt.Append(nil, "key ", r.Offset) }

// Time returns the record's timestamp. A topic spans a few days.
func (r Record) Time() time.Time { return time.Unix(1_700_000_000+r.Offset*3600, 5e6) }

type shape int

const (
	single shape = iota
	list
	mapping
	record
)

// field is a part of a schema.
type field struct {
	number   int
	shape    shape
	optional bool
	leaf     *leaf
	fields   []*field // of a record, or the one item of a list or mapping
	fitted   int      // values since the last misfit
}

func (f *field) name() string { return "f" + strconv.Itoa(f.number) }

type generator struct {
	*rand.Rand
	format Format
	fields map[string]*field
}

// Generate returns the topic for a seed. The formats take turns.
func Generate(seed uint64) Topic {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), format: []Format{Avro, Protobuf, JSONSchema, PlainJSON}[seed%4]}
	g.fields = map[string]*field{}
	topic, root := Topic{Format: g.format, fields: g.fields}, &field{shape: record}
	for range 3 + g.IntN(6) {
		root.fields = append(root.fields, g.field(record, 0))
	}
	var offset int64
	literals := map[string]literal{}
	for range 3 {
		version := Version{Schema: g.schema(root)}
		for range []int{1, 3, 8, 40}[g.IntN(4)] {
			version.Records = append(version.Records, g.record(root, offset, literals))
			offset++
		}
		topic.Versions = append(topic.Versions, version)
		g.change(root, 0)
	}
	topic.Filters = g.filters(literals, topic.Rows())
	return topic
}

func (g *generator) field(within shape, depth int) *field {
	f := &field{number: len(g.fields) + 1, optional: g.IntN(3) > 0}
	g.fields[f.name()] = f
	if depth < 3 && g.format != PlainJSON && g.IntN(3) == 0 {
		f.shape = list + shape(g.IntN(3))
	}
	if g.format == Protobuf { // its collections do not nest, and neither they nor their items can be null
		if within != record && f.shape != single {
			f.shape = record
		}
		f.optional = within == record && (f.shape == single || f.shape == record)
	}
	switch f.shape {
	case single:
		f.leaf = leaves[g.format][g.IntN(len(leaves[g.format]))]
	case record:
		for range 1 + g.IntN(3) {
			f.fields = append(f.fields, g.field(record, depth+1))
		}
	default:
		f.fields = []*field{g.field(f.shape, depth+1)}
	}
	return f
}

// change adds, drops, reorders and widens fields at any depth.
func (g *generator) change(f *field, depth int) {
	if f.leaf != nil && f.leaf.wider != nil && g.IntN(2) == 0 {
		f.leaf = f.leaf.wider
	}
	for _, inner := range f.fields {
		g.change(inner, depth+1)
	}
	if f.shape != record {
		return
	}
	if depth == 0 || g.IntN(2) == 0 {
		f.fields = append(f.fields, g.field(record, depth))
	}
	g.Shuffle(len(f.fields), reflect.Swapper(f.fields))
	if len(f.fields) > 1 && g.IntN(3) == 0 {
		f.fields = f.fields[1:]
	}
}

// value is a value of a field. A nil *value is null.
type value struct {
	*field
	sample
	parts []*value
}

var mapKeys = []string{"", "k", "ü"}

func (g *generator) value(f *field) *value {
	if f.optional && g.IntN(5) == 0 {
		return nil
	}
	v := &value{field: f}
	switch f.shape {
	case single:
		v.sample = f.leaf.samples[g.IntN(len(f.leaf.samples))]
	case record:
		row := Row{}
		for _, inner := range f.fields {
			row[inner.name()] = v.add(g.value(inner))
		}
		v.want = row
	case list:
		items := []any{}
		for range g.IntN(4) {
			items = append(items, v.add(g.value(f.fields[0])))
		}
		v.want = items
	case mapping:
		entries := []entry{}
		for _, key := range mapKeys[:g.IntN(4)] {
			entries = append(entries, entry{key, v.add(g.value(f.fields[0]))})
		}
		v.want = entries
	}
	return v
}

// add adds a part, and returns what it must become.
func (v *value) add(part *value) any {
	v.parts = append(v.parts, part)
	if part == nil {
		return nil
	}
	return part.want
}

func (g *generator) record(root *field, offset int64, literals map[string]literal) Record {
	v := g.value(root)
	r := Record{Offset: offset, Row: v.want.(Row)}
	var rest []string
	for _, part := range v.parts {
		if part == nil || part.leaf == nil {
			continue
		}
		// Misfits are rare, and never a field's first values, so that they do not decide the type of its column.
		if misfits := part.leaf.misfits; len(misfits) > 0 && part.fitted >= 3 && g.IntN(2) == 0 {
			part.sample, part.fitted = misfits[g.IntN(len(misfits))], 0
			rest = append(rest, fmt.Sprintf("%q:%s", part.name(), part.want))
			delete(r.Row, part.name())
			continue
		}
		part.fitted++
		if part.sql != "" {
			literals[part.name()+" "+part.sql] = literal{part.name(), part.sample}
		}
	}
	if slices.Sort(rest); rest != nil {
		r.Row["_rest"] = "{" + strings.Join(rest, ",") + "}"
	}
	r.Row["_kafka_partition"], r.Row["_offset"] = int64(0), offset
	r.Row["_timestamp"], r.Row["_key"] = r.Time().UnixMicro(), string(r.Key())
	r.Value = g.encode(v)
	return r
}
