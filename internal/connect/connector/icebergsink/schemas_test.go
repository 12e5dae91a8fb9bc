//go:build integration

package icebergsink_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/base/memory"
	"github.com/gregorhq/gregor/internal/connect/connector/icebergsink"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/icebergtest"
	"github.com/gregorhq/gregor/internal/connect/testkit/rowtest"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/registry"
)

const generatedSchemas, sparkSchemas = 200, 24

// generatedLake sends generated topics through a registry, the converters and the sink.
type generatedLake struct {
	warehouse, registry string
	config              connect.Config
	sink                host.TableSink
}

func startGeneratedLake(t *testing.T) *generatedLake {
	g := registry.New(registry.Options{Client: kit.Clients(gregortest.Start(t).Addr(), nil), Logger: slog.New(slog.DiscardHandler)})
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { g.Serve(w, r, r.URL.EscapedPath(), nil) }))
	t.Cleanup(func() {
		web.Close()
		g.Close()
	})
	l := &generatedLake{warehouse: t.TempDir(), registry: web.URL, config: connect.Config{"name": "lake"}}
	plugin := icebergsink.Plugin("1", memory.NewPool(64<<20))
	for _, o := range plugin.Options {
		l.config[o.Name] = o.Default
	}
	l.config["iceberg.catalog.warehouse"] = l.warehouse
	l.config["iceberg.tables.misfit-policy"] = "rest"
	h := host.Host{Files: kit.Files{Users: "connectors", Dir: l.warehouse}, Logger: slog.New(slog.DiscardHandler)}
	sink, err := plugin.Sink(host.With(t.Context(), h), l.config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sink.Close() })
	l.sink = sink.(host.TableSink)
	return l
}

// decode returns the records of a version as the worker would.
func (l *generatedLake) decode(ctx context.Context, name string, f rowtest.Format, v rowtest.Version) ([]*connect.Record, error) {
	class := map[rowtest.Format]string{
		rowtest.Avro: "Avro", rowtest.Protobuf: "Protobuf", rowtest.JSONSchema: "JsonSchema", rowtest.PlainJSON: "Json",
	}[f]
	config := map[string]string{"schemas.enable": "false", convert.ExactOption: l.config["value.converter."+convert.ExactOption]}
	converter, err := convert.New(class, config, convert.Options{Registry: convert.Registry{URL: l.registry}})
	if err != nil {
		return nil, err
	}
	header, err := rowtest.Register(ctx, l.registry, f, v)
	if err != nil {
		return nil, err
	}
	var records []*connect.Record
	for _, r := range v.Records {
		record := &connect.Record{Topic: name, Partition: new(int32), Offset: &r.Offset, Timestamp: r.Time(), Key: r.Key()}
		if record.ValueSchema, record.Value, err = convert.ForTopic(converter, name).Decode(slices.Concat(header, r.Value)); err != nil {
			return nil, err
		}
		records = append(records, record)
	}
	return records, nil
}

// write commits either each version with a fresh task's state, or all at once.
func (l *generatedLake) write(ctx context.Context, name string, topic rowtest.Topic, atOnce bool) error {
	defer l.sink.Drop(name)
	for i, v := range topic.Versions {
		records, err := l.decode(ctx, name, topic.Format, v)
		if err == nil && (i == 0 || !atOnce) {
			_, err = l.sink.Open(ctx, name)
		}
		if err == nil {
			err = l.sink.Put(ctx, records)
		}
		if err == nil && (i == len(topic.Versions)-1 || !atOnce) {
			next := v.Records[len(v.Records)-1].Offset + 1
			_, err = l.sink.Commit(ctx, name, host.TablePosition{Topic: name, Partitions: []host.PartitionMark{{Next: next}}})
		}
		if err != nil {
			return fmt.Errorf("version %d: %w", i, err)
		}
	}
	return nil
}

type tableScanner func(testing.TB, icebergtest.Table, icebergtest.Scan) []icebergtest.Row

func judgeGeneratedSchemas(t *testing.T, count uint64, scan tableScanner, blurs bool) {
	l := startGeneratedLake(t)
	for seed := range count {
		name := fmt.Sprint("seed", seed)
		t.Run(name, func(t *testing.T) {
			topic := rowtest.Generate(seed)
			if err := l.write(t.Context(), name, topic, seed%3 == 0); err != nil {
				t.Fatal(err)
			}
			table := icebergtest.InDirectory(l.warehouse, "default."+name)
			for _, filter := range append([]rowtest.Filter{{Rows: topic.Rows()}}, topic.Filters...) {
				got, want := scan(t, table, icebergtest.Scan{Filter: filter.Text}), filter.Rows
				if blurs {
					got, want = topic.Blur(got), topic.Blur(want)
				}
				if difference := rowtest.Difference(got, want); difference != "" {
					t.Fatalf("filter %.100q: %s", filter.Text, difference)
				}
			}
		})
	}
}

func TestPyIcebergFindsTheRowsOfGeneratedSchemas(t *testing.T) {
	t.Parallel()
	judgeGeneratedSchemas(t, generatedSchemas, icebergtest.StartPyIceberg(t).Scan, true)
}

func TestSparkFindsTheRowsOfGeneratedSchemas(t *testing.T) {
	t.Parallel()
	judgeGeneratedSchemas(t, sparkSchemas, icebergtest.StartSpark(t, nil).Scan, false)
}
