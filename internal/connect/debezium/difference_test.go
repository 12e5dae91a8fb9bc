//go:build integration

package debezium_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/testkit/tables"
)

// refused lists the values that Gregor refuses, and those at which Debezium fails: some offsets of times, and the year 0.
var refused = []tables.Trait{tables.NotANumber, tables.LastDate, tables.Multidimensional, tables.LowerBound, tables.VaryingBits, tables.PartialDate, tables.Months, tables.TimeOffset, tables.ZeroYear}

var shapes = strings.Fields("line lseg box path polygon circle")

// readable reports whether Debezium can read a table that has a type. It stops at the others, or drops whole rows.
func readable(t tables.Type) bool {
	return !strings.Contains(t.SQL, "COMPRESSED") && !slices.Contains([]string{"inet4", "inet6", "numeric(5,-2)"}, t.SQL) &&
		!(t.Array && (slices.Contains(shapes, t.Family) || slices.Contains([]string{"bit", "mood", "tsvector"}, t.Family)))
}

// difference is a deliberate difference from Debezium. The database's page in the docs lists it by its name.
type difference struct {
	name     string
	database tables.Database // "" for both
	explains func(f finding) bool
}

func (f finding) is(aspects ...string) bool { return slices.Contains(aspects, f.aspect) }
func (f finding) isValue() bool             { return f.is("key", "before", "after", "default") }
func (f finding) has(families string) bool {
	return slices.Contains(strings.Fields(families), f.column.Family)
}

// each reports whether two strings, or the strings in two arrays, are equivalent.
func (f finding) each(equivalent func(ours, theirs string) bool) bool {
	one := func(a, b any) bool {
		x, isString := a.(string)
		y, ok := b.(string)
		return a == nil && b == nil || isString && ok && equivalent(x, y)
	}
	if a, ok := f.ours.([]any); ok {
		b, _ := f.theirs.([]any)
		return f.isValue() && slices.EqualFunc(a, b, one)
	}
	return f.isValue() && one(f.ours, f.theirs)
}

// inKeyHeader reports whether the finding is about the header for a changed key that has a value of the given family.
func (f finding) inKeyHeader(value, family string) bool {
	return f.is("headers") && strings.Contains(fmt.Sprint(f.ours), value) &&
		slices.ContainsFunc(f.table.Columns, func(c tables.Column) bool { return c.Family == family && slices.Contains(f.table.Key, c.Name) })
}

func (f finding) doubledQuotes() bool {
	return f.each(func(ours, theirs string) bool { return strings.ReplaceAll(ours, "'", "''") == theirs })
}

// onlyTheirs reports whether the records are the same, apart from those that only Debezium writes.
func (f finding) onlyTheirs(extra func(label string) bool) bool {
	if !f.is("records") {
		return false
	}
	return slices.Equal(f.ours.([]string), slices.DeleteFunc(slices.Clone(f.theirs.([]string)), func(label string) bool {
		return extra(label) || len(f.table.Key) == 0 && label[0] == '-'
	}))
}

var differences = []difference{
	{"Tombstones", "", func(f finding) bool { return f.onlyTheirs(func(string) bool { return false }) }},
	{"Fractions of seconds", "", func(f finding) bool {
		return f.has("timestamp timestamptz") && f.each(func(ours, theirs string) bool {
			a, err := time.Parse(time.RFC3339Nano, ours)
			b, other := time.Parse(time.RFC3339Nano, theirs)
			return err == nil && other == nil && a.Equal(b)
		})
	}},
	{"Bit strings", tables.PostgreSQL, func(f finding) bool {
		return f.inKeyHeader(`"AA=="`, "bit") || f.has("bit varbit") && f.each(func(ours, theirs string) bool {
			a, _ := base64.StdEncoding.DecodeString(ours)
			b, _ := base64.StdEncoding.DecodeString(theirs)
			return len(a) > len(b) && bytes.Equal(bytes.TrimRight(a, "\x00"), bytes.TrimRight(b, "\x00"))
		})
	}},
	{"Truncation", "", func(f finding) bool { // Debezium splits the emoji
		return strings.HasPrefix(f.column.Name, "cut") && f.each(func(ours, theirs string) bool { return ours == "Mü日" && len([]rune(theirs)) == 4 })
	}},

	{"Partitioned tables", tables.PostgreSQL, func(f finding) bool {
		return f.table.Kind == tables.Partitioned && f.onlyTheirs(func(label string) bool { return label[0] == 'r' }) && len(f.ours.([]string)) == 0
	}},
	{"Inherited tables", tables.PostgreSQL, func(f finding) bool {
		return f.table.Kind == tables.Inherited && strings.HasSuffix(f.topic, f.table.Name) &&
			(f.is("source.snapshot") && f.theirs == "true" || f.onlyTheirs(func(label string) bool { return label == "r2" || label == "r4" || label == "r6" }))
	}},
	{"Generated columns", tables.PostgreSQL, func(f finding) bool { return f.is("field") && f.column.Generated != "" && f.ours == false }},
	{"Other types", tables.PostgreSQL, func(f finding) bool {
		omitted := f.has("int4multirange jsonpath pair pg_lsn tsquery") || f.column.Array && f.has("interval money point name varbit xml")
		return f.is("field") && omitted && f.ours == true || f.has("name") && f.isValue() && f.op != "r" && (f.theirs == nil || f.theirs == "")
	}},
	{"Geometric types", tables.PostgreSQL, func(f finding) bool {
		return slices.Contains(shapes, f.column.Family) && (f.isValue() || f.is("schema")) && f.schema["type"] == "string"
	}},
	{"hstore", tables.PostgreSQL, func(f finding) bool {
		return f.has("hstore") && f.each(func(ours, theirs string) bool {
			var a, b any
			return json.Unmarshal([]byte(ours), &a) == nil && json.Unmarshal([]byte(theirs), &b) == nil && reflect.DeepEqual(a, b)
		})
	}},
	{"Long intervals", tables.PostgreSQL, func(f finding) bool {
		return f.has("interval") && f.ours == json.Number("17280000000000001") && f.theirs == json.Number("17280000000000000")
	}},
	{"Infinite dates", tables.PostgreSQL, func(f finding) bool {
		ours, theirs := strings.Trim(jsonText(f.ours), "[]"), strings.Trim(jsonText(f.theirs), "[]")
		return f.inKeyHeader(":2147483647", "date") || f.inKeyHeader(":-2147483648", "date") || f.isValue() && (f.has("date") && (ours == "2147483647" || ours == "-2147483648") ||
			f.has("timestamp") && (ours == "9223372036825200000" && theirs == "9223372036854775807" || ours == "-9223372036832400000" && theirs == "-9223372036854775808"))
	}},
	{"Defaults", tables.PostgreSQL, func(f finding) bool {
		return f.is("default") && (strings.Contains(f.column.Default, "infinity") || f.column.Default == "'24:00:00'" || f.doubledQuotes())
	}},
	{"Old rows", tables.PostgreSQL, func(f finding) bool {
		return f.is("before") && f.column.NotNull && !slices.Contains(f.table.Key, f.column.Name) &&
			!slices.ContainsFunc(f.table.Create, func(s string) bool { return strings.HasSuffix(s, "IDENTITY FULL") })
	}},
	{"Unchanged large values", tables.PostgreSQL, func(f finding) bool {
		nulled := func(c tables.Column) bool { return c.Array || c.Family == "bytea" }
		if f.is("records") { // Debezium drops the update if the column cannot be null
			updates := func(label string) bool { return label[0] == 'u' || label[0] == '-' }
			ours, theirs := slices.Clone(f.ours.([]string)), slices.Clone(f.theirs.([]string))
			return f.table.Has(tables.Large) && slices.ContainsFunc(f.table.Columns, func(c tables.Column) bool { return c.NotNull && nulled(c) }) &&
				len(ours) > len(theirs) && slices.Equal(slices.DeleteFunc(ours, updates), slices.DeleteFunc(theirs, updates))
		}
		large := isPlaceholder(f.ours) || len(jsonText(f.ours)) > 2000
		return f.is("after") && f.op != "r" && (large && f.theirs == nil && nulled(f.column) || large && f.op == "c" && isPlaceholder(f.theirs))
	}},

	{"UUIDs", tables.MariaDB, func(f finding) bool {
		return f.op != "r" && (f.has("uuid") && f.each(func(ours, _ string) bool { return strings.HasSuffix(ours, "00") }) || f.inKeyHeader(`00"`, "uuid"))
	}},
	{"Early dates", tables.MariaDB, func(f finding) bool {
		const year1, october1582 = "-719162", "-12219724800000"
		return f.has("date datetime") && f.isValue() && (f.ours == json.Number(year1) || strings.HasPrefix(jsonText(f.ours), october1582)) ||
			f.inKeyHeader(year1, "date") || f.inKeyHeader(october1582, "datetime")
	}},
	{"Floating-point numbers", tables.MariaDB, func(f finding) bool {
		ours, _ := strconv.ParseFloat(jsonText(f.ours), 64)
		theirs, _ := strconv.ParseFloat(jsonText(f.theirs), 64)
		return f.has("float") && f.isValue() && ours != 0 && math.Abs(theirs/ours-1) < 1e-5
	}},
	{"Escapes", tables.MariaDB, func(f finding) bool {
		if f.is("default") && f.has("binary varbinary tinyblob blob mediumblob longblob") {
			text, _ := f.theirs.(string)
			theirs, _ := base64.StdEncoding.DecodeString(text)
			return bytes.ContainsAny(theirs, "\\\ufffd")
		}
		if f.is("headers") {
			return strings.ReplaceAll(fmt.Sprint(f.ours), `\u0000`, "\x00") == fmt.Sprint(f.theirs)
		}
		return f.is("default") && f.doubledQuotes() || (f.is("default") || f.has("enum")) && strings.Count(jsonText(f.theirs), `\`) > strings.Count(jsonText(f.ours), `\`)
	}},
	{"Bit strings", tables.MariaDB, func(f finding) bool {
		return f.op == "r" && f.has("bit") && f.each(func(ours, theirs string) bool {
			b, _ := base64.StdEncoding.DecodeString(theirs)
			slices.Reverse(b)
			return base64.StdEncoding.EncodeToString(b) == ours
		})
	}},
	{"Zero dates", tables.MariaDB, func(f finding) bool {
		epoch := f.ours == json.Number("0") || strings.HasPrefix(jsonText(f.ours), `"1970-01-01T00:00:00`)
		return f.isValue() && f.has("date datetime timestamp") && f.table.Has(tables.ZeroDate) && f.column.Default != "" && epoch
	}},
	{"Geometry", tables.MariaDB, func(f finding) bool {
		if !f.is("schema") || f.schema["name"] != "io.debezium.data.geometry.Geometry" {
			return false
		}
		optional := maps.Clone(f.schema)
		optional["optional"] = true
		return same(optional, f.theirs)
	}},
}

func isPlaceholder(value any) bool {
	return slices.ContainsFunc([]string{"__debezium_unavailable", "X19kZWJleml1bV91bmF2YWlsYWJsZV", "[95,95,100,101,98,", "[95.0,95.0,100.0,", "b68a35a7-17ad-35b3"}, func(part string) bool {
		return strings.Contains(jsonText(value), part)
	})
}

func TestDifferencesAreDocumented(t *testing.T) {
	for database, page := range map[tables.Database]string{tables.PostgreSQL: "postgresql.md", tables.MariaDB: "mysql.md"} {
		text, err := os.ReadFile("../../../docs/reference/connectors/" + page)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range differences {
			if (d.database == "" || d.database == database) && !bytes.Contains(text, []byte("\n| "+d.name+" |")) {
				t.Errorf("%s does not list the difference %q", page, d.name)
			}
		}
	}
}
