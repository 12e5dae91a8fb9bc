package connector_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// typedText shows the values of a struct as a sink understands them.
func typedText(value any) (text string) {
	row, _ := value.(*connect.Struct)
	if row == nil {
		return " null"
	}
	for i, f := range row.Schema.Fields {
		if shown, isLogical := debezium.Text(f.Schema, row.Values[i]); isLogical {
			text += fmt.Sprintf(" %s:%s", debezium.Logical(f.Schema), shown)
		} else {
			text += fmt.Sprintf(" %T:%[1]v", row.Values[i])
		}
	}
	return text
}

func TestSinksGetTheTypesOfViews(t *testing.T) {
	t.Parallel()
	r := &caseRun{site: newSite(t), written: map[string]int64{}, clock: time.Now().Add(-time.Hour)}
	run := func(line string, body ...string) {
		s := parseStep(line, 0)
		s.body = body
		r.runSteps([]step{s})
	}
	run("types order", `{"field":"id","type":"int64"}`, `{"field":"day","type":"int32","name":"io.debezium.time.Date"}`,
		`{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}`,
		`{"field":"clock","type":"int64","name":"io.debezium.time.MicroTime"}`,
		`{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}}`)
	run("topic orders cleanup.policy=compact")
	run("write orders types=order", `{"id":1} => {"id":1,"day":-1,"at":1000001,"clock":3600000000,"price":"B8s="}`)
	views := map[string]string{
		"totals": "SELECT day, SUM(price) AS total, COUNT(*) AS n FROM orders GROUP BY day",
		"times":  "SELECT id, at, clock FROM orders",
	}
	for name, query := range views {
		run("script", "CREATE MATERIALIZED VIEW "+name+" AS "+query)
		run("await " + name)
	}
	run("write orders types=order", `{"id":1} =>`)
	plain, err := convert.New("Json", map[string]string{"schemas.enable": "false"}, convert.Options{})
	r.must(err)
	for name, want := range map[string][]string{
		"totals": {"date:1969-12-31 => date:1969-12-31 decimal:19.95 int64:1", "date:1969-12-31 => null"},
		"times":  {"int64:1 => int64:1 timestamp:1970-01-01T00:00:01.000001 time:01:00:00", "int64:1 => null"},
	} {
		run("await " + name)
		topic, err := r.cluster.Topic(t.Context(), syntax.Name{Text: name})
		r.must(err)
		results, err := r.cluster.Sample(t.Context(), topic)
		r.must(err)
		var got []string
		for _, result := range results {
			types := new(convert.TypeReader).Types(name, result.Types, result.Key, result.Value)
			_, key, err := convert.DecodeAs(plain, types.Key, result.Key)
			r.must(err)
			_, value, err := convert.DecodeAs(plain, types.Value, result.Value)
			r.must(err)
			got = append(got, strings.TrimSpace(typedText(key)+" =>"+typedText(value)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestSinksGetTheFieldsThatAStarPassesOn(t *testing.T) {
	t.Parallel()
	r := &caseRun{site: newSite(t), written: map[string]int64{}, clock: time.Now()}
	r.runSteps([]step{
		parseStep("topic t cleanup.policy=compact", 0),
		{verb: "write", words: []string{"t"}, body: []string{`{"id":"a"} => {"id":"a","email":"a@b"}`}},
		{verb: "script", body: []string{"CREATE TABLE v AS SELECT * EXCEPT (email) FROM t"}},
		{verb: "write", words: []string{"t"}, body: []string{`{"id":"b"} => {"id":"b","coupon":"X"}`}},
		{verb: "records", words: []string{"v"}, body: []string{`{"id":"a"} => {"id":"a"}`, `{"id":"b"} => {"id":"b","coupon":"X"}`}},
	})
	topic, err := r.cluster.Topic(t.Context(), syntax.Name{Text: "v"})
	r.must(err)
	results, err := r.cluster.Sample(t.Context(), topic)
	r.must(err)
	last := results[len(results)-1]
	if row := new(convert.TypeReader).Types("v", last.Types, last.Key, last.Value).Value; row == nil || row.Field("coupon") != 1 {
		t.Errorf("%s has the types %v, from the header %q", last.Value, row, last.Types)
	}
}
