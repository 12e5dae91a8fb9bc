// Command goplugin is a source plugin that counts upward. Build it as gregor-connector-counter; see docs/use/connectors/plugins.md.
package main

import (
	"context"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/connect/plugin"
)

func main() { plugin.Main(counterSource) }

var counterSource = &connect.Plugin{Class: "CounterSource", Version: "1.0", Source: start, Options: []connect.Option{
	{Name: "topic", Required: true, Doc: "The topic to write the numbers to."},
	{Name: "interval.ms", Type: connect.IntOption, Default: "500", Doc: "How long to wait between numbers."},
}}

// source identifies what the connector reads. The worker stores one position for it.
var source = map[string]any{"name": "counter"}

type counter struct {
	config connect.Config
	last   int64
}

// start resumes after the last number written to Kafka.
func start(_ context.Context, config connect.Config, positions func(map[string]any) map[string]any) (connect.Source, error) {
	last, _ := positions(source)["last"].(int64)
	return &counter{config, last}, nil
}

func (c *counter) Poll(ctx context.Context) ([]connect.SourceRecord, error) {
	select {
	case <-ctx.Done():
		return nil, nil
	case <-time.After(c.config.Milliseconds("interval.ms")):
	}
	c.last++
	record := connect.Record{Topic: c.config["topic"], ValueSchema: &connect.Schema{Type: connect.TypeInt64}, Value: c.last}
	return []connect.SourceRecord{{Record: record, Source: source, Position: map[string]any{"last": c.last}}}, nil
}

func (c *counter) Close() error { return nil }
