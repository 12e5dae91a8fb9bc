package main

import (
	"fmt"
	"slices"
	"strings"
)

// forPage stands for pageWorkloads in a list of workloads.
const forPage = "page"

// pageWorkload says how docs/performance.md shows a workload.
type pageWorkload struct {
	name    string
	title   string   // "" for the workload's own
	figures []string // each gets a row
	systems []string // besides Gregor and Kafka with their defaults; earlierGregor takes part only with FROM
	apart   bool     // forPage does not select it, because it needs its own SCALE
}

// pageWorkloads are in the order of the page.
var pageWorkloads = []pageWorkload{
	{name: "small-records", figures: []string{"records_per_s"}, systems: []string{kafkaSynced}},
	{name: "java-produce-1024-json", title: "Java producer, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced, gregorMemory}},
	{name: "librdkafka-produce-1024-json", title: "librdkafka producer, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},
	{name: "java-consume-1024", title: "Java consumer, 1 KiB", figures: []string{"mb_per_s"}},
	{name: "end-to-end-5k", title: "Producer to consumer at 5,000 records/s",
		figures: []string{"p50_ms", "p99_ms"}, systems: []string{kafkaSynced, earlierGregor}},
	{name: "tls-librdkafka-produce-1024-json", title: "librdkafka producer with TLS, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},
	{name: "tls-java-produce-1024-json", title: "Java producer with TLS, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},
	{name: "java-transactions", title: "Java producer, 100 bytes, a transaction every 100 ms",
		figures: []string{"records_per_s"}, systems: []string{kafkaSynced}},
	{name: "idle", figures: []string{"start_s", "idle_mb"}},

	{name: "cluster-volume-1x6-json", title: "Java producer, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},
	{name: "cluster-tls-volume-1x6-json", title: "Java producer with TLS, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},

	{name: "volume-1x6-json", title: "Java producer, 1 KiB of JSON",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced, earlierGregor}},
	{name: "volume-1x6", title: "Java producer, 1 KiB of random bytes",
		figures: []string{"mb_per_s"}, systems: []string{kafkaSynced}},
	{name: "busy-4000", figures: []string{"p50_ms", "p99_ms"}, apart: true},
}

// findOnPage returns a workload's entry and its position. Other workloads have an empty entry, and come last.
func findOnPage(name string) (entry pageWorkload, position int) {
	for i, p := range pageWorkloads {
		if p.name == name {
			return p, i
		}
	}
	return pageWorkload{}, len(pageWorkloads)
}

// headline stands for the main workloads.
const headline = "headline"

// writePath stands for the headline workloads that show most of how a node uses the local disk.
const writePath = "write-path"

// busy stands for all workloads whose names begin with it.
const busy = "busy"

var writePathWorkloads = []string{"raw-produce-16k-16-partitions", "java-produce-1024", "java-produce-100", "backlog"}

// headlineWorkload is a member of the headline selection.
type headlineWorkload struct {
	variants []string // the systems to measure besides Gregor and Kafka with their defaults
	check    bool     // include it in the check of the warm-up
}

var headlineWorkloads = map[string]headlineWorkload{
	"raw-produce-1k-16-partitions":  {check: true, variants: []string{kafkaSynced}},
	"raw-produce-16k-16-partitions": {check: true, variants: []string{kafkaSynced}},
	"raw-produce-64k-2-partitions":  {check: true},
	"raw-produce-1k-one-at-a-time":  {check: true, variants: []string{kafkaSynced, gregorMemory}},
	"raw-produce-gzip":              {check: true},
	"java-produce-1024":             {check: true, variants: []string{kafkaSynced, gregorMemory}},
	"java-produce-100":              {check: true},
	"java-consume-1024":             {check: true},
	"librdkafka-produce-1024":       {check: true},
	"librdkafka-produce-100":        {check: true},
	"librdkafka-consume-1024":       {check: true},
	"end-to-end-5k":                 {},
	"fleet-chatty":                  {},
	"fleet-heavy":                   {},
	"fleet-limit":                   {},
	"small-records":                 {check: true},
	"backlog":                       {},
	"retention":                     {},
	"idle":                          {},

	"volume-1x6":           {check: true, variants: []string{kafkaSynced, gregorMemory}},
	"volume-1x1":           {},
	"volume-1x6-retention": {},
	"volume-sustained":     {},
	"volume-8x48":          {variants: []string{kafkaSynced}},
	"volume-8x480":         {},
	"cluster-volume-1x6":   {check: true, variants: []string{kafkaSynced}},
	"cluster-volume-8x48":  {},

	"cluster-java-produce-1024":       {check: true},
	"cluster-java-consume-1024":       {},
	"cluster-librdkafka-produce-1024": {},
	"cluster-librdkafka-consume-1024": {},
	"cluster-end-to-end-5k":           {},
}

// selectWorkloads returns the workloads that the options select, with their systems.
func selectWorkloads(c config) (selected []workload) {
	for _, w := range workloads(c) {
		h, listed := headlineWorkloads[w.name]
		named := len(c.workloads) == 0 || slices.Contains(c.workloads, w.name)
		inHeadline := listed && slices.Contains(c.workloads, headline)
		inWritePath := slices.Contains(writePathWorkloads, w.name) && slices.Contains(c.workloads, writePath)
		inBusy := strings.HasPrefix(w.name, busy) && slices.Contains(c.workloads, busy)
		inTuning := strings.HasPrefix(w.name, tuning) && slices.Contains(c.workloads, tuning)
		entry, _ := findOnPage(w.name)
		inPage := entry.name != "" && !entry.apart && slices.Contains(c.workloads, forPage)
		var variants []string
		if inPage {
			variants = entry.systems
		}
		if inHeadline || inWritePath {
			variants = slices.Concat(variants, h.variants)
		}
		if !named && !inPage && !inHeadline && !inWritePath && !inBusy && !inTuning {
			continue
		}
		w.check = c.checkWarmUp && !w.fresh && (named || h.check)
		for _, s := range systems(c) {
			wanted := slices.Contains(c.systems, s.name)
			if len(c.systems) == 0 {
				isMain := s.name == "gregor" || s.name == c.base()
				wanted = named || isMain || slices.Contains(variants, s.name)
			}
			if wanted && (w.skip == nil || !w.skip(s.name)) {
				w.systems = append(w.systems, s)
			}
		}
		selected = append(selected, w)
	}
	return selected
}

// checkOptions returns an error if a selected workload or system does not exist, or if a number is out of range.
func checkOptions(c config) error {
	switch {
	case c.rounds < 1:
		return fmt.Errorf("invalid ROUNDS %d: use 1 or more", c.rounds)
	case !(c.scale > 0 && c.scale <= 1000):
		return fmt.Errorf("invalid SCALE %g: use a factor above 0, up to 1000", c.scale)
	case !(c.warmUp > 0 && c.warmUp <= 1000):
		return fmt.Errorf("invalid WARMUP %g: use a factor above 0, up to 1000", c.warmUp)
	case c.disk != localDisk && c.disk != volumeDisk:
		return fmt.Errorf("invalid DISK %q: use %s or %s", c.disk, localDisk, volumeDisk)
	case c.cluster < 0 || c.cluster == 1 || c.cluster > 9:
		return fmt.Errorf("invalid CLUSTER %d: use 2 to 9 nodes, or omit it to compare single nodes", c.cluster)
	}
	known, knownSystems := []string{headline}, []string(nil)
	if c.nodes() == 1 || c.onVolumes() {
		known = append(known, forPage)
	}
	if c.nodes() == 1 && !c.onVolumes() {
		known = append(known, writePath)
	}
	if c.nodes() == 1 && c.onVolumes() {
		known = append(known, busy, tuning)
	}
	for _, w := range workloads(c) {
		known = append(known, w.name)
	}
	for _, s := range systems(c) {
		knownSystems = append(knownSystems, s.name)
	}
	for _, name := range c.workloads {
		if !slices.Contains(known, name) {
			return fmt.Errorf("unknown workload %q: use one of %s", name, strings.Join(known, ", "))
		}
	}
	for _, name := range c.systems {
		if !slices.Contains(knownSystems, name) {
			return fmt.Errorf("unknown system %q: use one of %s", name, strings.Join(knownSystems, "; "))
		}
	}
	return nil
}
