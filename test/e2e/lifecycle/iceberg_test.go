//go:build integration

package lifecycle

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/iceberg"
	"github.com/gregorhq/gregor/internal/connect/testkit/connecttest"
	"github.com/gregorhq/gregor/internal/connect/testkit/laketest"
)

// sinkToTable is an Iceberg sink whose user accepts each stop, as it is printed.
type sinkToTable struct {
	*connector
	stops []string
}

func icebergSink(c *cell) reader {
	return &sinkToTable{connector: c.connector("IcebergSink", map[string]string{
		"topics": c.topic, "iceberg.tables": "life.t", "iceberg.catalog.warehouse": c.TempDir(), "data.loss.policy": "continue",
		"iceberg.control.commit.interval-ms": "1000", "transforms": "row", "transforms.row.field": "v",
		"transforms.row.type": "org.apache.kafka.connect.transforms.HoistField$Value",
	})}
}

func icebergUpserts(c *cell) reader {
	s := icebergSink(c).(*sinkToTable)
	s.config["iceberg.tables.upsert-mode-enabled"] = "true"
	return s
}

// reportsIn returns what a status says about its tasks, without the field "failure", which repeats the trace in parts.
func (s *sinkToTable) reportsIn(status []byte) string {
	var all struct{ Tasks []map[string]any }
	s.Check(json.Unmarshal(status, &all))
	for _, task := range all.Tasks {
		delete(task, "failure")
	}
	return fmt.Sprint(all.Tasks)
}

func (s *sinkToTable) poll() output {
	_, status := s.send("GET", s.address+"/status", "")
	if option, token := laketest.Remedy(string(status), "iceberg.accept"); token != s.config[option] {
		s.stops, s.config[option] = append(s.stops, s.reportsIn(status)), token
		s.Check(connecttest.Call("PUT", s.address+"/config", s.config))
	}
	values, err := laketest.Column(s.Context(), s.config["iceberg.catalog.warehouse"], "life.t", "v")
	if !errors.Is(err, iceberg.ErrNoTable) {
		s.Check(err)
	}
	if len(slices.Compact(slices.Clone(values))) < len(values) { // unlike other readers, not even after a restore
		s.Fatalf("the table repeats records: %v", values)
	}
	if s.undeleted && s.stops != nil {
		s.Fatalf("a stop although the topic is back from the trash: %s", s.stops)
	}
	got := output{values: values, warnings: s.stops, knowsTopic: true}
	if !s.recreated && !strings.Contains(string(status), "FAILED") {
		got.warnings = append(s.warnings(), s.stops...)
	}
	return got
}
