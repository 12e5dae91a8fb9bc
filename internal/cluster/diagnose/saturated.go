package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// saturatedDisk reports a node whose producers wait for a disk that is at its limit. That is only a warning: the cluster
// works, and a bulk load is meant to reach the limit.
func (s *Snapshot) saturatedDisk(n *Node) *Problem {
	if !n.Up() || len(n.Health.Saturated) == 0 {
		return nil
	}
	p := s.nodeProblem("disk_saturated", Warning, n, "has a disk that", "limits its producers", "")
	for _, d := range n.Health.Saturated {
		p.addCause(explainSaturation(d))
	}
	p.remedy(Remedy{Text: "Give the volume more bandwidth and requests per second, stop other programs that use it, " +
		"or add a disk or a node.", Label: "See the nodes", Link: "/nodes"})
	p.remedy(Remedy{Text: "Let the producers compress their batches (compression.type), if they do not yet."})
	if !slices.ContainsFunc(n.Health.Saturated, writesTwice) {
		return p
	}
	p.remedy(Remedy{Text: "Let the producers send larger batches (batch.size and linger.ms). Small appends are written twice."})
	p.remedy(Remedy{Text: "With a thousand busy partitions or more, enlarge a disk that is below 50 GiB. Its journal then saves more fsyncs."})
	p.remedy(Remedy{Text: "If a topic may lose its newest records when all of its replicas lose power, set ack.durability=memory " +
		"on it. Its records are then written once, and producers do not wait for fsyncs."})
	return p
}

// writesTwice reports whether a disk would gain noticeably if its records were written only once.
func writesTwice(d wire.SaturatedDisk) bool { return d.JournaledPercent >= 20 }

func explainSaturation(d wire.SaturatedDisk) string {
	text := fmt.Sprintf("For the last %s, %s has been busy storing %s of records per second, and an fsync has taken %s ms",
		Duration(time.Duration(d.WindowMs)*time.Millisecond), d.Directory, bytesize.Format(d.BytesPerSecond), milliseconds(d.SyncMicros))
	if d.UsualMicros > 0 {
		text += " instead of " + milliseconds(d.UsualMicros) + " ms"
	}
	if d.SavedPercent > 0 {
		text += fmt.Sprintf(". Its journal already compresses its copy of them by %d%%", d.SavedPercent)
	}
	return text + "."
}

func milliseconds(micros int64) string { return Rate(max(float64(micros)/1000, 0.1)) }
