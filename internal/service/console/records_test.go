package console_test

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"fmt"
	"io"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/service/console"
)

func TestCSVDownloadSuitsSpreadsheets(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	want := [][]string{{"value", "key_format", "value_format"}}
	for _, c := range [][3]string{{"+inf", "'+inf", "text"}, {"-Inf", "'-Inf", "text"}, {"-0x1p3", "'-0x1p3", "text"},
		{"-1.5e3", "-1.5e3", "json"}, {"café", "café", "text"}, {"\x1b[0m", "G1swbQ==", "base64"}, {"G1swbQ==", "G1swbQ==", "text"}} {
		if err := b.Kafka().ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte(c[0])}).FirstErr(); err != nil {
			t.Fatal(err)
		}
		want = append(want, []string{c[1], "", c[2]})
	}
	text, marked := strings.CutPrefix(b.Text("GET /v1/topics/t/download?format=csv", ""), "200 \ufeff")
	rows, err := csv.NewReader(strings.NewReader(text)).ReadAll()
	if err != nil || !marked {
		t.Fatalf("%q: %v", text, err)
	}
	for i := range rows {
		rows[i] = rows[i][4:]
	}
	if !reflect.DeepEqual(rows, want) {
		t.Errorf("got %q, want %q", rows, want)
	}
}

func TestConsoleSearchesRecords(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 300)
	for query, want := range map[string]string{
		"limit=4": "k299 k298 k297 k296", "limit=2&order=oldest": "k0 k1", "q=k123": "k123",
		"limit=2&partition=1":                      "k298 k295",
		"limit=1&order=oldest&from=50&partition=0": "k150", "until=1": "k2 k1 k0",
		"q=" + url.QueryEscape(`value.kind == "k7" && value.id < 30`): "k27 k17 k7",
	} {
		if got, last := b.Search("orders", query); got != want || last.Done == "" {
			t.Errorf("%s: got %q and %+v, want %q", query, got, last, want)
		}
	}
	_, last := b.Search("orders", "limit=298")
	if got, last := b.Search("orders", "cursor="+last.Next); got != "k1 k0" || last.Done != "end" {
		t.Errorf("after the cursor: %q, %+v", got, last)
	}
	b.Want("GET /v1/topics/orders/records?q=value.idd>1", "", `"missing":{"value.idd":300}`)
	b.Want("GET /v1/topics/orders/records?q=value.id>", "", "400", "invalid_filter", `"position":10`)
	b.Want("GET /v1/topics/orders/records?limit=1&columns=value.kind", "", `"columns":{"value.kind":"\"k9\""}`)
	b.Want("GET /v1/topics/orders/histogram?buckets=4", "", `"counts":[300,0,0,0]`)
	b.Want("GET /v1/topics/orders/download?q=k123", "", `"offset":41`)
	b.Want("GET /rest/v1/topics/orders/records?until=end&limit=1&q=value.id==123", "", `"offset":41`)

	live := bufio.NewScanner(b.Open("GET /v1/topics/orders/records?order=live&q=fresh", "").Body)
	live.Scan()
	b.Want("POST /v1/topics/orders/records", `{"value":{"text":"stale"}}`, "200")
	b.Want("POST /v1/topics/orders/records", `{"value":{"text":"fresh"}}`, "200")
	for live.Scan() && !strings.Contains(live.Text(), `"read":2,"of":0,"matches":1`) {
	}
	if !strings.Contains(live.Text(), "fresh") || strings.Contains(live.Text(), "stale") {
		t.Errorf("live: %s", live.Text())
	}
}

func TestConsoleProducesWithSchemasAndReplays(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 0)
	b.Fill("dead", 0)
	b.Want("POST /registry/subjects/orders-value/versions",
		`{"schema":"{\"type\":\"record\",\"name\":\"O\",\"fields\":[{\"name\":\"id\",\"type\":\"long\"}]}"}`, "200")
	b.Want("POST /v1/topics/orders/records?dry_run=true", `{"value":{"format":"schema","text":"{\"id\":\"x\"}"}}`,
		"400", "does not fit orders-value v1")
	record := `{"key":{"text":"a"},"value":{"format":"schema","text":"{\"id\":9007199254740993}"}}`
	planned := apptest.Fetch[console.Produced](b, "POST /v1/topics/orders/records?dry_run=true", record)
	b.Want("POST /v1/topics/orders/records", record, fmt.Sprintf(`"partition":%d,"offset":"0"`, *planned.Partition))
	b.Want("GET /v1/topics/orders/records?q=value.id==9007199254740993", "", `{\"id\":9007199254740993}`, "AVRO")
	b.Until("GET /v1/topics/orders", `"schema":"orders-value"`)

	b.Want("POST /v1/topics/dead/records", `{"partition":1,"key":{"text":"b"},"value":{"format":"base64","text":"AAH/"},
		"headers":[{"key":"__connect.errors.topic","value":"orders"},{"key":"trace","value":"7"}]}`, "200")
	b.Want("POST /v1/topics/dead/replay?dry_run=true", `{}`, `"matches":1,"sent":0`, `"topics":["orders"]`)
	b.Want("POST /v1/topics/dead/replay", `{"rate":1000}`, `"sent":1`, `"done":true`)
	b.Want("GET /v1/topics/orders/records?q=trace", "", `"format":"base64","text":"AAH/"`,
		`"headers":[{"key":"trace","value":"7"}]`)
	b.Want("POST /v1/topics/dead/replay", `{"topic":"missing"}`, "404")
	b.Want("POST /v1/topics/dead/replay", `{"cursor":"AAAA"}`, "400", "another replay")
	b.Want("PATCH /v1/topics/orders/config", `{"config":{"cleanup.policy":"compact,delete"}}`, "200")
	b.Want("POST /v1/topics/dead/replay", `{}`, "409", "left_out", "compacted")
	b.Want("POST /v1/topics/dead/replay", `{"accept":["compacted"]}`, `"sent":1`, `"done":true`)
}

func TestHostileRecordsStayData(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	const script = `<script>alert(1)</script>`
	many := make([]kgo.RecordHeader, 20_000)
	if err := b.Kafka().ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Key: []byte("=cmd|'/c calc'!A0"), Value: []byte(script)},
		&kgo.Record{Topic: "t", Partition: 1, Key: []byte{0xff}, Value: bytes.Repeat([]byte("é"), 100_000), Headers: many},
		&kgo.Record{Topic: "t", Partition: 2, Key: []byte("k"), Timestamp: time.UnixMilli(1)},
	).FirstErr(); err != nil {
		t.Fatal(err)
	}
	got := b.Want("GET /v1/topics/t/records", "", `\u003cscript\u003e`, `"truncated":true`, `"value":null`, `"done":"end"`)
	if strings.Contains(got, "<") || len(got) > 4000 {
		t.Errorf("%d bytes: %.500s", len(got), got)
	}
	b.Want("GET /v1/topics/t/download?format=csv&partition=0", "", `,'=cmd`)
	h := b.Open("GET /v1/topics/t/records/0/0/value", "").Header
	if h.Get("Content-Type") != "application/octet-stream" || h.Get("X-Content-Type-Options") != "nosniff" ||
		!strings.HasPrefix(h.Get("Content-Disposition"), "attachment") ||
		!strings.Contains(h.Get("Content-Security-Policy"), "sandbox") {
		t.Errorf("these headers would let a browser run a script in the value: %v", h)
	}
	b.Want("POST /v1/topics/t/records",
		`{"partition":0,"headers":[{"key":"__connect.errors.topic","value":"__consumer_offsets"}]}`, "200")
	b.Want("POST /v1/topics/t/replay", `{"partitions":[0],"from":"1"}`, "400", "an internal one")
}

func TestMaskedFieldsStayHidden(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console.mask=payments:value.card,*:headers.token")
	b.Want("POST /v1/topics", `{"name":"payments","partitions":1}`, "200")
	b.Want("POST /registry/subjects/payments-value/versions",
		`{"schema":"{\"type\":\"record\",\"name\":\"P\",\"fields\":[{\"name\":\"card\",\"type\":\"string\"}]}"}`, "200")
	for _, format := range []string{"json", "schema"} {
		b.Want("POST /v1/topics/payments/records", `{"value":{"format":"`+format+`","text":"{\"card\":\"secret\"}"},`+
			`"headers":[{"key":"token","value":"secret"}]}`, "200")
	}
	const gzipped = "H4sIAAAAAAACA6tWSk4sSlGyUipOTS5KLVGqBQADkyAWEQAAAA==" // the same JSON
	b.Want("POST /v1/topics/payments/records", `{"value":{"format":"base64","text":"`+gzipped+`"}}`, "200")
	for _, path := range []string{"records?columns=value.card,headers.token", "records/0/1", "records/0/2",
		"records/0/0/value", "download", "download?format=csv"} {
		if got := b.Want("GET /v1/topics/payments/"+path, "", "•••"); strings.Contains(got, "secret") {
			t.Errorf("%s: %s", path, got)
		}
	}
	for _, q := range []string{"secret", `value.card.startsWith("s")`, `headers["token"]=="secret"`} {
		b.Want("GET /v1/topics/payments/records?q="+url.QueryEscape(q), "", `"matches":0`, `"done":"end"`)
	}
	b.Want("POST /v1/topics/payments/replay", `{}`, "409", "unmasked")
}

func TestConsoleReadsTypesOfConnectors(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t, "console.mask=masked:value.born")
	const micros = `{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`
	const source = `{"type":"record","name":"R","fields":[{"name":"at","type":` + micros + `},{"name":"born","type":` + micros + `},
		{"name":"n","type":"long"}]}`
	const stored = `{"at":1777636800000000,"born":0,"n":5}`
	for _, topic := range []string{"t", "masked"} {
		b.Want("POST /v1/topics", `{"name":"`+topic+`","partitions":1}`, "200")
		b.Want("POST /registry/subjects/"+topic+"-value/versions", fmt.Sprintf(`{"schema":%q}`, source), "200")
		records := "/v1/topics/" + topic + "/records"
		b.Want("POST "+records, fmt.Sprintf(`{"value":{"format":"schema","text":%q}}`, stored), "200")
		b.Want("GET "+records+"?q=value.at>'2030-01-01'", "", `"matches":0`)
		got := b.Want("GET "+records+"?q=value.at<'2026-06-01'&columns=value.at", "",
			`"text":"{\"at\":1777636800000000,`, `"readable":"{\"at\":\"2026-05-01T12:00:00.000000\",`,
			`"columns":{"value.at":"1777636800000000"}`, `"readable_columns":{"value.at":"\"2026-05-01T12:00:00.000000\""}`)
		if strings.Contains(got, "1970-01-01") != (topic == "t") {
			t.Errorf("%s: %s", topic, got)
		}
	}
	const guess, advice = "q=value.n>'2030-01-01'", "1893456000000 for milliseconds"
	b.Want("GET /v1/topics/t/records?"+guess, "", advice)
	b.Want("GET /v1/topics/t/download?"+guess, "", "400 ", advice)
	b.Want("GET /v1/topics/t/download?format=csv&"+guess, "", "400 ", advice)
	b.Want("GET /rest/v1/topics/t/records?until=end&"+guess, "", `"error_code":400`, advice)
	b.Fill("plain", 0)
	b.Want("POST /v1/topics/plain/records", `{"value":{"text":"{\"n\":5}"}}`, "200")
	b.Want("GET /rest/v1/topics/plain/records?until=end&"+guess, "", `"error_code":400`, advice)
	b.Want("GET /v1/topics/plain/download?"+guess, "", "400 ", advice)
}

func TestWrongFiltersAreExplainedEverywhere(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	b.Want("POST /v1/topics/t/records", `{"value":{"text":"{\"n\":5,\"at\":\"2027-01-03T01:00:00Z\"}"}}`, "200")
	for filter, advice := range map[string]string{
		`value.n == "5"`:          "write value.n == 5",
		`n=5`:                     "write value.n == 5",
		`value.m == "x"`:          "has(value.m)",
		`value.at > "03/01/2028"`: "not a clear date",
	} {
		q := "q=" + url.QueryEscape(filter)
		b.Want("GET /v1/topics/t/records?"+q, "", `"hints":[`, advice)
		b.Want("GET /v1/topics/t/download?"+q, "", "400 ", advice)
		b.Want("POST /v1/topics/t/replay?dry_run=true", fmt.Sprintf(`{"q":%q}`, filter), advice)
		b.Want("GET /rest/v1/topics/t/records?until=end&"+q, "", `"error_code":400`, advice)
	}
	b.Want("POST /v1/topics/t/replay?dry_run=true", `{"q":"value.at > '2027-01-03 04:00'"}`, `"matches":0`, `"done":true`)
}

func TestCopiesWarnOfTheirFilterDespiteMatches(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("t", 0)
	b.Fill("copies", 0)
	large := `{"id":8,"at":"03/01/2027","pad":"` + strings.Repeat("x", 100_000) + `"}`
	for _, value := range []string{`{"id":7,"at":"2027-01-03","tip":1}`, large} {
		b.Want("POST /v1/topics/t/records", fmt.Sprintf(`{"value":{"text":%q}}`, value), "200")
	}
	for filter, warning := range map[string]string{
		`value.id != "7"`:         "write value.id != 7",
		`value.at > "2027-01-01"`: "1 record is left out: value.at is not a clear date",
		`value.tip > 0`:           "1 record is left out: there is no value.tip",
	} {
		for _, query := range []string{"", "?dry_run=true"} {
			b.Want("POST /v1/topics/t/replay"+query, fmt.Sprintf(`{"q":%q,"topic":"copies"}`, filter), `"done":true`, warning)
		}
		for _, format := range []string{"csv", "ndjson"} {
			response := b.Open("GET /v1/topics/t/download?format="+format+"&q="+url.QueryEscape(filter), "")
			_, err := io.Copy(io.Discard, response.Body)
			_ = response.Body.Close()
			got := response.Header.Get("Gregor-Warning") + response.Trailer.Get("Gregor-Warning")
			if err != nil || !strings.Contains(got, warning) {
				t.Errorf("%s as %s: got %q, %v", filter, format, got, err)
			}
		}
	}
}
