package registry_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
)

func TestIDsAreFoundInTheContextOfTheirSubject(t *testing.T) {
	t.Parallel()
	broker := gregortest.Start(t)
	client := newClient(t, broker)
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "_schemas"); err != nil {
		t.Fatal(err)
	}
	for _, v := range []struct {
		subject    string
		id         int
		text, more string
	}{
		{"us-value", 1, `"int"`, ""}, {"both-value", 1, `"int"`, ""},
		{":.eu:pay-value", 1, `"long"`, ""}, {":.eu:both-value", 1, `"long"`, ""}, {":.eu:bills-com.shop.Bill", 1, `"long"`, ""},
		{"com.shop.Transfer", 4, `"int"`, ""}, {":.eu:transfers-value", 4, `"long"`, ""},
		{":.eu:part", 2, `{"type":"fixed","name":"F","size":1}`, ""},
		{":.eu:whole", 3, `["F"]`, `,"references":[{"name":"F","subject":"part","version":1}]`}, // as Confluent's registry stores it
	} {
		err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "_schemas",
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, v.subject),
			Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":%q%s}`, v.subject, v.id, v.text, v.more)}).FirstErr()
		if err != nil {
			t.Fatal(err)
		}
	}
	url := start(t, broker, nil)
	for request, want := range map[string]string{
		"1/schema":                                     `200 "int"`,
		"1/schema?subject=pay-value&unique=true":       `200 "long"`,
		"1/schema?subject=bills-value&unique=true":     `200 "long"`,
		"1/schema?subject=both-value":                  `200 "int"`,
		"1/schema?subject=other-value":                 `200 "int"`,
		"1/schema?subject=both-value&unique=true":      `409 {"error_code":40990`,
		"1/schema?subject=other-value&unique=true":     `409 {"error_code":40990`,
		"1/schema?subject=:.:both-value&unique=true":   `200 "int"`,
		"1/schema?subject=:.eu:any-value&unique=true":  `200 "long"`,
		"4/schema?subject=transfers-value":             `200 "int"`,
		"4/schema?subject=transfers-value&unique=true": `409 {"error_code":40990`,
		"2/schema?subject=other-value":                 "404",
		"3?subject=whole":                              `"subject":":.eu:part"`,
	} {
		if got := ask(t, url, "GET /schemas/ids/"+request, ""); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", request, got, want)
		}
	}
}
