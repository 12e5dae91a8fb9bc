package cli

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/rows"
)

// exportShell returns a shell with a registry and the topic t.
func exportShell(t *testing.T) (*shell, *gregortest.Broker) {
	sh := newShell(t)
	b := sh.start()
	sh.set(command.RegistryVariable, startRegistry(t, b))
	sh.must("", "topic", "create", "t", "-p", "1", "-c", "retention.ms=-1")
	return sh, b
}

// checkParquetColumn compares a column's type and its values that are not null.
func checkParquetColumn(t *testing.T, content, name, want string) {
	t.Helper()
	file, err := rows.OpenFile(strings.NewReader(content), int64(len(content)))
	if err != nil || file.Schema().Index(name) < 0 {
		t.Fatalf("no column %s: %v", name, err)
	}
	column := file.Schema().Columns[file.Schema().Index(name)]
	got := []byte(column.Type.String())
	err = file.Scan(&rows.Schema{Columns: []rows.Column{column}}, func(row rows.Row) error {
		if !row[0].IsNull() {
			got = rows.AppendText(append(got, ' '), column.Type, row[0])
		}
		return nil
	})
	if err != nil || string(got) != want {
		t.Errorf("column %s: got %.200s, %v; want %s", name, got, err, want)
	}
}

func TestExportGivesLateFieldsTheirColumns(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet").stdout, "_offset", "long")
	sh.must("", "produce", "t", `{"price":1}`, "-H", "a=b")
	sh.must(strings.Repeat("{\"other\":true}\n", 20_000), "produce", "t")
	sh.must("", "produce", "t", `{"price":19.99,"id":9007199254740993}`, `{"price":"free"}`, `{broken`)
	file := sh.exits(0, "consume t -e -o parquet --column-types id:long,typo:int", "1 value that did not fit the column price",
		"kept 1 value undecoded", "offset 20003 of t/0", "headers of 1 record", `no record has the field "typo"`).stdout
	checkParquetColumn(t, file, "price", "decimal(38, 18) 1 19.99")
	checkParquetColumn(t, file, "id", "long 9007199254740993")
	checkParquetColumn(t, file, "_rest", `string {"price":"free"}`)
	checkParquetColumn(t, file, "_value", "string {broken")
	checkParquetColumn(t, sh.exits(0, "consume t -n 1 -o parquet --where free").stdout, "price", "string free")
	checkParquetColumn(t, sh.exits(0, "consume -r t -n 1 -o parquet").stdout, "_topic", "string t")
}

func TestExportFindsSchemas(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must(`{"type":"record","name":"R","fields":[{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}}]}`,
		"schema", "register", "t-value", "-", "--type", "avro")
	sh.createIndexed("keyed")
	sh.must("", "produce", "keyed", `k={"at":1}`, "--key-delimiter", "=", "--value-schema", "t-value")
	sh.must("", "produce", "t", `{"schema":{"type":"struct","fields":[{"field":"n","type":"int32"}]},"payload":{"n":7}}`)
	checkParquetColumn(t, sh.exits(0, "consume keyed --key k -o parquet").stdout, "at", "timestamptz 1970-01-01T00:00:00.000001Z")
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet").stdout, "n", "int 7")
}

func TestExportFailsIfNoSchemaIsFound(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must(`{"value_base64":"AAAAAAE="}`, "produce", "t", "--json")
	sh.exits(1, "consume t -e -o parquet -g g", "--schema-context", "--decode base64")
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet -g g --decode base64").stdout, "_value", "binary AAAAAAE=")
}

func TestExportCountsWhatHasNoColumn(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must(`{"type":"object","properties":{"n":{"type":"integer"},"d":{"type":"string","default":"x"}}}`,
		"schema", "register", "t-value", "-", "--type", "json")
	sh.must("", "produce", "t", `{"n":1}`, `{"n":1,"extra":1}`, "--value-schema", "t-value")
	sh.must("", "produce", "t", "trunc{")
	file := sh.exits(0, "consume t -e -o parquet", "1 value of the field extra", "1 value without fields", "offset 2 of t/0").stdout
	checkParquetColumn(t, file, "d", "string x x")
	checkParquetColumn(t, file, "_rest", `string {"extra":1}`)
}

func TestExportToCSVGuardsOnlyText(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must(`{"timestamp":1000,"key":"@k","value":"{\"=h\":-1.50,\"s\":\"=1+1\",\"t\":\"\",\"u\":[\"a\",1]}"}
		{"timestamp":1001,"key":"gone","value":null}`, "produce", "t", "--json")
	const want = `'=h,s,t,u,_kafka_partition,_offset,_timestamp,_key,_rest
-1.5,'=1+1,"","[""a"",1]",0,0,1970-01-01T00:00:01.000000Z,'@k,
,,,,0,1,1970-01-01T00:00:01.001000Z,gone,
`
	if got := sh.exits(0, "consume t -e -o csv", "3 cells", "--no-formula-guard").stdout; got != want {
		t.Error(got)
	}
	if got := sh.must("", "consume", "t", "-e", "-o", "csv", "--no-formula-guard"); got != strings.ReplaceAll(want, "'", "") {
		t.Error(got)
	}
	sh.exits(2, "consume t -o parquet", "needs an end")
	sh.exits(2, "consume t -e -o csv --column-types a:money", `invalid type "money"`)
	sh.exits(2, "consume t -e --column-types a:int", "needs -o parquet")
}

type outputFunc func([]byte) error

func (f outputFunc) Write(p []byte) (int, error) { return len(p), f(p) }

func TestExportToCSVWithoutAnEndKeepsLateFields(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must("", "produce", "t", `{"a":1,"b":"a long text"}`)
	var written []string
	out := outputFunc(func(p []byte) error {
		if written = append(written, string(p)); len(written) > 1 {
			return errors.New("enough")
		}
		sh.run("", "produce", "t", `{"late":2}`)
		return nil
	})
	Main(testConnectors, sh.env, strings.Fields("consume t -o csv -g g"), strings.NewReader(""), out, io.Discard)
	if len(written) != 2 || !strings.HasPrefix(written[0], "a,b,") || !strings.HasSuffix(written[1], `,"{""late"":2}"`+"\n") {
		t.Errorf("%q", written)
	}
	sh.exits(0, "consume t -e -g g", "late")
}

func TestExportCommitsItsGroupAfterTheFooter(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must("", "produce", "t", "a", "b")
	const line = "consume t -e -o parquet -g g"
	full := outputFunc(func([]byte) error { return errors.New("no space left") })
	if status := Main(testConnectors, sh.env, strings.Fields(line), strings.NewReader(""), full, io.Discard); status != 1 {
		t.Errorf("status %d", status)
	}
	checkParquetColumn(t, sh.exits(0, line).stdout, "_offset", "long 0 1")
	checkParquetColumn(t, sh.exits(0, line).stdout, "_offset", "long")
}

// The aborted record's marker is behind the open transaction, so the range ends with an offset that no poll returns.
func TestExportDefaultsToCommittedRecords(t *testing.T) {
	t.Parallel()
	sh, b := exportShell(t)
	sh.must("", "produce", "t", "old", "new")
	sh.must("", "consume", "t", "-n", "1", "-g", "g")
	begin := func(value string) *kgo.Client {
		producer, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.TransactionalID(value), kgo.DefaultProduceTopic("t"),
			kgo.TransactionTimeout(10*time.Minute))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(producer.Close)
		if err := cmp.Or(producer.BeginTransaction(), producer.ProduceSync(t.Context(), kgo.StringRecord(value)).FirstErr()); err != nil {
			t.Fatal(err)
		}
		return producer
	}
	aborted := begin("aborted")
	begin("open")
	if err := aborted.EndTransaction(t.Context(), kgo.TryAbort); err != nil {
		t.Fatal(err)
	}
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet --isolation uncommitted").stdout, "_value", "string old new aborted open")
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet", "open transaction", "offsets 3 to ").stdout, "_value", "string old new")
	checkParquetColumn(t, sh.exits(0, "consume t -e -o parquet -g g").stdout, "_value", "string new")
}

func TestExportFailsIfItsGroupRebalances(t *testing.T) {
	t.Parallel()
	sh, _ := exportShell(t)
	sh.must("", "topic", "create", "two", "-p", "2")
	sh.must(`{"value_base64":"AAAAAAE="}`, "produce", "two", "--json")
	read := make(chan struct{})
	noteRead := sync.OnceFunc(func() { close(read) })
	empty := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		noteRead()
		http.Error(w, `{"error_code":40403,"message":"Schema not found"}`, http.StatusNotFound)
	}))
	defer empty.Close()
	done := make(chan result, 1)
	go func() {
		done <- sh.run("", "consume", "two", "-n", "2", "-g", "g", "-o", "parquet", "--registry", empty.URL)
	}()
	<-read
	sh.exits(0, "consume two -n 1 -g g -f offset=%o", "offset=0")
	if r := <-done; r.status != 1 || r.stdout != "" || !strings.Contains(r.stderr, "has rebalanced") {
		t.Errorf("%+v", r)
	}
}
