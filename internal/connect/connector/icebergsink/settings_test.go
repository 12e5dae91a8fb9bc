package icebergsink

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// follow applies all settings that a message prints, and returns a task that has caught up with them.
func (l *lake) follow(message string) *task {
	l.Helper()
	l.set(regexp.MustCompile(`iceberg\.\S+=[^\s;]+`).FindAllString(strings.ReplaceAll(message, "'", ""), -1)...)
	k := l.start()
	if problems := must(check(k.ctx, l.config)); len(problems) > 0 {
		l.Fatalf("the remedy of %q is invalid: %v", message, problems)
	}
	if err := k.catchUp(); err != nil {
		l.Fatalf("after the remedy of %q: %v", message, err)
	}
	k.wantNoWarning()
	return k
}

func (l *lake) wantColumn(name, want string) {
	l.Helper()
	if got := must(columnsOf(l.load().Schema, name)).Columns[0].Type.String(); got != want {
		l.Errorf("the column %s has the type %s, want %s", name, got, want)
	}
}

// rejection returns why a new task rejects the last record.
func (l *lake) rejection() string {
	rejected, _ := errors.AsType[connect.Rejected](l.start().drain(1))
	return fmt.Sprint(rejected[0])
}

func priced(digits, scale int, price string) *connect.Struct {
	row := structOf("Row", "price", must(connect.ParseDecimal(price)))
	row.Schema.Fields[0].Schema = &connect.Schema{Type: connect.TypeBytes, Name: "org.apache.kafka.connect.data.Decimal", Optional: true,
		Parameters: map[string]string{"scale": fmt.Sprint(scale), "connect.decimal.precision": fmt.Sprint(digits)}}
	return row
}

func TestRemedyForAChangedTypeSparesOtherTables(t *testing.T) {
	l := newLake(t, "topics=orders,shops")
	l.produce(nil, structOf("", "zip", int32(1), "floor", int32(1)))
	l.produce(nil, structOf("", "zip", "N1", "floor", int32(2)))
	l.follow(l.rejection())
	l.produce(nil, structOf("", "zip", "N2", "floor", "top"))
	k := l.follow(l.rejection())
	l.wantRows(l.scan("zip", "floor"), "1|1", "N1|2", "N2|top")

	must(k.Open(k.ctx, "shops"))
	ok(k.Put(k.ctx, []*connect.Record{{Topic: "shops", Value: structOf("", "zip", int32(1))}}))
	if schema := k.table("shops").schema; schema.Columns[0].Type.Kind != rows.Int || schema.Index("floor") >= 0 {
		t.Errorf("the other table has the columns %v", schema.Columns)
	}
}

func TestRemedyForARetypedTimeKeepsTimes(t *testing.T) {
	typed := func(schema *connect.Schema, value any) *connect.Struct {
		return &connect.Struct{
			Schema: &connect.Schema{Type: connect.TypeStruct, Fields: []connect.Field{{Name: "v", Schema: schema}}}, Values: []any{value},
		}
	}
	date := typed(debezium.Named(connect.TypeInt32, "time.Date"), int32(19724))
	local := typed(debezium.Named(connect.TypeInt64, "time.MicroTimestamp"), int64(19724*86400e6))
	zoned := typed(debezium.Named(connect.TypeString, "time.ZonedTimestamp"), "2024-01-02T00:00:00Z")
	flag, number := typed(&connect.Schema{Type: connect.TypeBoolean}, true), typed(&connect.Schema{Type: connect.TypeInt32}, int32(1))
	for _, c := range []struct {
		from, to *connect.Struct
		want     string
	}{
		{date, local, "timestamp"}, {date, zoned, "timestamptz"}, {local, zoned, "timestamptz"}, {zoned, local, "timestamp"},
		{local, date, "timestamp"}, {zoned, date, "timestamptz"}, {flag, number, "int"}, {number, flag, "int"},
	} {
		l := newLake(t)
		l.produce(nil, c.from)
		l.produce(nil, c.to)
		l.follow(l.rejection())
		l.wantColumn("v", c.want)
		if found := l.scan("v"); len(found) != 2 || found[0] != found[1] {
			t.Errorf("the column of the type %s has %v, want one value twice", c.want, found)
		}
	}
}

func TestRemedyForChangedNestedTypes(t *testing.T) {
	l := newLake(t)
	l.produce(nil, structOf("", "before", priced(10, 2, "1.25"), "after", priced(10, 2, "1.50"), "at", structOf("", "zip", int32(1))))
	l.produce(nil, structOf("", "before", priced(12, 4, "1.5000"), "after", priced(12, 4, "1.2345"), "at", structOf("", "zip", "N1")))
	l.follow(l.rejection())
	l.wantColumn("after", "struct<price: decimal(38, 4)>")
	l.wantRows(l.scan("at", rows.RestColumn), "1|<null>", "N1|<null>")
}

func TestCommonTypesAddNoColumnsToUnrelatedTables(t *testing.T) {
	for topics, wantsColumn := range map[string]bool{"orders": true, "orders,shops": false} {
		l := newLake(t, "topics="+topics, typesOption+"=zip:string")
		l.produceSome(1)
		ok(l.start().catchUp())
		if hasColumn := l.load().Schema.Index("zip") >= 0; hasColumn != wantsColumn {
			t.Errorf("with the topics %s, the table has the columns %v", topics, l.load().Schema.Columns)
		}
		l.produce(nil, object{"zip": int64(1)})
		ok(l.start().catchUp())
		l.wantColumn("zip", "string")
	}
}

func TestSettingsWithoutEffectWarnAndEachRemedyWorks(t *testing.T) {
	for _, setting := range []string{typesOption + "=zip:string", partitionByOption + "=bucket(zip,4)", partitionByOption + "=none"} {
		for remedy := range 2 {
			l := newLake(t, "topics=orders")
			l.produce(nil, structOf("", "zip", int32(1)))
			ok(l.start().catchUp())
			l.set(setting)
			l.produce(nil, structOf("", "zip", int32(2)))
			k := l.newTask()
			if err := k.open(); err != nil {
				t.Fatal(err)
			}
			ok(k.catchUp())
			wantError(t, k.warning(), "has no effect")
			l.follow(strings.Split(k.warning().Error(), "; ")[1+remedy])
			l.wantRows(l.scan("zip"), "1", "2")
		}
	}
}

func TestStatusNamesNumbersThatAreText(t *testing.T) {
	l := newLake(t)
	l.produce(nil, structOf("", "wide", priced(65, 30, "-12.500000000000000000000000000000"), "narrow", priced(10, 2, "9.00")))
	ok(l.start().catchUp())
	notes := strings.Join(l.start().status().Notes, "; ")
	wantError(t, errors.New(notes), `["wide.price"]`)
	if s := l.follow(notes).status(); len(s.Notes) > 0 || len(s.Misfits) > 0 {
		t.Errorf("after the remedy, the status is %+v", s)
	}
	l.wantColumn("wide", "struct<price: decimal(38, 18)>")
}

func TestBinaryMisfitsAreMarked(t *testing.T) {
	l := newLake(t, misfitOption+"="+keepMisfits)
	l.produce(nil, "text")
	l.produce(nil, []byte{0xff})
	ok(l.start().drain(1))
	l.wantRows(l.scan(rows.RestColumn), "<null>", `{"_value":"base64:/w=="}`)
}

func TestStatusNamesTypesThatMatchNoField(t *testing.T) {
	l := newLake(t, "topics=orders,shops", typesOption+"=ofShops:long", "iceberg.topic.orders.column-types=zipp:long,at.n:long,at.nn:long")
	l.produce(nil, structOf("", "zip", int32(1), "at", structOf("", "n", int32(1))))
	ok(l.start().catchUp())
	wantError(t, errors.New(fmt.Sprint(l.start().status().Notes)), `column-types names ["at.nn" "zipp"],`)
}
