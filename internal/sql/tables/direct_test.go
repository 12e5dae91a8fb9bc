package tables

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/value"
)

const directSchema = `syntax = "proto2"; import "google/type/date.proto"; import "confluent/meta.proto";
	message M { optional int64 id = 1; optional sint32 n = 2; optional bool flag = 3; optional E kind = 4; optional uint64 large = 5;
	optional int32 tiny = 6 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int8" }] }];
	optional double score = 7; optional string name = 8; optional string city = 9; optional string CITY = 10; repeated string tags = 11;
	oneof pay { string card = 12; int64 cash = 13; } optional google.type.Date born = 14; optional Inner inner = 15; }
	message Inner { optional int32 x = 1; } enum E { A = 0; B = 1; }`

// randomMessage returns a value of directSchema, which may be invalid.
func randomMessage(r *rand.Rand) []byte {
	b := append(schema.AppendID(nil, 2), 0)
	for number := protowire.Number(1); number <= 16; number++ {
		var texts []string
		switch {
		case r.IntN(4) == 0:
		case number == 6:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), r.Uint64N(135))
		case number < 6 || number == 13:
			n := []int64{0, 1, -1, r.Int64(), math.MinInt64, math.MaxInt64}[r.IntN(6)]
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), uint64(n))
		case number == 7:
			f := []float64{math.Copysign(0, -1), math.Inf(-1), math.Float64frombits(math.MaxUint64), r.NormFloat64(), 1e300, 3}[r.IntN(6)]
			b = protowire.AppendFixed64(protowire.AppendTag(b, number, protowire.Fixed64Type), math.Float64bits(f))
		case number == 14 && r.IntN(20) > 0:
			texts = []string{"\x08\x01\x10\x02\x18\x03"}
		case number >= 14:
			texts = []string{"", "\x08\x05", "\x20\x01"}
		case r.IntN(30) == 0:
			texts = []string{"\xff", string(debezium.DefaultPlaceholder), binaryPlaceholder[1 : len(binaryPlaceholder)-1]}
		default:
			texts = []string{"", "12", "é\"\\\n\x00", "plain"}
		}
		if texts != nil {
			b = protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), texts[r.IntN(len(texts))])
		}
	}
	return b
}

// decoded describes all that callers learn from a record.
func decoded(t *testing.T, d *Decoder, data []byte) string {
	row := make([]value.Value, len(d.uses))
	if _, err := d.Decode(t.Context(), &Record{Value: data}, row); err != nil && d.unsent.misfit != err {
		return err.Error()
	}
	text := fmt.Sprint(d.unsent.slots, d.NewFields())
	for i, v := range row {
		text += fmt.Sprintf(" %v:%d:%s", v.Kind(), v.Int(), value.AppendJSON(nil, v, d.uses[i].Type, time.UTC))
	}
	for _, a := range d.Absences() {
		text += fmt.Sprint(" ", a.Rows == 0)
	}
	return text
}

func TestDirectValuesEqualThoseFromJSON(t *testing.T) {
	schemas := registryOf(t, schema.Protobuf, strings.Replace(directSchema, "optional string CITY = 10;", "", 1), directSchema)
	empty := func(id int) []byte { return append(schema.AppendID(nil, id), 0) }
	declarations := []string{"(other STRING)", "(id STRING, n DOUBLE, score BIGINT, name BIGINT)", `("city" STRING, flag BOOLEAN)`}
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		table, err := Infer(t.Context(), "t", []Record{{Value: empty(1 + r.IntN(2))}}, schemas)
		if err != nil {
			t.Fatal(err)
		}
		declare(t, table, "CREATE TEMPORARY TABLE t "+declarations[seed%3])
		uses := []Use{{Path: []string{"n"}, Type: table.Column("n").Type}}
		for _, c := range table.Columns {
			if c.isField() && c.Name != "n" && c.Name != "CITY" && r.IntN(3) == 0 {
				uses = append(uses, Use{Path: []string{c.Name}, Type: c.Type, Slot: len(uses), IsCopied: r.IntN(2) == 0})
			}
		}
		watchesFields := r.IntN(3) == 0
		direct := NewDecoder(table, uses, watchesFields, schemas, time.UTC)
		judge := NewDecoder(table, uses, watchesFields, schemas, time.UTC)
		decoded(t, judge, empty(2))
		decoded(t, direct, empty(2))
		for _, m := range judge.evolution.mappings {
			if m.projection == nil {
				t.Fatalf("seed %d: the decoder has no projection", seed)
			}
			m.direct, m.projection, judge.unpacker.projection = nil, nil, nil
		}
		for range 20 {
			data := randomMessage(r)
			if got, want := decoded(t, direct, data), decoded(t, judge, data); got != want {
				t.Fatalf("seed %d: %q gives\n%s, want\n%s", seed, data, got, want)
			}
		}
	}
}

func TestNullInPlaceOfARecordDoesNotFit(t *testing.T) {
	schemas := registryOf(t, schema.Avro, `["null",{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}]`)
	row, null := append(schema.AppendID(nil, 1), 2, 14), append(schema.AppendID(nil, 1), 0)
	table, err := Infer(t.Context(), "t", []Record{{Value: row}}, schemas)
	if err != nil {
		t.Fatal(err)
	}
	declare(t, table, "CREATE TEMPORARY TABLE t (id BIGINT)")
	d := NewDecoder(table, []Use{{Path: []string{"id"}, Type: value.Of(value.Bigint)}}, false, schemas, time.UTC)
	if got := decoded(t, d, row); !strings.Contains(got, ":7:7") {
		t.Errorf("the record gives %s", got)
	}
	if got := decoded(t, d, null); !strings.Contains(got, "no valid JSON object") {
		t.Errorf("null gives %s", got)
	}
}
