package main

import (
	"fmt"
	"slices"
	"strings"
)

// forPage stands for pageWorkloads in a list of workloads.
const forPage = "page"

// pageWorkloads are the rows of docs/performance.md, each with the systems for its table of the same guarantee. The page also has
// busy-4000, which takes as long as several of these and has a run of its own.
var pageWorkloads = map[string][]string{
	"java-produce-1024-json":       {kafkaSynced, gregorMemory},
	"librdkafka-produce-1024-json": nil,
	"java-consume-1024":            nil,
	"end-to-end-5k":                nil,
	"idle":                         nil,
	"volume-1x6":                   nil,
	"volume-1x6-json":              {kafkaSynced},
	"cluster-volume-1x6-json":      nil,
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
		variants, onPage := pageWorkloads[w.name]
		inPage := onPage && slices.Contains(c.workloads, forPage)
		if inHeadline || inWritePath {
			variants = slices.Concat(variants, h.variants)
		}
		if !named && !inPage && !inHeadline && !inWritePath && !inBusy {
			continue
		}
		w.check = c.checkWarmUp && !w.fresh && (named || h.check)
		for _, s := range systems(c) {
			wanted := slices.Contains(c.systems, s.name)
			if len(c.systems) == 0 {
				wanted = named || !isVariant(s.name) || slices.Contains(variants, s.name)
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
		known = append(known, busy)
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
