package jsonschema

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/shopspring/decimal"

	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type column[T any] struct {
	C T `json:"c"`
}

type everything struct {
	column[bool]
	ID    int64 `json:"id,string"`
	Raw   []byte
	Price decimal.Decimal
	At    time.Time
	Lines map[int][]column[float32]
	Pair  [2]byte
	Any   *any
	Note  string `json:",omitempty"`
	Next  *everything
}

func TestValuesMatchTheDerivedSchemaAndAreReadBack(t *testing.T) {
	client := registrytest.Start(t).Client
	text, _, err := derive(reflect.TypeFor[everything]())
	check(t, err)
	value := everything{
		column: column[bool]{true}, ID: 1<<53 + 1, Raw: []byte{1}, Price: decimal.New(125, -2), At: time.Unix(1, 2).UTC(),
		Lines: map[int][]column[float32]{1: {{0.1}}, 2: nil}, Pair: [2]byte{1, 2}, Any: new(any("x")),
		Next: &everything{Price: decimal.New(1, 0)},
	}
	data, err := Must[everything](client, WithSchema(text)).Encode(nil, value) // validates
	check(t, err)
	got, err := Must[everything](client).Decode(data)
	clear(data)
	if err != nil || !reflect.DeepEqual(got, value) {
		t.Errorf("read %+v, %v; want %+v", got, err, value)
	}
}

// If this test fails, the keys in existing stores can no longer be found.
func TestDerivedSchemaNeverChanges(t *testing.T) {
	format := serde.FormatOf(Must[everything](registrytest.Start(t).Client))
	if format.Name != "registry-jsonschema" || !slices.Contains(format.Fields, "(schema) b6cef61cac82ed48") {
		t.Errorf("got %+v", format)
	}
}

// expectRead reads JSON as T. Writer is the schema of the member "c". Want is a part of the result's JSON or of the error.
func expectRead[T any](t *testing.T, writer, value, want string) {
	t.Helper()
	client := registrytest.Start(t).Client
	empty, err := Must[struct{}](client, WithSchema(`{"properties":{"c":`+writer+`}}`)).Encode(nil, struct{}{})
	check(t, err)
	v, err := Must[T](client).Decode(append(empty[:5], value...))
	got, _ := json.Marshal(v)
	if err != nil {
		got = []byte(err.Error())
	}
	if !strings.Contains(string(got), want) || errors.Is(err, serde.ErrUnavailable) {
		t.Errorf("read %.50s: got %s, want %s", value, got, want)
	}
}

func TestChangedFieldIsExactOrAnError(t *testing.T) {
	expectRead[column[int]](t, `{}`, ` {"c": 1, "C": 2, "added": []} `, `{"c":1}`)
	expectRead[column[int]](t, `{}`, `{}`, `field "c": the data has no such field`)
	expectRead[column[[]column[int]]](t, `{}`, `{"c":[{}]}`, `field "c.c": the data has no such field`)
	expectRead[column[*int]](t, `{}`, `{}`, `{"c":null}`)
	expectRead[column[map[string]int]](t, `{}`, `{"c":{"k": null }}`, `use a pointer`)
	expectRead[column[time.Time]](t, `{}`, `{"c":null}`, `use a pointer`)
	expectRead[column[int8]](t, `{}`, `{"c":128}`, `cannot unmarshal number 128`)
	expectRead[column[int]](t, `{}`, `{"c":"1"}`, `cannot unmarshal string`)
	expectRead[column[[1]int]](t, `{}`, `{"c":[1,2]}`, `cannot read 2 items`)
	expectRead[column[string]](t, `{}`, "{\"c\":\"\xff\"}", `not JSON in UTF-8`)
	expectRead[column[string]](t, `{}`, ``, `not JSON`)
	type list struct{ C *list }
	expectRead[list](t, `{}`, strings.Repeat(`{"C":`, 300)+"null"+strings.Repeat("}", 300), `levels`)
}

func TestLogicalTypesOfConnectors(t *testing.T) {
	const money = `{"oneOf":[{"type":"null"},
		{"title":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"2"}}]}`
	expectRead[column[decimal.Decimal]](t, money, `{"c":"1234"}`, `{"c":"-26588.24"}`)
	expectRead[column[decimal.Decimal]](t, money, `{"c":12.34}`, `{"c":"12.34"}`)
	expectRead[column[time.Time]](t, `{"title":"io.debezium.time.Date"}`, `{"c":1}`, `1970-01-02`)
}

func TestFieldWithDefaultCanBeAdded(t *testing.T) {
	type later struct {
		column[int]
		Status string `default:"new"`
	}
	client := registrytest.Start(t).Client
	data, err := serde.ForTopic(Must[column[int]](client), "out", false).Encode(nil, column[int]{1})
	check(t, err)
	s := serde.ForTopic(Must[later](client), "out", false)
	got, err := s.Decode(data)
	if err != nil || got != (later{column[int]{1}, "new"}) {
		t.Errorf("got %v, %v", got, err)
	}
	_, err = s.Encode(nil, got)
	check(t, err)
}

func TestGivenSchemaIsEnforced(t *testing.T) {
	_, err := Must[int](registrytest.Start(t).Client, WithSchema(`{"minimum":1}`)).Encode(nil, 0)
	if err == nil || errors.Is(err, serde.ErrUnavailable) {
		t.Errorf("got %v, want a bad record", err)
	}
}
