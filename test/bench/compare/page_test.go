package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func reportOf(workload string, nodes int, rates map[string]float64) *report {
	line := row{Workload: workload, Main: []string{"mb_per_s"}}
	for system, rate := range rates {
		line.Results = append(line.Results, &result{System: system, Turns: turnsOf("mb_per_s", rate)})
	}
	return &report{Nodes: nodes, Volumes: "volumes", Rows: []row{line}}
}

func TestPageGetsTheLatestSteadyRowsAndKeepsItsText(t *testing.T) {
	var notes strings.Builder
	defaults, same := pageLines([]*report{
		reportOf("load", 1, map[string]float64{"gregor": 50, "kafka": 70, kafkaSynced: 2.5}),
		reportOf("load", 3, map[string]float64{"gregor": 30, "kafka": 20}),
		reportOf("load", 1, map[string]float64{"gregor": 61.24, "kafka": 1234, earlierGregor: 7}),
		reportOf("load", 1, map[string]float64{"gregor": 9, earlierGregor: 7}),
		reportOf("other", 1, map[string]float64{"gregor": 1, "kafka": 1}),
		sampleReport(),
	}, &notes)
	for _, want := range []string{"lost (defaults): Kafka was not steady", "disk full", "does not compare", "mixes commit"} {
		if !strings.Contains(notes.String(), want) {
			t.Errorf("the notes lack %q:\n%s", want, &notes)
		}
	}
	page := filepath.Join(t.TempDir(), "page.md")
	text := "first\n" + defaultsMark + "stale\n" + endMark + "second\n" + sameGuaranteeMark + endMark
	if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, defaults, same); err != nil {
		t.Fatal(err)
	}
	want := "first\n" + defaultsMark + `
| workload | Gregor | Kafka | ratio | CPU |
|--|--|--|--|--|
| **One node on a cloud volume** |  |  |  |  |
| load: MB/s | 61.2 | 1,230 | 0.05 |  |
| other: MB/s | 1.00 | 1.00 | 1.00 |  |
| **3 nodes in 3 zones, on cloud volumes** |  |  |  |  |
| load: MB/s | 30.0 | 20.0 | 1.50 |  |
| **One node on the local disk** |  |  |  |  |
| won <&>: MB/s | 200 (10%) | 100 (10%) | 2.00 |  |

` + endMark + "second\n" + sameGuaranteeMark + `
| workload | Gregor | Kafka | ratio | CPU |
|--|--|--|--|--|
| **One node on a cloud volume** |  |  |  |  |
| load; both sync: MB/s | 50.0 | 2.50 | 20 |  |

` + endMark
	if got, _ := os.ReadFile(page); string(got) != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if err := os.WriteFile(page, []byte(sameGuaranteeMark+endMark), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writePage(page, defaults, same); err == nil {
		t.Error("wrote a page that has no place for the defaults")
	}
}

func TestEachWorkloadOfThePageExists(t *testing.T) {
	found := 0
	for _, on := range []config{{disk: localDisk}, {disk: volumeDisk}, {disk: volumeDisk, cluster: 3}} {
		for _, w := range selectWorkloads(options(func(c *config) { c.workloads, c.cluster, c.disk = []string{forPage}, on.cluster, on.disk })) {
			if len(w.systems) != 2+len(pageWorkloads[w.name]) {
				t.Errorf("%s has the systems %v", w.name, w.systems)
			}
			found++
		}
	}
	if found != len(pageWorkloads) {
		t.Errorf("%d of the %d workloads exist", found, len(pageWorkloads))
	}
}
