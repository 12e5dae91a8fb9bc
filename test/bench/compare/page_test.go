package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func reportOf(workload string, nodes int, rates map[string]float64) *report {
	line := row{Workload: workload, Main: []string{"mb_per_s"}}
	for system, rate := range rates {
		line.Results = append(line.Results, &result{System: system, Turns: turnsOf("mb_per_s", rate)})
	}
	return &report{Nodes: nodes, Volumes: "volumes", VolumeFS: "xfs", Rows: []row{line}}
}

func TestPageGetsTheLatestRowsWithTheirMarksAndKeepsItsText(t *testing.T) {
	replicated := reportOf("cluster-volume-1x6-json", 3, map[string]float64{"gregor": 30, "kafka": 20, kafkaSynced: 2})
	replicated.Rows[0].Columns = []string{"cpu_s_per_gb"}
	for _, r := range replicated.Rows[0].Results {
		f := r.Turns[0]
		f["cpu_s_per_gb"], f["peak_mb"] = 60/f["mb_per_s"], 6000/f["mb_per_s"]
	}
	var notes strings.Builder
	defaults, same := pageLines([]*report{
		reportOf("load", 1, map[string]float64{"gregor": 50, "kafka": 70, kafkaSynced: 2.5, gregorMemory: 140}),
		replicated,
		reportOf("load", 1, map[string]float64{"gregor": 61.24, "kafka": 1234, earlierGregor: 7}),
		reportOf("load", 1, map[string]float64{"gregor": 9, earlierGregor: 7}),
		reportOf("other", 1, map[string]float64{"gregor": 1, "kafka": 1}),
		sampleReport(),
	}, &notes)
	for _, want := range []string{"lost: kafka was not steady", "disk full", "does not compare", "mixes commit"} {
		if !strings.Contains(notes.String(), want) {
			t.Errorf("the notes lack %q:\n%s", want, &notes)
		}
	}
	page := filepath.Join(t.TempDir(), "page.md")
	text := "first\n" + defaultsMark + "stale\n" + endMark + "second\n" + costMark + endMark + withoutFsyncMark + endMark
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, defaults, same); err != nil {
		t.Fatal(err)
	}
	want := "first\n" + defaultsMark + `
| workload | Gregor | Kafka | Kafka with fsync | ratio | ratio with fsync | CPU | disk with fsync |
|--|--|--|--|--|--|--|--|
| **3 replicas in 3 zones, on cloud volumes with XFS** |  |  |  |  |  |  |  |
| Java producer, 1 KiB of JSON: MB/s | 30.0 | 20.0 | 2.00 | 1.50 | 15 | 0.67 |  |
| **One node on a cloud volume with XFS** |  |  |  |  |  |  |  |
| load: MB/s | 61.2 | 1,230 |  | 0.05 |  |  |  |
| other: MB/s | 1.00 | 1.00 |  | 1.00 |  |  |  |
| **One node on the local disk** |  |  |  |  |  |  |  |
| won <&>: MB/s | 200 (10%) | 100 (10%) |  | 2.00 |  |  |  |
| lost: p50 in ms, less is better | 4.00 (75%) \* | 2.00 (0%) † |  | 2.00 |  |  |  |
| broken: MB/s | 5.00 | failed |  |  |  |  |  |

` + endMark + "second\n" + costMark + `
| workload | CPU s per GB: Gregor | Kafka | Kafka with fsync | peak memory in MB: Gregor | Kafka |
|--|--|--|--|--|--|
| **3 replicas in 3 zones, on cloud volumes with XFS** |  |  |  |  |  |
| Java producer, 1 KiB of JSON | 2.00 | 3.00 | 30.0 | 200 | 300 |

` + endMark + withoutFsyncMark + `
| workload | Gregor without fsync | Kafka | ratio | CPU |
|--|--|--|--|--|
| **One node on a cloud volume with XFS** |  |  |  |  |
| load: MB/s | 140 | 70.0 | 2.00 |  |

` + endMark
	if got, _ := os.ReadFile(page); string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if err := os.WriteFile(page, []byte(withoutFsyncMark+endMark), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, defaults, same); err == nil {
		t.Error("wrote a page that has no place for the defaults")
	}
}

func TestEachWorkloadOfThePageExists(t *testing.T) {
	found := 0
	for _, on := range []config{{disk: localDisk}, {disk: volumeDisk}, {disk: volumeDisk, cluster: 3}} {
		c := options(func(c *config) {
			c.workloads, c.cluster, c.disk, c.earlier = []string{forPage, "busy-4000"}, on.cluster, on.disk, "old"
		})
		for _, w := range selectWorkloads(c) {
			entry, _ := findOnPage(w.name)
			if !entry.apart && len(w.systems) != 2+len(entry.systems) {
				t.Errorf("%s has the systems %v", w.name, w.systems)
			}
			if w.output.partitions > 0 && !slices.Contains(entry.systems, kafkaSynced) {
				t.Errorf("%s writes, but lacks Kafka with fsync", w.name)
			}
			for _, s := range w.systems {
				if host, _ := s.placeFor(w); isVariant(host.name) {
					t.Errorf("%s starts nodes for %s", w.name, s.name)
				}
			}
			for _, figure := range entry.figures {
				if !slices.Contains(w.columns, figure) {
					t.Errorf("%s does not measure %s", w.name, figure)
				}
			}
			found++
		}
	}
	if found != len(pageWorkloads) {
		t.Errorf("%d of the %d workloads exist", found, len(pageWorkloads))
	}
}
