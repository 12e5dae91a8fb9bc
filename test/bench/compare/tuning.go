package main

import "strings"

// tuning stands for all workloads whose names begin with it. They measure the settings of docs/operate/tuning.md.
const tuning = "tuning"

// tuningWorkloads returns a load for throughput and one for latency, each with one client setting changed at a time.
func (b builder) tuningWorkloads() []workload {
	json := b.withJSON()
	all := []workload{
		tuned("throughput", json.onVolume(1, suitePartitions)),
		tuned("throughput-1-partition", json.onVolume(1, 1)),
	}
	for _, setting := range []string{largeBatches, "linger.ms=50", "compression.type=lz4", "acks=1"} {
		all = append(all, tuned("throughput-"+setting, json.onVolume(1, suitePartitions, setting)))
	}
	all = append(all, tuned("latency", b.pacedLatency(5000)))
	for _, setting := range []string{"linger.ms=0", "linger.ms=5", "linger.ms=50", "acks=1"} {
		all = append(all, tuned("latency-"+setting, b.pacedLatency(5000, "p:"+setting)))
	}
	return all
}

func tuned(change string, w workload) workload {
	w.what = "Like " + w.name + ", for " + change + "."
	w.name, w.title = tuning+"-"+strings.ReplaceAll(change, "=", "-"), change
	return w
}
