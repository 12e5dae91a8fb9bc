package tables

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// registryOf gives schemas the ids from 1.
func registryOf(t testing.TB, format schema.Format, texts ...string) browse.Schemas {
	byID := map[int]*schema.Schema{}
	for i, text := range texts {
		var err error
		if byID[i+1], err = schema.Parse(schema.Source{Format: format, Text: text}); err != nil {
			t.Fatal(err)
		}
	}
	return func(_ context.Context, of schema.Identity) (*schema.Schema, error) { return byID[of.ID], nil }
}

// benchmarkTypes are those of the columns, in turn.
var benchmarkTypes = []struct {
	protobuf string
	json     func(r *rand.Rand) string
}{
	{"int64", func(r *rand.Rand) string { return fmt.Sprint(r.Int64N(1e12)) }},
	{"string", func(r *rand.Rand) string { return fmt.Sprintf(`"user%d"`, r.IntN(1e6)) }},
	{"double", func(r *rand.Rand) string { return fmt.Sprintf("%d.%02d", r.IntN(1000), r.IntN(100)) }},
	{"int32", func(r *rand.Rand) string { return fmt.Sprint(r.IntN(1e5)) }},
	{"string", func(r *rand.Rand) string { return fmt.Sprintf(`"https://example.org/%x"`, r.Uint64()) }},
	{"bool", func(r *rand.Rand) string { return fmt.Sprint(r.IntN(2) == 0) }},
}

// benchmarkRecords returns the same rows in each format, and the registry for them.
func benchmarkRecords(b *testing.B, columns int) (map[string][]Record, browse.Schemas) {
	var fields strings.Builder
	for i := range columns {
		fmt.Fprintf(&fields, "%s field%d = %d;", benchmarkTypes[i%len(benchmarkTypes)].protobuf, i, i+1)
	}
	schemas := registryOf(b, schema.Protobuf, `syntax = "proto3"; message Row {`+fields.String()+"}")
	s, _ := schemas(b.Context(), schema.Identity{ID: 1})
	r, all := rand.New(rand.NewPCG(1, 1)), map[string][]Record{}
	for range 1000 {
		members := make([]string, columns)
		for i := range members {
			members[i] = fmt.Sprintf(`"field%d":%s`, i, benchmarkTypes[i%len(benchmarkTypes)].json(r))
		}
		text := []byte("{" + strings.Join(members, ",") + "}")
		data, err := s.Encode(text, schema.Standard)
		if err != nil {
			b.Fatal(err)
		}
		all["json"] = append(all["json"], Record{Value: text})
		all["protobuf"] = append(all["protobuf"], Record{Value: append(schema.AppendID(nil, 1), data...)})
	}
	return all, schemas
}

func BenchmarkDecode(b *testing.B) {
	for _, c := range []struct{ columns, used int }{{8, 3}, {8, 8}, {60, 3}, {60, 60}} {
		all, schemas := benchmarkRecords(b, c.columns)
		for _, format := range []string{"json", "protobuf"} {
			b.Run(fmt.Sprintf("%d of %d columns/%s", c.used, c.columns, format), func(b *testing.B) {
				records := all[format]
				table, err := Infer(b.Context(), "t", records, schemas)
				if err == nil {
					err = table.Finish()
				}
				if err != nil {
					b.Fatal(err)
				}
				uses, row := make([]Use, c.used), make([]value.Value, c.used)
				for i := range uses {
					uses[i] = Use{Path: []string{table.Columns[i].Name}, Type: table.Columns[i].Type, Slot: i}
				}
				d := NewDecoder(table, uses, false, schemas, time.UTC)
				b.ReportAllocs()
				for i := 0; b.Loop(); i++ {
					if _, err := d.Decode(b.Context(), &records[i%len(records)], row); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
