package tables

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

func declare(t *testing.T, table *Table, text string) {
	t.Helper()
	statements, err := syntax.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	table.Declare(statements[0].(*syntax.Declaration))
	if err := table.Finish(); err != nil {
		t.Fatal(err)
	}
}

func longs(all ...uint64) (sample []Record) {
	for _, n := range all {
		sample = append(sample, Record{Value: binary.BigEndian.AppendUint64(nil, n)})
	}
	return sample
}

func TestLongsNeedNoRegistry(t *testing.T) {
	requests := 0
	refusing := func(context.Context, schema.Identity) (*schema.Schema, error) {
		requests++
		return nil, errors.New("denied")
	}
	table, err := Infer(t.Context(), "t", longs(1<<40, 5), refusing)
	if err != nil || table.CheckSample() != nil || requests > 0 {
		t.Fatalf("longs of which one has no id give the error %v, after %d requests", err, requests)
	}
	if table, err = Infer(t.Context(), "t", longs(1<<40), refusing); err != nil {
		t.Fatal(err)
	}
	if err = table.Copy().Finish(); err == nil {
		t.Fatal("values that may have a schema are read without it")
	}
	_, remedy, _ := strings.Cut(err.Error(), "start with ")
	declare(t, table, remedy)
	row := make([]value.Value, 1)
	d := NewDecoder(table, []Use{{Path: []string{ValueColumn}, Type: table.Column(ValueColumn).Type}}, false, refusing, time.UTC)
	if _, err := d.Decode(t.Context(), &longs(1 << 40)[0], row); err != nil || row[0].Int() != 1<<40 {
		t.Errorf("got %d, %v", row[0].Int(), err)
	}
}

// The masks of these wrappers do not cover a column of an empty topic.
func TestUserWithMasksGetsNoWrappersThatWereNotSampled(t *testing.T) {
	const event = `{"op":"c","before":null,"after":{"ssn":"x"},"source":{}}`
	for wrapper, text := range map[string]string{"after": event, "payload": `{"schema":null,"payload":{"ssn":"x"}}`} {
		for _, isWorker := range []bool{false, true} {
			table, declaration := Describing("t", nil, value.Of(value.String)), "CREATE TEMPORARY TABLE t (ssn STRING) WITH ('read' = 'table'"
			if isWorker {
				declaration += ", '" + RenamesOption + "' = 'false'"
			} else {
				table.Hide([][]string{{"value", wrapper, "ssn"}})
			}
			declare(t, table, declaration+")")
			d := NewDecoder(table, []Use{{Path: []string{"ssn"}, Type: value.Of(value.String)}}, false, nil, time.UTC)
			if _, err := d.Decode(t.Context(), &Record{Value: []byte(text)}, make([]value.Value, 1)); err == nil {
				t.Errorf("the field below %s is read (in a worker: %v)", wrapper, isWorker)
			}
		}
	}
}

func TestMasksCoverTypesAndOtherSpellings(t *testing.T) {
	text := value.Of(value.String)
	for mask, hidesType := range map[string]bool{"value": true, "value.*": true, "value.ssn": false} {
		table := Describing("t", []value.Field{{Name: "ssn", Type: text}}, text)
		table.IsContinuous = true
		table.Hide([][]string{strings.Split(mask, ".")})
		declare(t, table, "CREATE TEMPORARY TABLE t (SSN STRING)")
		if !table.IsMasked([]string{"SSN"}, text) || table.IsMasked([]string{TypeColumn}, text) != hidesType {
			t.Errorf("the mask %s hides the wrong columns", mask)
		}
	}
}

func TestOnlyEqualKeysShareAnIdentity(t *testing.T) {
	groups := [][]string{
		{`a`, `"a"`, `"\u0061"`}, {`7`, `"7"`}, {`7.0`}, {` 7`}, {`null`}, {`"null"`}, {`"\"a\""`}, {``, `""`}, {`{"a":`},
		{`{"a":1,"b":[2,"x"]}`, `{ "b": [2.0, "x"], "a": 1e0, "c": null }`}, {`{"a":"1","b":[2,"x"]}`}, {`{"a":1,"b":["x",2]}`},
		{`{}`, `{"a":null}`}, {`[]`}, {`[null]`}, {`[1,2]`}, {`[12]`}, {`["a,","b"]`}, {`["a",",b"]`}, {`[1000]`, `[1e3]`}, {`[0]`, `[-0.0]`},
	}
	groupOf := map[string]int{}
	for i, group := range groups {
		first := string(appendIdentity(nil, []byte(group[0]), byValue))
		if other, isTaken := groupOf[first]; isTaken {
			t.Errorf("%s is the same key as %s", group[0], groups[other][0])
		}
		groupOf[first] = i
		for _, key := range group[1:] {
			if string(appendIdentity(nil, []byte(key), byValue)) != first {
				t.Errorf("%s is another key than %s", key, group[0])
			}
		}
	}
}
