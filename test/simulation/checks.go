package simulation

import (
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// finalChecks kills all nodes or cuts their power. Once they have restarted, it compares all of their data with the
// model.
func (s *simulation) finalChecks() {
	powerCut := s.rand.IntN(2) == 0
	for _, h := range s.hosts {
		h.checkSnapshot("before the last crash")
		if powerCut {
			h.powerCut("at the end")
		} else {
			h.kill("at the end")
		}
	}
	auditor := newAuditor(s)
	auditor.start()
	s.waitUntil(auditor.idle, "the last crash", auditor.String)
	s.count("partitions audited", len(s.model.partitions))
	if s.events != nil {
		s.events.finish()
	}
	if s.bin != nil {
		s.bin.finish()
	}
	if s.archivist != nil {
		s.archivist.finish()
	}
	s.ended = true
	for _, h := range s.hosts {
		h.checkSnapshot("after the last crash")
		if h.process != nil {
			h.process.Kill()
		}
	}
}

// compareReplicas checks that all replicas of a partition hold the same batches below the lowest high watermark. It
// skips topics with retention or compaction, because each replica deletes records on its own schedule.
func (s *simulation) compareReplicas() {
	for _, name := range sortedKeys(s.model.topics) {
		if permanentTopics[name].policy != keepAll {
			continue
		}
		for _, tp := range partitionsOf(name, int(s.model.topics[name].partitions)) {
			s.comparePartition(tp)
		}
	}
}

func (s *simulation) comparePartition(tp kafka.TopicPartition) {
	type replica struct {
		host          *host
		checksums     map[int64]uint32 // by the base offset of each batch
		logStart      int64
		highWatermark int64
	}
	var first *replica
	for _, h := range s.hosts {
		p := h.process.node.Replicas.TopicNamed(tp.Topic).Partition(tp.Partition)
		if p == nil || p.Log() == nil || p.Log().Offline() {
			continue
		}
		r := &replica{host: h, checksums: map[int64]uint32{}, logStart: p.Log().LogStart(), highWatermark: p.HighWatermark()}
		for from := r.logStart; from < r.highWatermark; {
			read, err := p.Log().Read(from, 1<<20, r.highWatermark, true)
			s.expect(err == nil && read.Size > 0, "read %s on host %d at offset %d: %v", tp, h.number, from, err)
			data := make([]byte, read.Size)
			_, err = read.ReadAt(data, 0)
			s.expect(err == nil, "read %s on host %d at offset %d: %v", tp, h.number, from, err)
			_ = record.Split(data, func(b record.Batch) error {
				s.expect(b.ComputeCRC() == b.CRC(),
					"%s on host %d: corrupt batch at offset %d", tp, h.number, b.BaseOffset())
				r.checksums[b.BaseOffset()] = b.CRC()
				return nil
			})
			from = read.NextOffset
			read.Release()
		}
		if first == nil {
			first = r
			continue
		}
		for _, both := range [][2]*replica{{first, r}, {r, first}} {
			one, other := both[0], both[1]
			for offset, checksum := range one.checksums { // any order
				s.expect(offset < other.logStart || offset >= other.highWatermark || other.checksums[offset] == checksum,
					"%s: hosts %d and %d have different batches at offset %d", tp, first.host.number, h.number, offset)
			}
		}
		s.count("replicas compared", 1)
	}
}

// checkSnapshot checks that the node's metadata survives a round trip through a snapshot.
func (h *host) checkSnapshot(when string) {
	if h.process == nil || h.process.node == nil {
		return
	}
	before, after, err := reload(h.process.node.Image())
	h.sim.expect(err == nil, "load the metadata snapshot %s: %v", when, err)
	h.sim.expect(before == after, "the metadata snapshot %s loads as %q instead of %q", when, after, before)
}

// reload writes a snapshot of an image, loads it, and writes a snapshot of the result. It returns both snapshots.
func reload(image *metadata.Image) (before, after string, err error) {
	snapshot := func(i *metadata.Image, visit func([]byte) error) error {
		return i.Snapshot(time.Unix(0, 0).UnixMilli(), visit)
	}
	f := metadata.NewFollower()
	f.Reset()
	err = snapshot(image, func(batch []byte) error {
		before += string(batch)
		return f.Apply(image.Offset(), slices.Clone(batch))
	})
	if err != nil {
		return "", "", err
	}
	f.Publish()
	err = snapshot(f.Image(), func(batch []byte) error {
		after += string(batch)
		return nil
	})
	return before, after, err
}
