package convert_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

func TestConverterFindsSchemasByTheirWholeIdentity(t *testing.T) {
	t.Parallel()
	url := startRegistry(t)
	register := func(subject, text, references string) {
		body := fmt.Sprintf(`{"schema":%q,"references":[%s]}`, text, references)
		if got := ask(t, "POST", url+"/subjects/"+subject+"/versions", body); !strings.Contains(got, `"id"`) {
			t.Fatal(got)
		}
	}
	const (
		amounts = `{"type":"record","name":"A","fields":[{"name":%q,"type":"long"},{"name":%q,"type":"long"}]}`
		payment = `{"type":"record","name":"P","fields":[{"name":"a","type":"A"}]}`
	)
	register("amounts", fmt.Sprintf(amounts, "tax", "net"), "")
	register("us-value", payment, `{"name":"A","subject":"amounts","version":1}`)
	register(":.eu:amounts", fmt.Sprintf(amounts, "net", "tax"), "")
	register(":.eu:pay-value", payment, `{"name":"A","subject":"amounts","version":1}`)
	register(":.eu:export-value", payment, `{"name":"A","subject":":.:amounts","version":1}`)
	ask(t, "DELETE", url+"/subjects/us-value", "")
	ask(t, "DELETE", url+"/subjects/:.eu:pay-value", "")
	ask(t, "DELETE", url+"/subjects/:.eu:amounts", "")

	plain, chosen := newConverter(t, "AvroConverter", url), newConverter(t, "AvroConverter", url, "schema.context", ".eu")
	for _, c := range []struct {
		converter convert.Converter
		topic     string
		id        byte
		want      string
	}{
		{plain, "pay", 2, `{"net":100,"tax":19}`},
		{plain, "us", 2, `{"tax":100,"net":19}`},
		{plain, "export", 3, `{"tax":100,"net":19}`},
		{newConverter(t, "AvroConverter", url+"/contexts/.eu"), "export", 3, `{"tax":100,"net":19}`},
		{chosen, "copy", 2, `{"net":100,"tax":19}`},
	} {
		s, value, err := convert.ForTopic(c.converter, c.topic).Decode([]byte{0, 0, 0, 0, c.id, 200, 1, 38})
		if err != nil {
			t.Errorf("%s: %v", c.topic, err)
		} else if got := asJSON(t, s, value); !strings.Contains(got, c.want) {
			t.Errorf("%s: %s, want %s", c.topic, got, c.want)
		}
	}
	_, _, err := convert.ForTopic(plain, "copy").Decode([]byte{0, 0, 0, 0, 2, 200, 1, 38})
	if _, waits := errors.AsType[*connect.RetryError](err); !waits || !strings.Contains(err.Error(), "schema.context") {
		t.Errorf("an ambiguous id gives %v", err)
	}
}
