package main

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func options(change func(*config)) config {
	c := config{gregor: "gregor", rounds: 3, scale: 1, warmUp: 1, disk: localDisk}
	change(&c)
	return c
}

func TestInvalidOptionsAreRejected(t *testing.T) {
	for i, c := range []struct {
		change func(*config)
		want   string
	}{
		{func(c *config) { c.systems = []string{"gregor", "kafka, flush.messages=1"} }, ""},
		{func(c *config) { c.systems = []string{"gregor", "kafak"} }, `unknown system "kafak"`},
		{func(c *config) { c.systems = []string{"earlier gregor"} }, "unknown system"},
		{func(c *config) { c.systems, c.earlier, c.cluster = []string{"earlier gregor"}, "old", 3 }, ""},
		{func(c *config) { c.systems, c.cluster = []string{"kafka, flush.messages=1"}, 3 }, "unknown system"},
		{func(c *config) { c.workloads = []string{"headline", "cleaner"} }, ""},
		{func(c *config) { c.workloads, c.cluster = []string{"cleaner"}, 3 }, `unknown workload "cleaner"`},
		{func(c *config) { c.systems, c.earlier = []string{"gregor", earlierGregor, "kafka"}, "old" }, ""},
		{func(c *config) { c.rounds = 0 }, "ROUNDS"},
		{func(c *config) { c.scale = math.NaN() }, "SCALE"},
		{func(c *config) { c.warmUp = 0 }, "WARMUP"},
		{func(c *config) { c.cluster = -3 }, "CLUSTER"},
		{func(c *config) { c.disk = "cloud" }, "DISK"},
		{func(c *config) { c.workloads = []string{"volume-1x6"} }, "unknown workload"},
		{func(c *config) { c.systems, c.cluster, c.disk = []string{kafkaSynced}, 3, volumeDisk }, ""},
	} {
		err := checkOptions(options(c.change))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("case %d: got %v, want %q", i, err, c.want)
		}
	}
}

func TestHeadlineComparesEachWorkloadWithKafka(t *testing.T) {
	found := 0
	for _, on := range []config{{disk: localDisk}, {disk: localDisk, cluster: 3}, {disk: volumeDisk}, {disk: volumeDisk, cluster: 3}} {
		for _, w := range selectWorkloads(options(func(c *config) { c.workloads, c.cluster, c.disk = []string{headline}, on.cluster, on.disk })) {
			want := append([]string{"gregor", "kafka"}, headlineWorkloads[w.name].variants...)
			if !slices.EqualFunc(w.systems, want, func(s system, name string) bool { return s.name == name }) || w.title == "" {
				t.Errorf("%s has the title %q and the systems %v", w.name, w.title, w.systems)
			}
			found++
		}
	}
	if found != len(headlineWorkloads) {
		t.Errorf("%d of the %d headline workloads exist", found, len(headlineWorkloads))
	}
}

func TestWritePathIsPartOfTheHeadline(t *testing.T) {
	selected := selectWorkloads(options(func(c *config) { c.workloads = []string{writePath} }))
	for _, w := range selected {
		if h, listed := headlineWorkloads[w.name]; !listed || len(w.systems) != 2+len(h.variants) {
			t.Errorf("%s has the systems %v", w.name, w.systems)
		}
	}
	if len(selected) != len(writePathWorkloads) {
		t.Errorf("%d of the %d workloads exist", len(selected), len(writePathWorkloads))
	}
}

func TestNoWorkloadEndsJVMThatLaterOnesNeed(t *testing.T) {
	for _, nodes := range []int{0, 3} {
		all := workloads(options(func(c *config) { c.cluster = nodes }))
		for i, w := range all[1:] {
			if all[i].fresh && !w.fresh {
				t.Errorf("%s follows %s, which ends the running clusters", w.name, all[i].name)
			}
		}
	}
}
