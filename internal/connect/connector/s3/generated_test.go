//go:build integration

package s3_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/s3"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
)

var (
	seeds     = flag.Uint64("seeds", 12, "the number of schemas that TestOtherProgramsReadGeneratedFiles generates")
	firstSeed = flag.Uint64("seed", 1, "the seed of the first schema")
)

// TestOtherProgramsReadGeneratedFiles sends random rows through the sink. testdata/judge.py reads the Parquet files with
// pyarrow and DuckDB, with and without filters, and compares them with the rows.
func TestOtherProgramsReadGeneratedFiles(t *testing.T) {
	t.Parallel()
	store, dir, plugin := startStore(t), t.TempDir(), s3.Plugins("1", memory.NewPool(1<<30))[0]
	write := func(name string, content []byte) {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		g, topic, partition := recorded.NewGenerator(seed), fmt.Sprint("seed", seed), int32(0)
		schema := g.Row(10)
		var records []*connect.Record
		var rows []any
		for offset := range []int64{3, 100, 20}[seed%3] {
			value := g.Value(schema)
			records = append(records, &connect.Record{Topic: topic, Partition: &partition, Offset: &offset, ValueSchema: schema, Value: value})
			rows = append(rows, expected(schema, value))
		}
		config := connect.Config(store.config(map[string]string{
			"flush.size": strconv.Itoa(len(records)), "parquet.codec": []string{"snappy", "gzip", "zstd", "none"}[seed%4], "s3.part.retries": "10",
		}))
		for _, o := range plugin.Options {
			if config[o.Name] == "" {
				config[o.Name] = o.Default
			}
		}
		sink, err := plugin.Sink(t.Context(), config)
		if err == nil {
			err = sink.Put(t.Context(), records)
		}
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		sink.Close()
		text, err := json.Marshal(rows)
		if err != nil {
			t.Fatal(err)
		}
		write(topic+".json", text)
	}
	for name, content := range store.files() {
		write(strings.Split(name, "/")[1]+".parquet", content)
	}
	out, err := exec.Command(os.Getenv("GREGOR_PYTHON"), "testdata/judge.py", dir).CombinedOutput()
	if err != nil || !strings.HasPrefix(string(out), fmt.Sprint(*seeds, " files are equal")) {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Logf("%s", out)
}

// expected returns what a value stands for, in the notation of testdata/judge.py.
func expected(s *connect.Schema, value any) any {
	if value == nil {
		return nil
	}
	if text := expectedLogical(s.Name, value); text != "" {
		return text
	}
	list, object := []any{}, map[string]any{}
	switch v := value.(type) {
	case float32:
		return expected(s, float64(v))
	case float64:
		if math.IsNaN(v) {
			return "float nan"
		}
		return fmt.Sprintf("float %016x", math.Float64bits(v))
	case string:
		return "string " + v
	case []byte:
		return fmt.Sprintf("bytes %x", v)
	case []any:
		for _, item := range v {
			list = append(list, expected(s.Items, item))
		}
		return list
	case map[string]any:
		for key, item := range v {
			object[key] = expected(s.Items, item)
		}
	case map[any]any:
		for key, item := range v {
			object[fmt.Sprint(key)] = expected(s.Items, item)
		}
	case *connect.Struct:
		for i, f := range s.Fields {
			object[f.Name] = expected(f.Schema, v.Values[i])
		}
	default:
		return value
	}
	return object
}

// expectedLogical is like expected for logical types, and returns "" for other types. Times are in microseconds.
func expectedLogical(name string, value any) string {
	switch strings.TrimPrefix(name, "io.debezium.") {
	case connect.DecimalName:
		return fmt.Sprintf("decimal %se-%d", value.(connect.Decimal).Unscaled, value.(connect.Decimal).Scale)
	case "data.VariableScaleDecimal":
		fields := value.(*connect.Struct).Values
		return "string " + convert.DecimalOf(fields[1].([]byte), int(fields[0].(int32))).String()
	case connect.DateName:
		return fmt.Sprint("date ", value.(time.Time).Unix()/86400)
	case "time.Date":
		return fmt.Sprint("date ", value)
	case connect.TimeName:
		return fmt.Sprint("time ", value.(time.Time).UnixMicro())
	case "time.Time":
		return fmt.Sprint("time ", int64(value.(int32))*1000)
	case "time.MicroTime":
		return fmt.Sprint("time ", value)
	case connect.TimestampName:
		return fmt.Sprint("instant ", value.(time.Time).UnixMicro())
	case "time.ZonedTimestamp":
		at, _ := time.Parse(time.RFC3339Nano, value.(string))
		return fmt.Sprint("instant ", at.UnixMicro())
	case "time.Timestamp":
		return fmt.Sprint("local ", value.(int64)*1000)
	case "time.MicroTimestamp":
		return fmt.Sprint("local ", value)
	}
	return ""
}
