package sql

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

var printedStatement = regexp.MustCompile(`(CREATE TEMPORARY TABLE|SET) [^;]*;`)

// Each script gets the first statement that its error or warning prints, until it has neither.
func TestPrintedRemediesWork(t *testing.T) {
	n := start(t)
	n.topic("mixed", "", `{"a":1,"b%":"x","r":{"from":1},"none":null,"e":{}}`, `{"a":"x","b%":2,"r":{"from":true}}`)
	n.topic("late", "", withUnsampled(`{"n":1,"s":"a","r":{"x":1},"l":[1],"d":"2027-01-31"}`,
		`{"n":"one","s":2,"r":{"x":[],"y":"new"},"l":{},"d":"soon","extra":"found"}`)...)
	n.topic("added", "", withUnsampled(`{"a":1}`, `{"a":2,"b c":3}`)...)
	n.topic("binary", "", withUnsampled("k => v", "\xff => \xfe")...)
	n.topic("order", "", `{"id":1,"d":"2027-01-31"}`, `{"id":1,"d":"2027-02-01"}`)
	n.topic("my-table.v1", compacted, `a => {"v":1}`)
	n.topic("trimmed", "", `{"id":1}`, `{"id":2}`, `{"id":2}`)
	n.trim("trimmed", 1)
	n.topic("empty", "")
	n.topic("headers", "")
	n.must(n.client.ProduceSync(t.Context(), &kgo.Record{Topic: "headers", Value: []byte("1"), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte{0xff}}}}).FirstErr())
	for script, want := range map[string]string{
		"SELECT a FROM mixed WHERE a = 'x'":                                         "x",
		`SELECT a || "b%" FROM mixed`:                                               "1x; x2",
		`SELECT UPPER(r."from") FROM mixed`:                                         "1; TRUE",
		"SELECT COUNT(*) FROM mixed WHERE none = 'x' OR e['k'] IS NULL":             "2",
		"SELECT n, s, r.x, l, d FROM late WHERE _offset = 5000":                     "one 2 [] {} soon",
		"SELECT extra, r.y FROM late WHERE _offset = 5000":                          "found new",
		"SELECT * FROM added WHERE a = 2":                                           "2 3",
		"SELECT _key, _value FROM binary WHERE _offset = 5000":                      "/w== /g==",
		"SELECT _headers['h'] FROM headers":                                         "/w==",
		`SELECT d FROM "order" WHERE d LIKE '%-02-%'`:                               "2027-02-01",
		`SELECT 1 / (_offset - 1) FROM "order"`:                                     "-1",
		`SELECT d FROM my-table.v1 t JOIN "order" AS OF t._timestamp ON v = id`:     "2027-01-31",
		"SELECT _op FROM my-table.v1":                                               "u",
		"SELECT v FROM my-table.v1 EMIT CHANGES LIMIT 1":                            "1",
		"CREATE TEMPORARY TABLE trimmed (PRIMARY KEY (id)); SELECT id FROM trimmed": "2",
		"SELECT COUNT(a), COUNT(b) FROM empty":                                      "0 0",
	} {
		for remedies := 0; ; remedies++ {
			out := &lines{}
			warnings, err := n.runTo(out, script)
			remedy := printedStatement.FindString(fmt.Sprint(err, warnings))
			if remedy != "" && remedies < 8 {
				script = remedy + " " + script
				continue
			}
			if err != nil || remedies == 0 || remedy != "" || out.String() != want {
				t.Errorf("%s\ngives %s, %v, %v; want %s", script, out, err, warnings, want)
			}
			break
		}
	}
}
