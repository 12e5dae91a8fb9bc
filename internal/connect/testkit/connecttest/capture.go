package connecttest

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// Capture runs a change data capture source without a worker.
type Capture struct {
	Source   connect.Source
	Position map[string]any // the last one that the source has returned, with those of its private partitions
	JSON     string         // all keys, values, headers and errors so far, with their schemas

	// Mismatches has what the source has reported. ExpectMismatch removes from it.
	Mismatches chan host.Mismatch
	// Warnings has the source's warnings, without repeats. ExpectWarning removes from it.
	Warnings chan string

	t       testing.TB
	ctx     context.Context
	pending []connect.SourceRecord
}

// StartCapture starts a source at a position, which can be nil. The source is closed when the test ends.
func StartCapture(t testing.TB, plugin *connect.Plugin, options connect.Config, position map[string]any) (*Capture, error) {
	config := connect.Config{}
	for _, option := range plugin.Options {
		config[option.Name] = option.Default
	}
	maps.Copy(config, options)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	mismatches := make(chan host.Mismatch, 1000)
	warnings, warned := make(chan string, 1000), sync.Map{}
	warn := func(text string) {
		if _, isRepeat := warned.LoadOrStore(text, true); !isRepeat {
			warnings <- text
		}
	}
	ctx = host.With(ctx, host.Host{OnMismatch: func(m host.Mismatch) { mismatches <- m }, OnWarning: warn})
	source, err := plugin.Source(ctx, config, func(source map[string]any) map[string]any {
		if field := privateField(source); field != "" {
			private, _ := position[field].(map[string]any)
			return private
		}
		return position
	})
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = source.Close() })
	return &Capture{Source: source, Position: position, Mismatches: mismatches, Warnings: warnings, t: t, ctx: ctx}, nil
}

// privatePartition begins the fields of Capture.Position that have the position of a private partition.
const privatePartition = "partition "

// privateField returns the field of Capture.Position for a source partition, or "" if that is not private.
func privateField(source map[string]any) string {
	for name := range source {
		if strings.HasPrefix(name, host.PrivateField) {
			return fmt.Sprint(privatePartition, source)
		}
	}
	return ""
}

func (c *Capture) store(r connect.SourceRecord) {
	position := map[string]any{}
	maps.Copy(position, c.Position)
	if field := privateField(r.Source); field != "" {
		position[field] = r.Position
	} else {
		maps.DeleteFunc(position, func(name string, _ any) bool { return !strings.HasPrefix(name, privatePartition) })
		maps.Copy(position, r.Position)
	}
	c.Position = position
}

// ExpectMismatch polls until the source has reported the next mismatches. One looks like "public.t: reason", followed by
// " (rebuild)" if that is set. In want, "…" matches any text.
func (c *Capture) ExpectMismatch(want ...string) {
	c.t.Helper()
	for _, pattern := range want {
		for len(c.Mismatches) == 0 {
			if err := c.Poll(); err != nil {
				c.t.Fatalf("got the error %v, want the mismatch %s", err, pattern)
			}
		}
		m := <-c.Mismatches
		got := m.Table + ": " + m.Reason
		if m.Rebuild {
			got += " (rebuild)"
		}
		if !matches(got, pattern) {
			c.t.Fatalf("\n got the mismatch %s\nwant %s", got, pattern)
		}
	}
}

// ExpectWarning polls until the source has given the next warnings. In want, "…" matches any text.
func (c *Capture) ExpectWarning(want ...string) {
	c.t.Helper()
	for _, pattern := range want {
		for len(c.Warnings) == 0 {
			if err := c.Poll(); err != nil {
				c.t.Fatalf("got the error %v, want the warning %s", err, pattern)
			}
		}
		if got := <-c.Warnings; !matches(got, pattern) {
			c.t.Fatalf("\n got the warning %s\nwant %s", got, pattern)
		}
	}
}

// Poll polls the source once, and keeps the records for Expect.
func (c *Capture) Poll() error {
	records, err := c.Source.Poll(c.ctx)
	for _, r := range records {
		if r.Position != nil {
			c.store(r)
		}
		if r.Topic != "" {
			c.pending = append(c.pending, r)
		}
	}
	if err == nil {
		err = c.ctx.Err()
	}
	return err
}

// Next polls until there are records that Expect has not read, and takes them all.
func (c *Capture) Next() (records []connect.SourceRecord) {
	c.t.Helper()
	for len(c.pending) == 0 {
		if err := c.Poll(); err != nil {
			c.t.Fatal(err)
		}
	}
	records, c.pending = c.pending, nil
	for _, r := range records {
		c.describe(r) // checks that it fits its schema
	}
	return records
}

// Expect reads the next records. A change looks like "orders u {id=1} {id=1 price=2.50}": the last part of its topic,
// the operation, the key, and the new row. A tombstone has the operation "-". A record with an error looks like
// "error: text". In want, "…" matches any text.
func (c *Capture) Expect(want ...string) {
	c.t.Helper()
	for _, pattern := range want {
		for len(c.pending) == 0 {
			if err := c.Poll(); err != nil {
				c.t.Fatalf("got the error %v, want %s", err, pattern)
			}
		}
		got := c.describe(c.pending[0])
		c.pending = c.pending[1:]
		if !matches(got, pattern) {
			c.t.Fatalf("\n got %.2000s\nwant %.2000s", got, pattern)
		}
	}
}

func matches(text, pattern string) bool {
	first, rest, more := strings.Cut(pattern, "…")
	text, ok := strings.CutPrefix(text, first)
	for i := 0; ok && more && i <= len(text); i++ {
		if matches(text[i:], rest) {
			return true
		}
	}
	return ok && !more && text == ""
}

func (c *Capture) describe(r connect.SourceRecord) string {
	if r.Err != nil {
		c.JSON += r.Err.Error()
		return "error: " + r.Err.Error()
	}
	converter, err := convert.New("org.apache.kafka.connect.json.JsonConverter", nil, convert.Options{})
	if err != nil {
		c.t.Fatal(err)
	}
	for _, part := range append([]connect.Header{{Schema: r.KeySchema, Value: r.Key}, {Schema: r.ValueSchema, Value: r.Value}}, r.Headers...) {
		data, err := converter.Encode(part.Schema, part.Value)
		if err != nil {
			c.t.Fatalf("%s: %v", r.Topic, err)
		}
		c.JSON += string(data)
	}
	table := r.Topic[strings.LastIndexByte(r.Topic, '.')+1:]
	value, ok := r.Value.(*connect.Struct)
	if !ok {
		return fmt.Sprint(table, " - ", show(nil, r.Key))
	}
	return fmt.Sprint(table, " ", show(nil, value.Get("op")), " ", show(nil, r.Key), " ", show(nil, value.Get("after")))
}

func show(schema *connect.Schema, value any) string {
	if debezium.Unavailable(value) {
		return "unavailable"
	}
	if text, ok := debezium.Text(schema, value); ok {
		return text
	}
	var parts []string
	switch v := value.(type) {
	case nil:
		return "null"
	case []byte:
		return fmt.Sprintf("0x%x", v)
	case []any:
		for _, item := range v {
			parts = append(parts, show(schema.Items, item))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case *connect.Struct:
		for i, f := range v.Schema.Fields {
			parts = append(parts, f.Name+"="+show(f.Schema, v.Values[i]))
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(value)
}
