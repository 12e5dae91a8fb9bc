package convert_test

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

func TestRefusedSchemaNamesTheColumnAndARemedy(t *testing.T) {
	url := startRegistry(t)
	c := convert.ForTopic(newConverter(t, "AvroConverter", url), "db.public.t")
	encode := func(v connect.Field) error {
		row := &connect.Schema{Type: connect.TypeStruct, Name: "Value", Optional: true, Fields: []connect.Field{v}}
		envelope := &connect.Schema{Type: connect.TypeStruct, Name: "Envelope",
			Fields: []connect.Field{{Name: "before", Schema: row}, {Name: "after", Schema: row}}}
		_, err := c.Encode(envelope, connect.NewStruct(envelope).Set("after", connect.NewStruct(row).Set("v", "x")))
		return err
	}
	if err := encode(debezium.Optional("v", connect.TypeString)); err != nil {
		t.Fatal(err)
	}
	const want = `the field v can no longer be null; if its consumers can read both versions, run "gregor schema level none --subject db.public.t-value"`
	if err := encode(debezium.Field("v", connect.TypeString)); err == nil || !strings.Contains(err.Error(), ": "+want) {
		t.Fatal(err)
	}
	ask(t, "PUT", url+"/config/db.public.t-value", `{"compatibility":"NONE"}`)
	if err := encode(debezium.Field("v", connect.TypeString)); err != nil {
		t.Fatal(err)
	}
}
