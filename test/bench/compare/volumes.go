package main

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/test/harness/volume"
)

// The kinds of disk.
const localDisk, volumeDisk = "local", "volume"

func (c config) onVolumes() bool { return c.disk == volumeDisk }

// findVolumes returns the directory of each node's volume. test/harness/volume/mount serves them, and has started this command.
func findVolumes(nodes int) (dirs []string, err error) {
	for id := range nodes {
		dir := os.Getenv(volume.Variable(id))
		if dir == "" {
			return nil, fmt.Errorf("%s is not set: start the benchmark with make bench DISK=volume", volume.Variable(id))
		}
		dirs = append(dirs, dir)
	}
	return dirs, nil
}

// largeVolume has room for minutes of load. As on a machine with some memory, the kernel can gather each file's small writes.
var largeVolume = volume.Shape{Bytes: 100 << 30, DirtyBytes: 2e9}

func (c config) replaceVolumes(shape volume.Shape) error {
	for _, dir := range c.volumes {
		if err := volume.Replace(dir, shape); err != nil {
			return err
		}
	}
	return nil
}

func describeVolumes(c config) string {
	text := fmt.Sprintf("an emulated cloud volume for each node (%s, %v a request, %d MB/s, %d requests/s)",
		c.volumeFS, volume.Latency, volume.BytesPerSecond/1_000_000, volume.RequestsPerSecond)
	if c.inRacks() {
		text += fmt.Sprintf(", and a round trip of %v between nodes", betweenRacks)
	}
	return text
}

// The columns that tell what limits a load. Both cover the load without the drain.
const (
	volumePercent = "volume_percent" // how much of its fuller budget the busiest volume used
	idlePercent   = "idle_percent"   // the share of all cores' time in which they had no work
)

// limitOf says what kept a system from doing more on a volume. It returns "" for turns on a local disk.
func limitOf(turns []figures) string {
	const spent = 85 // percent; a load that uses this much of a resource waits for it much of the time
	used, idle := summarize(turns, volumePercent), summarize(turns, idlePercent)
	volumeIsSpent, coresAreSpent := used.Median >= spent, 100-idle.Median >= spent
	switch {
	case used.Rounds == 0:
		return ""
	case volumeIsSpent && coresAreSpent:
		return "volume and cores"
	case volumeIsSpent:
		return "volume"
	case coresAreSpent:
		return "cores"
	}
	return "latency"
}

// sample is the state of the counters at one moment.
type sample struct {
	at      time.Time
	volumes []volume.Usage
	busy    float64 // seconds, of all cores
	cpu     float64 // seconds, of the nodes
}

func (c *cluster) sample() (sample, error) {
	s := sample{at: time.Now(), busy: busySeconds(), cpu: c.cpu()}
	for _, dir := range c.volumes {
		usage, err := volume.ReadUsage(dir)
		if err != nil {
			return s, err
		}
		s.volumes = append(s.volumes, usage)
	}
	return s, nil
}

// drain writes all that the page cache holds back from the volumes.
func (c *cluster) drain() error {
	var syncs errgroup.Group
	for _, dir := range c.volumes {
		syncs.Go(func() error {
			_, err := c.processes.output("sync", "--file-system", dir)
			return err
		})
	}
	return syncs.Wait()
}

// withDrain makes a load last until its records are on the volumes, and adds what it cost.
func withDrain(run load) load {
	return func(c *cluster, d time.Duration) (figures, error) {
		before, err := c.sample()
		if err != nil {
			return nil, err
		}
		f, err := run(c, d)
		if err != nil {
			return nil, err
		}
		acknowledged, err := c.sample()
		if err := errors.Join(err, c.drain()); err != nil {
			return nil, err
		}
		drained, err := c.sample()
		if err != nil {
			return nil, err
		}
		f.addDrain(before, acknowledged, drained)
		return f, nil
	}
}

// addDrain completes the figures of a load from the samples before it, after it, and after the drain. Bytes and requests
// are those of one replica.
func (f figures) addDrain(before, acknowledged, drained sample) {
	mb := f["mb_per_s"] * f["seconds"]
	f["drain_s"] = drained.at.Sub(acknowledged.at).Seconds()
	f["acked_mb_per_s"] = f["mb_per_s"]
	f["mb_per_s"] = mb / (f["seconds"] + f["drain_s"])
	f["cpu_s_per_gb"] = (drained.cpu - before.cpu) / (mb / 1000)

	loaded := acknowledged.at.Sub(before.at).Seconds()
	f[idlePercent] = max(0, 100-100*(acknowledged.busy-before.busy)/loaded/float64(runtime.NumCPU()))
	stored := mb * float64(len(before.volumes))
	for i, first := range before.volumes {
		written := drained.volumes[i].Written
		f["bytes_per_byte"] += float64(written.Bytes-first.Written.Bytes) / 1e6 / stored
		f["requests_per_mb"] += float64(written.Requests-first.Written.Requests) / stored
		f[volumePercent] = max(f[volumePercent], 100*acknowledged.volumes[i].BudgetSince(first).Seconds()/loaded)
	}
}
