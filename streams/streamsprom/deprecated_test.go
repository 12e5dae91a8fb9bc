//lint:file-ignore SA1019 this file tests the deprecated names

package streamsprom_test

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/streamsprom"
)

func TestCollectorReadsDeprecatedFields(t *testing.T) {
	gather := func(source streamsprom.Source) string {
		registry := prometheus.NewRegistry()
		registry.MustRegister(streamsprom.NewCollector(source))
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(families)
	}
	one, two := streams.TaskID{Partition: 1}, streams.TaskID{Partition: 2}
	got := gather(fixed{Application: "a", Polled: 1, Busy: 2, Committing: 3, CacheMax: 4, Restoring: []streams.RestoreMetrics{{Task: two}},
		Tasks: []streams.TaskMetrics{{Task: one, Punctuated: 5, Logged: 6, RestoreFor: 7, Nodes: []streams.NodeMetrics{{Node: "n"}}}}})
	want := gather(fixed{ApplicationID: "a", PolledRecords: 1, ProcessTime: 2, CommitTime: 3, CacheMaxBytes: 4, Restoring: []streams.RestoreMetrics{{ID: two}},
		Tasks: []streams.TaskMetrics{{ID: one, Punctuations: 5, ChangelogRecords: 6, RestoreTime: 7, Nodes: []streams.NodeMetrics{{Name: "n"}}}}})
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
