package balance

import (
	"cmp"
	"maps"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// reportLifetime is how long the last report of a running node stands in for a newer one.
const reportLifetime = time.Minute

// Report is a node's answer to wire.ReportLoad. Load is valid only if Err is nil.
type Report struct {
	Node kafka.NodeID
	Load wire.LoadReport
	Err  error
}

// loads is what the nodes have reported.
type loads struct {
	nodes map[int32]*nodeLoad
	// traffic is kept by partition, so that it survives a change of the leader.
	traffic map[metadata.PartitionID]average
}

func newLoads() loads {
	return loads{nodes: map[int32]*nodeLoad{}, traffic: map[metadata.PartitionID]average{}}
}

type nodeLoad struct {
	at       time.Time
	disks    []placement.Disk
	replicas map[metadata.PartitionID]wire.ReplicaLoad
	bytes    int64
	traffic  average
	// interval is the time since the report before, or 0 if there was none.
	interval time.Duration
}

// average is a rate in which old samples fade.
type average struct {
	rate float64
	span time.Duration // that the samples cover, up to the window
}

func (a *average) add(rate float64, interval, window time.Duration) {
	a.span = max(min(a.span+interval, window), interval)
	a.rate += (rate - a.rate) * float64(interval) / float64(a.span)
}

// trafficWindow is the time over which a partition's traffic is averaged.
func (s Settings) trafficWindow() time.Duration {
	return max(cmp.Or(s.TrafficPeriod/5, time.Minute), 5*Tick)
}

// Record takes in the answers to one question for the nodes' load.
func (b *Balancer) Record(v View, reports []Report) {
	l := &b.loads
	rates := map[metadata.PartitionID]float64{}
	for _, r := range reports {
		if r.Err == nil {
			l.nodes[int32(r.Node)] = newNodeLoad(v.Now, r.Load, l.nodes[int32(r.Node)], rates)
		}
	}
	maps.DeleteFunc(l.nodes, func(id int32, n *nodeLoad) bool {
		return !v.Image.Broker(kafka.NodeID(id)).Active() || v.Now.Sub(n.at) > reportLifetime
	})
	traffic := make(map[metadata.PartitionID]average, len(l.traffic))
	for t := range v.Image.Topics {
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
			a := l.traffic[id]
			if leader := l.nodes[int32(p.Leader)]; leader != nil && leader.at.Equal(v.Now) && leader.interval > 0 {
				a.add(rates[id], leader.interval, v.trafficWindow())
			}
			if !b.isSettled(v) {
				a.span = 0 // clients pause and catch up around a restart, so the next sample replaces this rate
			}
			traffic[id] = a
		}
	}
	l.traffic = traffic
}

// newNodeLoad reads a report. It adds each replica's traffic since the previous one, which may be nil, to rates.
func newNodeLoad(now time.Time, report wire.LoadReport, previous *nodeLoad, rates map[metadata.PartitionID]float64) *nodeLoad {
	n := &nodeLoad{at: now, replicas: map[metadata.PartitionID]wire.ReplicaLoad{}}
	if previous != nil {
		n.interval, n.traffic = now.Sub(previous.at), previous.traffic
	}
	for _, d := range report.Disks {
		n.disks = append(n.disks, placement.Disk{Free: d.Free, Deleting: d.Deleting, Cordoned: d.Cordoned})
	}
	total := 0.0
	for _, t := range report.Topics {
		topic, _ := kafka.ParseTopicID(t.ID) // an invalid id matches no topic, and its replicas still take space
		for _, r := range t.Replicas {
			id := metadata.PartitionID{Topic: topic, Partition: r.Partition}
			n.replicas[id] = r
			n.bytes += r.Size
			if r.Disk >= 0 && r.Disk < len(n.disks) {
				n.disks[r.Disk].Used += r.Size
			}
			if n.interval > 0 && r.Traffic > previous.replicas[id].Traffic {
				rate := float64(r.Traffic-previous.replicas[id].Traffic) / n.interval.Seconds()
				rates[id] += rate
				total += rate
			}
		}
	}
	if n.interval > 0 {
		n.traffic.add(total, n.interval, 5*Tick)
	}
	return n
}

func (l *loads) replica(node int32, id metadata.PartitionID) (r wire.ReplicaLoad) {
	if n := l.nodes[node]; n != nil {
		r = n.replicas[id]
	}
	return r
}

// describe adds the measurements to a partition.
func (l *loads) describe(to *placement.Partition, t *metadata.Topic, p *metadata.Partition) {
	id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
	to.Traffic = int64(l.traffic[id].rate)
	for _, node := range p.Replicas {
		r := l.replica(int32(node), id)
		to.Size = max(to.Size, r.Size)
		if r.Disk == 0 {
			continue
		}
		if to.Disks == nil {
			to.Disks = map[int32]int{}
		}
		to.Disks[int32(node)] = r.Disk
	}
}
