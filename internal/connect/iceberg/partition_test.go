package iceberg

import (
	"fmt"
	"math"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/gregorhq/gregor/internal/connect/rows"
)

// rowOf returns a row of optional columns.
func rowOf(values ...any) (row rows.Row) {
	for i, value := range values {
		if value == nil {
			row = append(row, parquet.Value{}.Level(0, 0, i))
		} else {
			row = append(row, parquet.ValueOf(value).Level(0, 1, i))
		}
	}
	return row
}

// The hashes are those in appendix B of Iceberg's specification.
func TestTransforms(t *testing.T) {
	const hash = "bucket(c,2147483647)"
	c := inDirectory(t, t.TempDir())
	for i, test := range []struct {
		kind, by    string
		value, want any
	}{
		{"int", hash, int32(34), 2017239379},
		{"long", hash, 34, 2017239379},
		{"decimal(9,2)", hash, int32(1420), -500754589 & math.MaxInt32},
		{"decimal(38,2)", hash, [16]byte{14: 0x05, 15: 0x8c}, -500754589 & math.MaxInt32},
		{"date", hash, int32(17486), -653330422 & math.MaxInt32},
		{"string", hash, "iceberg", 1210000089},
		{"binary", hash, []byte{0, 1, 2, 3}, -188683207 & math.MaxInt32},
		{"int", "truncate(c, 10)", int32(-1), -10},
		{"int", "truncate(c,10)", int32(math.MinInt32), errOutOfRange},
		{"long", "truncate(c,10)", math.MinInt64, errOutOfRange},
		{"decimal(2,0)", "truncate(c,50)", int32(-99), errOutOfRange},
		{"string", "truncate(c,2)", "äöü", []byte("äö")},
		{"timestamp", "years(c)", -1, -1},
		{"timestamptz", "month(c)", -1, -1},
		{"timestamptz", "DAY( c )", -1, -1},
		{"timestamp", "hour(c)", -microsPerHour, -1},
		{"timestamp", "hour(c)", math.MaxInt64, errOutOfRange},
		{"date", "month(c)", int32(17486), 574},
		{"date", "day(c)", nil, nil},
		{"float", "c", float32(1.5), 1.5},
	} {
		definition := Definition{Schema: schemaOf("c " + test.kind), PartitionBy: test.by}
		p, row := must(must(c.Create(t.Context(), Name{"a", fmt.Sprint(i)}, definition)).Partitioner()), rowOf(test.value)
		partition, err := p.Of(row)
		if want, ok := test.want.(error); ok {
			wantError(t, err, want.Error())
			continue
		}
		if got := must(partition.record(p.fields))[firstPartitionID]; fmt.Sprint(got) != fmt.Sprint(test.want) {
			t.Errorf("%+v: got %v", test, got)
		}
		if n := testing.AllocsPerRun(20, func() { must(p.Of(row)) }); n > 0 {
			t.Errorf("%+v: %v allocations", test, n)
		}
	}
}

func TestBadPartitioningIsRefused(t *testing.T) {
	for by, want := range map[string]string{"day(at": "invalid", "week(at)": "invalid", "bucket(id)": "invalid", "bucket(id,0)": "invalid",
		"id,,at": "invalid", "day(at,2)": "invalid", "day(at),hour(at)": "twice", "day(id)": "whose type is long", "x": "no such field"} {
		wantError(t, errorOf(newPartitionSpec(by, schemaOf("id long", "at timestamp"))), want)
	}
}

func TestPartitionByDayOfTextNamesItsRemedy(t *testing.T) {
	wantError(t, errorOf(newPartitionSpec("day(at)", schemaOf("at string"))), "iceberg.tables.column-types=at:timestamptz")
}
