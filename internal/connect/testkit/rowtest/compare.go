package rowtest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// number is a decimal with all digits of its scale.
type number string

type entry struct{ Key, Value any }

// literal is a value that a column has.
type literal struct {
	column string
	sample
}

// filters returns conditions on values that the rows have, since those are where a wrong bound hides a row.
func (g *generator) filters(literals map[string]literal, all []Row) (filters []Filter) {
	add := func(text, column string, meets func(any) bool) {
		fails := func(r Row) bool { return !meets(r[column]) }
		filters = append(filters, Filter{text, slices.DeleteFunc(slices.Clone(all), fails)})
	}
	names := slices.Sorted(maps.Keys(literals))
	g.Shuffle(len(names), reflect.Swapper(names))
	for i, name := range names[:min(len(names), 5)] {
		l := literals[name]
		add(l.column+" = "+l.sql, l.column, func(v any) bool { return v == l.want })
		if i == 0 {
			add(l.column+" IS NULL", l.column, func(v any) bool { return v == nil })
		}
	}
	from := g.Int64N(int64(len(all)))
	add(fmt.Sprint("_offset >= ", from), "_offset", func(v any) bool { return v.(int64) >= from })
	return filters
}

// Difference describes the first difference between the rows that a judge has read and the expected ones, in any order.
// It returns "" if there is none.
func Difference(got, want []Row) string {
	if len(got) != len(want) {
		return fmt.Sprintf("got %d rows, want %d", len(got), len(want))
	}
	byOffset := map[any]Row{}
	for _, row := range got {
		byOffset[row["_offset"]] = row
	}
	for _, row := range want {
		found := byOffset[row["_offset"]]
		for _, column := range slices.Concat(slices.Sorted(maps.Keys(row)), slices.Sorted(maps.Keys(found))) {
			if a, b := show(found[column]), show(row[column]); a != b {
				return fmt.Sprintf("offset %d, column %s:\n got %.1000s\nwant %.1000s", row["_offset"], column, a, b)
			}
		}
	}
	return ""
}

// show returns the same text only for equal values of the same type. A field that is null equals a missing one.
func show(value any) string {
	var parts []string
	switch v := value.(type) {
	case nil, bool, int64, float64, string, []byte:
		return fmt.Sprintf("%T(%#v)", v, v)
	case []any:
		for _, item := range v {
			parts = append(parts, show(item))
		}
		return fmt.Sprint("list", parts)
	case Row:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if v[name] != nil {
				parts = append(parts, name+":"+show(v[name]))
			}
		}
		return fmt.Sprint("struct", parts)
	}
	// The judges have their own types like number and entry.
	v := reflect.ValueOf(value)
	if v.Kind() == reflect.String {
		return "decimal(" + v.String() + ")"
	}
	for _, pair := range v.Seq2() {
		parts = append(parts, show(pair.Field(0).Interface())+":"+show(pair.Field(1).Interface()))
	}
	slices.Sort(parts)
	return fmt.Sprint("map", parts)
}

// Blur returns copies of rows in which each empty list or map of structs is null. PyIceberg reads a null one as empty.
func (t Topic) Blur(rows []Row) (blurred []Row) {
	for _, row := range rows {
		blurred = append(blurred, t.blur(&field{shape: record}, row).(Row))
	}
	return blurred
}

func (t Topic) blur(f *field, value any) any {
	if f == nil || f.shape == single || value == nil {
		return value
	}
	if f.shape == record {
		row := Row{}
		for name, inner := range value.(Row) {
			row[name] = t.blur(t.fields[name], inner)
		}
		return row
	}
	item, collection := f.fields[0], reflect.ValueOf(value)
	if collection.Len() == 0 && item.isStruct() {
		return nil
	}
	var items []any
	var entries []entry
	for _, v := range collection.Seq2() {
		if f.shape == list {
			items = append(items, t.blur(item, v.Interface()))
		} else {
			entries = append(entries, entry{v.Field(0).Interface(), t.blur(item, v.Field(1).Interface())})
		}
	}
	if f.shape == list {
		return items
	}
	return entries
}

func (f *field) isStruct() bool {
	if f.leaf == nil {
		return f.shape == record
	}
	_, isRow := f.leaf.samples[0].want.(Row)
	return isRow
}
