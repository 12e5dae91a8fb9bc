package streamsprom_test

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamsprom"
)

type fixed streams.Metrics

func (m fixed) Metrics() streams.Metrics { return streams.Metrics(m) }

// gather returns each metric under its name and each of its label values.
func gather(t *testing.T, metrics fixed) map[string]float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(streamsprom.NewCollector(metrics))
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			for _, l := range m.GetLabel() {
				got[f.GetName()+" "+l.GetValue()] = m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
	}
	return got
}

func TestCollectorExportsSilentLosses(t *testing.T) {
	got := gather(t, fixed{MisplacedInputs: []string{"customers"}, Tasks: []streams.TaskMetrics{{Late: 2, JoinMisses: 3}}})
	if got["kafka_streams_input_misplaced_keys customers"] != 1 || got["kafka_streams_task_late_records_total 0_0"] != 2 ||
		got["kafka_streams_task_join_misses_total 0_0"] != 3 {
		t.Errorf("got metrics %v", got)
	}
}

func TestCollectorExportsWaits(t *testing.T) {
	got := gather(t, fixed{ApplicationID: "app", BufferBytes: 1, BufferMaxBytes: 2, BufferWaits: 3,
		Tasks: []streams.TaskMetrics{{TableWait: 4 * time.Second}}})
	for i, name := range []string{"buffer_size_bytes", "buffer_max_bytes", "buffer_waits_total", "task_table_wait_seconds"} {
		if value := got["kafka_streams_"+name+" app"]; value != float64(i+1) {
			t.Errorf("%s is %v", name, value)
		}
	}
}

func TestCollectorExportsStandbys(t *testing.T) {
	got := gather(t, fixed{Standbys: []streams.StandbyMetrics{{ID: streams.TaskID{Partition: 3}, Restored: 7}}})
	if got["kafka_streams_tasks standby"] != 1 || got["kafka_streams_task_update_total 0_3"] != 7 {
		t.Errorf("got metrics %v", got)
	}
}
