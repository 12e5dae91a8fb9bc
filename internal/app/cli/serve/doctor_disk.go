package serve

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/service/admin"
)

const (
	// slowFlush is the flush time above which the disk noticeably slows down producers.
	slowFlush = 20 * time.Millisecond
	// javaInFlight is what the Java producer sends to a partition before it waits: five batches of 16 KiB.
	javaInFlight = 5 * 16 << 10
	// requestsPerSync is what a sync of a file that has grown takes: the data, the file system's journal and its commit.
	requestsPerSync = 3
	// A volume with remoteLatency is probably a network's, and has little bandwidth. It needs several milliseconds for
	// largeReadAhead KiB, and the kernel asks for that much of each partition that a consumer reads.
	remoteLatency  = 500 * time.Microsecond
	largeReadAhead = 1024
)

// checkDisk examines the data directory's volume. isNamed says that the user has chosen the directory.
func (d *doctor) checkDisk(ctx context.Context, isNamed bool) {
	if d.dataDir == "" {
		d.dataDir, _ = d.Environment().DefaultDataDir() // after an error, use the current directory
	}
	dir := d.dataDir
	for _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) && dir != filepath.Dir(dir); _, err = os.Stat(dir) {
		dir = filepath.Dir(dir) // a node would create its directory here
	}
	hasRoom := d.checkSpace(dir)
	d.checkFileSystem(dir)
	probe, latency, ok := d.checkLatency(dir)
	if !ok {
		return
	}
	defer probe.close()
	kib, setting := readAhead(dir)
	d.checkReadAhead(latency, kib, setting)
	switch {
	case storage.InUse(filepath.Join(d.dataDir, "logs")):
		d.explainLatency(latency, "To measure the bandwidth too, run this while the node is stopped")
	case d.client != nil && !isNamed: // a node may use another directory of this volume
		d.explainLatency(latency, "To measure the bandwidth too, give the --data-dir of a node that is stopped")
	case !hasRoom:
		d.explainLatency(latency, "Measuring the bandwidth needs more free space")
	default:
		if bandwidth, requests, err := probe.limits(ctx); err != nil {
			d.skip("volume", "the bandwidth of "+dir, err.Error())
		} else {
			d.explainLimits(latency, bandwidth, requests)
		}
	}
}

// checkSpace reports whether the volume is known to have room for a measurement.
func (d *doctor) checkSpace(dir string) (hasRoom bool) {
	total, free, err := vfs.OS(false).Usage(dir)
	if err != nil {
		d.skip("space", "the free space in "+dir, err.Error())
		return false
	}
	disk, text := admin.Disk{Total: total, Free: free}, bytesize.Format(free)+" free in "+dir
	switch {
	case disk.Full():
		d.add("space", "error", "only %s. Free some space or inodes (df -i), or enlarge the disk", text)
	case disk.Low():
		d.add("space", "warning", "only %s. Shorten retention, or enlarge the disk", text)
	default:
		d.add("space", "ok", "%s", text)
	}
	return !disk.Full() && free >= 4*volumeFileSize
}

// checkFileSystem names the file system, and warns of one that may not keep what a flush has written.
func (d *doctor) checkFileSystem(dir string) {
	switch system, err := vfs.TypeOf(dir); {
	case err != nil:
		d.skip("disk", "the file system of "+dir, err.Error())
	case system == "":
		d.skip("disk", "the file system of "+dir, "its type is unknown")
	case system.Risk() != "":
		d.add("disk", "warning", "%s is on %s: %s. Use a persistent disk with ext4, XFS or btrfs", dir, system, system.Risk())
	default:
		d.add("disk", "ok", "%s is on %s", dir, system)
	}
}

// checkLatency times a flush. If it returns true, the caller closes the probe.
func (d *doctor) checkLatency(dir string) (probe *volumeProbe, median time.Duration, ok bool) {
	var worst time.Duration
	probe, err := openVolumeProbe(dir)
	if err == nil {
		if median, worst, err = probe.latency(); err != nil {
			probe.close()
		}
	}
	switch {
	case vfs.IsNoSpace(err):
		d.add("disk", "error", "%v. Free some space, or enlarge the disk", err)
	case err != nil:
		d.add("disk", "error", "%v. Run as the node's user, or choose another directory with --data-dir", err)
	case median > slowFlush:
		d.add("disk", "warning", "a flush takes %v, and each write with acks=all waits for one. Use an SSD", median)
	default:
		d.add("disk", "ok", "a flush takes %v (slowest: %v)", median, worst)
	}
	return probe, median, err == nil
}

// checkReadAhead warns if syncs would queue behind the reads for a consumer of old records.
func (d *doctor) checkReadAhead(latency time.Duration, kib int, setting string) {
	if latency >= remoteLatency && kib >= largeReadAhead {
		d.add("read-ahead", "warning", "the kernel reads %s KiB ahead, so a consumer of old records can delay the producers' fsyncs. "+
			"Write 128 to %s, also after each boot", command.CountText(int64(kib)), setting)
	}
}

const (
	oneProducerText = "one Java producer can write at most %s to a partition, with five batches of 16 KiB in flight. " +
		"A larger batch.size raises that"
	memoryText = "is the better choice for a topic that needs more, and may lose its newest records if all of its replicas lose power"
)

// explainLatency says what the latency alone allows, and how to learn the rest. The volume may be busy, so that is no
// reason to give up durability.
func (d *doctor) explainLatency(latency time.Duration, howToMeasure string) {
	d.add("throughput", "ok", "at this flush time, which includes any wait for other writes, "+oneProducerText+". %s",
		perSecond(javaInFlight/latency.Seconds()), howToMeasure)
}

// explainLimits says what a volume allows. The bandwidth is in bytes per second.
func (d *doctor) explainLimits(latency time.Duration, bandwidth, requests float64) {
	writtenTwice := bandwidth / 2
	oneProducer := min(javaInFlight/latency.Seconds(), writtenTwice)
	d.add("volume", "ok", "it writes %s, or %s small requests a second. A volume with burst credits sustains less",
		perSecond(bandwidth), command.CountText(int64(requests)))
	d.add("throughput", "ok", oneProducerText, perSecond(oneProducer))
	d.add("throughput", "ok", "the node can store at most %s in large batches, and %s in small ones, which it writes twice. "+
		"Replicas count too. It can fsync about %s partitions' files a second",
		perSecond(bandwidth), perSecond(writtenTwice), command.CountText(int64(requests/requestsPerSync)))
	d.add("durability", "ok", "ack.durability=memory allows up to %s with any batches. It %s", perSecond(bandwidth), memoryText)
}

func perSecond(bytes float64) string { return bytesize.Format(int64(bytes)) + "/s" }
