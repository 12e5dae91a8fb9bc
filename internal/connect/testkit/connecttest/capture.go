package connecttest

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// Capture runs a change data capture source without a worker.
type Capture struct {
	Source   connect.Source
	Position map[string]any // the last one that the source has returned
	JSON     string         // all keys, values, headers and errors so far, with their schemas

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
	source, err := plugin.Source(ctx, config, func(map[string]any) map[string]any { return position })
	if err != nil {
		return nil, err
	}
	t.Cleanup(func() { _ = source.Close() })
	return &Capture{Source: source, Position: position, t: t, ctx: ctx}, nil
}

// Poll polls the source once, and keeps the records for Expect.
func (c *Capture) Poll() error {
	records, err := c.Source.Poll(c.ctx)
	for _, r := range records {
		if r.Position != nil {
			c.Position = r.Position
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
