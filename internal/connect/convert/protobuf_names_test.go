package convert_test

import (
	"bytes"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func TestProtobufKeepsTypeNamesInNewSubjects(t *testing.T) {
	url := startRegistry(t)
	day := connect.Field{Name: "day", Schema: debezium.Named(connect.TypeInt32, "time.Date")}
	first := &connect.Schema{Type: connect.TypeStruct, Name: "shop.t.Value", Fields: []connect.Field{day}}
	second := new(*first)
	second.Fields = []connect.Field{day, debezium.Optional("n", connect.TypeInt32)}
	write := func(topic string, s *connect.Schema, wantsNames bool, options ...string) []byte {
		t.Helper()
		c := convert.ForTopic(newConverter(t, "Protobuf", url, options...), topic)
		data, err := c.Encode(s, connect.NewStruct(s).Set("day", int32(1)))
		if err != nil {
			t.Fatal(err)
		}
		read, _, err := c.Decode(data)
		if err != nil || (read.Fields[0].Schema.Name == day.Schema.Name) != wantsNames || (read.Name == s.Name) != wantsNames {
			t.Errorf("%s with %v: got %+v, %v", topic, options, read, err)
		}
		return data
	}
	write("new", first, true)
	write("new", second, true)

	stored := write("old", first, false, "connect.meta.data", "false")
	for _, options := range [][]string{nil, {"auto.register.schemas", "false"}} {
		if again := write("old", first, false, options...); !bytes.Equal(again, stored) {
			t.Errorf("%v: the bytes %x became %x", options, stored, again)
		}
	}
	write("old", second, false)
	write("old", second, true, "connect.meta.data", "true")
	write("old", second, true)
}
