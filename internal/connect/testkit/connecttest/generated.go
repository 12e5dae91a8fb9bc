package connecttest

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"math/big"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/recorded"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// Record returns a record in partition 0, as a sink receives it.
func Record(topic string, offset int, key, value any) *connect.Record {
	at := int64(offset)
	r := &connect.Record{Topic: topic, Origin: topic, Partition: new(int32), Offset: &at, Key: key, Value: value, Timestamp: time.UnixMilli(1_700_000_000_000)}
	if s, ok := value.(*connect.Struct); ok {
		r.ValueSchema = s.Schema
	}
	return r
}

// Row returns a struct. The arguments are the name, the schema and the value of each field.
func Row(fields ...any) *connect.Struct {
	s := &connect.Struct{Schema: &connect.Schema{Type: connect.TypeStruct}}
	for i := 0; i < len(fields); i += 3 {
		s.Schema.Fields = append(s.Schema.Fields, connect.Field{Name: fields[i].(string), Schema: fields[i+1].(*connect.Schema)})
		s.Values = append(s.Values, fields[i+2])
	}
	return s
}

// Envelope returns the value of a change record with the given operation and new row.
func Envelope(op string, after *connect.Struct) *connect.Struct {
	s := Row("op", &connect.Schema{Type: connect.TypeString}, op, "after", after.Schema, after)
	s.Schema.Name = "shop.orders.Envelope"
	return s
}

// OpenSink starts a sink until the test ends. Options that are not in config get their default values.
func OpenSink(t testing.TB, plugin *connect.Plugin, config connect.Config) connect.Sink {
	t.Helper()
	complete := connect.Config{}
	for _, o := range plugin.Options {
		complete[o.Name] = o.Default
	}
	maps.Copy(complete, config)
	sink, err := plugin.Sink(host.With(t.Context(), host.Host{Files: kit.Files{Dir: os.TempDir()}}), complete)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sink.Close() })
	return sink
}

// Outcome returns what the worker does after Put returns an error: "written", "rejected", "retried" or "failed".
func Outcome(err error) string {
	switch err.(type) {
	case nil:
		return "written"
	case connect.Rejected:
		return "rejected"
	case *connect.RetryError:
		return "retried"
	}
	return "failed"
}

// Log collects the log of a worker.
type Log struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *Log) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

// Has reports whether a line matches a regular expression.
func (l *Log) Has(expression string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return regexp.MustCompile(expression).MatchString(l.text.String())
}

// StartLogged starts a worker, and returns its URL and its log.
func StartLogged(t testing.TB, broker string, plugins ...*connect.Plugin) (string, *Log) {
	t.Helper()
	log := &Log{}
	url, _ := workertest.StartWith(t, broker, func(o *worker.Options) {
		o.Plugins, o.Logger, o.Files = plugins, slog.New(slog.NewTextHandler(log, nil)), os.TempDir()
	})
	return url, log
}

// Generated returns records with one random schema, whose keys are their indexes as strings.
func Generated(topic string, seed, count int) (records []*connect.Record) {
	g := recorded.NewGenerator(uint64(seed))
	schema := g.Row(4)
	for i := range count {
		records = append(records, Record(topic, i, strconv.Itoa(i), g.Value(schema)))
	}
	return records
}

// Judge compares generated records with what a server has stored. It shares no code with the sinks.
type Judge struct {
	// Refusals is a regular expression for the errors that a sink may give.
	Refusals string
	// NumericTimes is true if dates and times keep the numbers that their schemas define.
	NumericTimes   bool
	equal, refused int
}

// Check fails the test unless each record is rejected for a known reason that names a field, or is stored with an equal
// value. err is the result of Put. The function stored returns the result of ParseJSON for a record, or values in the
// same structure, or nil if the server has nothing.
func (j *Judge) Check(t testing.TB, records []*connect.Record, err error, stored func(i int) any) {
	t.Helper()
	rejected, ok := err.(connect.Rejected)
	if err != nil && !ok {
		t.Fatalf("%s: %v", records[0].Topic, err)
	}
	for i, r := range records {
		got, reason := stored(i), rejected[i]
		switch {
		case reason == nil && j.same(r.ValueSchema, r.Value, got):
			j.equal++
		case reason == nil:
			t.Errorf("%s, record %d: %s was stored as %v", r.Topic, i, recorded.Text(r.ValueSchema, r.Value), got)
		case got != nil || j.Refusals == "" || !regexp.MustCompile(j.Refusals).MatchString(reason.Error()) || !regexp.MustCompile(`\bf\d\b`).MatchString(reason.Error()):
			t.Errorf("%s, record %d: stored %v, and rejected with: %v", r.Topic, i, got, reason)
		default:
			j.refused++
		}
	}
}

// Finish fails the test unless most records were stored.
func (j *Judge) Finish(t testing.TB) {
	t.Helper()
	t.Logf("%d records arrived equal, and %d were refused", j.equal, j.refused)
	if j.equal <= j.refused {
		t.Error("too few records arrived")
	}
}

// ParseJSON parses JSON without rounding its numbers. It returns nil for empty text.
func ParseJSON(t testing.TB, text []byte) (value any) {
	t.Helper()
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&value); err != nil && len(text) > 0 {
		t.Fatalf("%s: %v", text, err)
	}
	return value
}

func (j *Judge) same(schema *connect.Schema, value, got any) bool {
	if value == nil || got == nil {
		return value == nil && got == nil
	}
	if at, number, ok := instant(schema, value); ok {
		if j.NumericTimes {
			return fmt.Sprint(got) == number
		}
		return sameInstant(at, got)
	}
	switch v := value.(type) {
	case float32:
		return sameFloat(float64(v), 32, got)
	case float64:
		return sameFloat(v, 64, got)
	case connect.Decimal:
		return sameNumber(v.Unscaled, v.Scale, got)
	case []byte:
		return got == base64.StdEncoding.EncodeToString(v)
	case string, bool:
		return got == value
	case *connect.Struct:
		if strings.HasSuffix(schema.Name, "VariableScaleDecimal") {
			b := v.Values[1].([]byte)
			n := new(big.Int).SetBytes(b)
			if b[0] >= 0x80 {
				n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
			}
			return sameNumber(n, int(v.Values[0].(int32)), got)
		}
		object, ok := got.(map[string]any)
		for i, f := range schema.Fields {
			ok = ok && j.same(f.Schema, v.Values[i], object[f.Name])
		}
		return ok && len(object) == len(v.Values)
	case []any:
		list, ok := got.([]any)
		ok = ok && len(list) == len(v)
		for i := range v {
			ok = ok && j.same(schema.Items, v[i], list[i])
		}
		return ok
	case map[string]any:
		object, ok := got.(map[string]any)
		for key, item := range v {
			stored, present := object[key]
			ok = ok && present && j.same(schema.Items, item, stored)
		}
		return ok && len(object) == len(v)
	case map[any]any:
		want, object := map[string]any{}, map[string]any{}
		for key, item := range v {
			want[fmt.Sprint(key)] = item
		}
		if pairs, ok := got.([]any); ok {
			for _, pair := range pairs {
				object[fmt.Sprint(pair.([]any)[0])] = pair.([]any)[1]
			}
			got = object
		}
		return j.same(schema, want, got)
	}
	return fmt.Sprint(value) == fmt.Sprint(got) // an integer
}

// instant returns the point in time that a date or time stands for, and the form that its schema defines.
func instant(schema *connect.Schema, value any) (at time.Time, number string, ok bool) {
	number = fmt.Sprint(value)
	if at, ok = value.(time.Time); ok {
		if schema.Name == connect.DateName {
			return at, fmt.Sprint(at.Unix() / 86400), true
		}
		return at, fmt.Sprint(at.UnixMilli()), true
	}
	n, _ := strconv.ParseInt(number, 10, 64)
	switch strings.TrimPrefix(schema.Name, "io.debezium.time.") {
	case "Date":
		return time.Unix(n*86400, 0), number, true
	case "Time", "Timestamp":
		return time.UnixMilli(n), number, true
	case "MicroTime", "MicroTimestamp":
		return time.UnixMicro(n), number, true
	case "ZonedTimestamp":
		at, err := time.Parse(time.RFC3339Nano, number)
		return at, number, err == nil
	}
	return at, "", false
}

func sameInstant(want time.Time, got any) bool {
	text, ok := got.(string)
	if !ok {
		at, ok := got.(time.Time)
		return ok && at.Equal(want)
	}
	for _, complete := range []string{text, text + "Z", text + "T00:00:00Z", "1970-01-01T" + text + "Z"} {
		if at, err := time.Parse(time.RFC3339Nano, complete); err == nil {
			return at.Equal(want)
		}
	}
	return false
}

func sameFloat(want float64, bits int, got any) bool {
	f, err := strconv.ParseFloat(fmt.Sprint(got), bits)
	return err == nil && (math.Float64bits(f) == math.Float64bits(want) || math.IsNaN(f) && math.IsNaN(want))
}

func sameNumber(unscaled *big.Int, scale int, got any) bool {
	want, _ := new(big.Rat).SetString(fmt.Sprintf("%de%d", unscaled, -scale))
	n, ok := new(big.Rat).SetString(fmt.Sprint(got))
	return ok && n.Cmp(want) == 0
}
