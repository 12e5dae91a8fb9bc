package registry_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func TestSchemasFromOlderRegistriesWork(t *testing.T) {
	t.Parallel()
	const (
		dashed   = `{"type":"record","name":"R","namespace":"my-shop","fields":[{"name":"a","type":"int"}]}`
		noString = `{"type":"record","name":"R","fields":[{"name":"a","type":"string","default":null}]}`
		spaced   = `{"name": "R", "type": "record", "fields": []}`
		unlinked = "message M {\n  optional Missing m = 1;\n}\n"
	)
	request := func(format, text string) string {
		body, _ := json.Marshal(map[string]string{"schemaType": format, "schema": text})
		return string(body)
	}
	broker := gregortest.Start(t)
	client := newClient(t, broker)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "_schemas"); err != nil {
		t.Fatal(err)
	}
	var steps []step
	for i, body := range []string{request("AVRO", dashed), request("AVRO", noString), request("AVRO", spaced), request("PROTOBUF", unlinked)} {
		id := i + 1
		err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas",
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":"s%d","version":1,"magic":1}`, id),
			Value: fmt.Appendf(nil, `{"subject":"s%d","version":1,"id":%[1]d,%s`, id, body[1:])}).FirstErr()
		if err != nil {
			t.Fatal(err)
		}
		steps = append(steps,
			step{fmt.Sprint("POST /subjects/s", id), body, fmt.Sprintf(`200 {"subject":"s%d","version":1,"id":%[1]d,…`, id)},
			step{fmt.Sprintf("POST /subjects/s%d/versions", id), body, fmt.Sprintf(`200 {"version":1,"id":%d,…`, id)})
	}
	renamed := request("AVRO", strings.Replace(dashed, "my-shop", "my-store", 1))
	run(t, start(t, broker, nil), append(steps, []step{
		{"POST /subjects/s1/", "\ufeff" + request("AVRO", strings.ReplaceAll(dashed, ",", ",\n")), `200 {"subject":"s1","version":1,"id":1,…`},
		{"POST /compatibility/subjects/s1/versions/1", request("AVRO", dashed), `200 {"is_compatible":true}`},
		{"POST /subjects/s1", renamed, `404 {"error_code":40403,…`},
		{"POST /subjects/s1/versions", renamed, `422 {"error_code":42201,"message":"Invalid schema: invalid namespace…`},
		{"POST /compatibility/subjects/s1/versions", renamed, `422 {"error_code":42201,…`},
		{"POST /subjects/s1/versions", request("AVRO", strings.Replace(dashed, "my-shop", "my_shop", 1)), `200 {"version":2,"id":5,…`},
		{"POST /subjects/s2/versions", request("AVRO", strings.Replace(noString, `"string","default":null`, `"int"`, 1)), `409 …`},
		{"POST /subjects/s4", request("PROTOBUF", unlinked+"}"), `422 {"error_code":42201,…`},
		{"POST /subjects/user/versions", `{"schema":"[\"null\",\"my-shop.R\"]","references":[{"name":"my-shop.R","subject":"s1","version":1}]}`, `200 {"version":1,"id":6,…`},
		{"PUT /mode/copy/", "\ufeff" + `{"mode":"IMPORT"}`, `200 {"mode":"IMPORT"}`},
		{"POST /subjects/copy/versions", `{"id":100,` + renamed[1:], `200 {"version":1,"id":100,…`},
		{"POST /subjects/empty/versions", request("PROTOBUF", ""), `422 {"error_code":42201,"message":"Invalid schema: the schema is empty…`},
	}...))
}
