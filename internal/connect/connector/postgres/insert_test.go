package postgres

import (
	"reflect"
	"testing"

	"github.com/jackc/pglogrepl"
)

func TestParseInsertMatchesLibrary(t *testing.T) {
	data := []byte("I\x00\x00\x40\x01N\x00\x04" + "t\x00\x00\x00\x0242" + "n" + "t\x00\x00\x00\x00" + "u")
	message, err := pglogrepl.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := parseInsert(data), message.(*pglogrepl.InsertMessage); got.RelationID != want.RelationID || !reflect.DeepEqual(got.Tuple.Columns, want.Tuple.Columns) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for n := range data {
		if parseInsert(data[:n]) != nil {
			t.Errorf("the first %d bytes are accepted", n)
		}
	}
}
