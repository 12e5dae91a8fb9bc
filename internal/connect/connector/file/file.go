// Package file implements connectors that read lines from a file, and write lines to a file.
package file

import (
	"bytes"
	"context"
	"os"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
)

// Plugins returns the connectors. The version argument is the Kafka Connect version.
func Plugins(version string) []*connect.Plugin {
	return []*connect.Plugin{
		{
			Class: "org.apache.kafka.connect.file.FileStreamSourceConnector", Version: version, Source: newSource, Probe: probe,
			Options: []connect.Option{
				{Name: "file", Required: true, Importance: "HIGH", File: connect.FileName, Doc: "The file to read. If it does not exist, the connector waits for it."},
				{Name: "topic", Required: true, Importance: "HIGH", Doc: "The topic for the lines."},
				{Name: "batch.size", Type: connect.IntOption, Default: "2000", Importance: "LOW", Doc: "The maximum number of lines that the connector writes at a time."},
			},
		},
		{
			Class: "org.apache.kafka.connect.file.FileStreamSinkConnector", Version: version, Sink: newSink, Probe: probe,
			Options: []connect.Option{
				{Name: "file", Required: true, Importance: "HIGH", File: connect.FileName, Doc: "The file to which the connector appends record values, one per line."},
			},
		},
	}
}

func probe(_ context.Context, config connect.Config) (string, error) {
	return host.ProbeFile(config["file"])
}

// sink appends record values to a file.
type sink struct{ file *os.File }

func newSink(_ context.Context, config connect.Config) (connect.Sink, error) {
	file, err := os.OpenFile(config["file"], os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	return &sink{file}, err
}

func (s *sink) Put(_ context.Context, records []*connect.Record) error {
	var b bytes.Buffer
	for _, r := range records {
		if r.Value == nil {
			b.WriteString("null\n")
		} else {
			b.WriteString(convert.FormatText(r.ValueSchema, r.Value) + "\n")
		}
	}
	_, err := s.file.Write(b.Bytes())
	return err
}

func (s *sink) Flush(context.Context) error { return s.file.Sync() }

func (s *sink) Close() error { return s.file.Close() }
