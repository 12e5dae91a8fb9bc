package main

import (
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness/volume"
)

func TestFiguresCountTheDrainAndOneReplica(t *testing.T) {
	began := time.Now()
	at := func(seconds, mb, requests int64) sample {
		usage := volume.Usage{Written: volume.Traffic{Bytes: mb * 1e6, Requests: requests}}
		return sample{at: began.Add(time.Duration(seconds) * time.Second), volumes: []volume.Usage{usage, usage, usage},
			busy: 0.75 * float64(seconds) * float64(runtime.NumCPU()), cpu: float64(seconds)}
	}
	f := figures{"mb_per_s": 100, "seconds": 4}
	f.addDrain(at(10, 1000, 1000), at(14, 1250, 10_000), at(15, 1800, 11_000))
	for column, want := range (figures{"mb_per_s": 80, "acked_mb_per_s": 100, "drain_s": 1, "bytes_per_byte": 2, "requests_per_mb": 25,
		"cpu_s_per_gb": 12.5, idlePercent: 25, volumePercent: 75}) {
		if !(math.Abs(f[column]-want) < 0.001) {
			t.Errorf("%s is %g, want %g", column, f[column], want)
		}
	}
	if got := limitOf([]figures{f}); got != "latency" {
		t.Errorf("the limit is %q", got)
	}
}

func TestVariantSharesNodesOnlyIfItsTopicGivesTheGuarantee(t *testing.T) {
	c := options(func(*config) {})
	synced, b := systems(c)[2], builder{config: c}
	if host, output := synced.placeFor(b.volumeSustained()); host.name != "kafka" || output.configs["flush.messages"] != "1" || output.configs["segment.bytes"] == "" {
		t.Errorf("a producer runs on %s with %v", host.name, output)
	}
	if host, _ := synced.placeFor(b.smallTransactions()); host.name != kafkaSynced {
		t.Errorf("transactions run on %s, which does not sync their state", host.name)
	}
}
