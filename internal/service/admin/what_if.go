package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/placement"
)

// WhatIf returns what happens if some nodes of a layout fail. It asks the other nodes what "gregor status" asks them, because
// a replica that is in sync may still be unable to work. If wholeRacks is set, the lost nodes stand for their racks, to which
// any node without a rack may belong. WhatIf returns an error if it cannot tell.
func (c *PlacementClient) WhatIf(ctx context.Context, l *Layout, lost []int32, wholeRacks bool) (placement.Forecast, error) {
	described, err := c.nodes.brokers(ctx)
	if err != nil {
		return placement.Forecast{}, err
	}
	c.nodes.probe(ctx, described.Brokers)
	if largest := largestMinInSync(described.Brokers, lost); !l.FromController || largest > 0 {
		if err := c.addMinInSync(ctx, l, largest); err != nil {
			return placement.Forecast{}, fmt.Errorf("read min.insync.replicas: %w", err)
		}
	}
	cluster := l.Cluster
	cluster.Brokers = slices.Clone(l.Brokers)
	for _, d := range hungDisks(described.Brokers) {
		cluster.Impaired = append(cluster.Impaired, placement.Impairment{Node: d.Node, Cause: "a hung disk", Voteless: true})
	}
	quorum, err := describeQuorum(ctx, c.nodes.informant(described.Brokers))
	if err != nil && l.FromController {
		return placement.Forecast{}, fmt.Errorf("describe the metadata quorum: %w", err)
	}
	var unchecked []placement.Unchecked
	for i := range cluster.Brokers {
		b := &cluster.Brokers[i]
		if b.Down || slices.Contains(lost, b.ID) {
			continue
		}
		if quorum != nil && slices.Contains(quorum.Lagging, b.ID) {
			cluster.Impaired = append(cluster.Impaired, placement.Impairment{
				Node: b.ID, Cause: "a metadata log that is behind", Partitions: map[placement.Name]bool{}, Voteless: true})
		}
		at := slices.IndexFunc(described.Brokers, func(other Broker) bool { return other.ID == b.ID })
		if at < 0 || !described.Brokers[at].Examined() {
			unchecked = append(unchecked, placement.Unchecked{Node: b.ID, Reason: "has not reported its disks"})
			continue
		}
		cluster.Impaired = append(cluster.Impaired, c.impairments(ctx, l, described.Brokers[at], b.Full)...)
		b.Full = false // it only says that the last write has failed, which may be long ago
		if wholeRacks && b.Rack == "" {
			unchecked = append(unchecked, placement.Unchecked{Node: b.ID, Reason: "has no rack"})
		}
	}
	return cluster.WhatIfUnsure(lost, unchecked), nil
}

// largestMinInSync returns the largest default for min.insync.replicas among the brokers that would be left, because any of
// them may lead. It returns 0 unless the brokers differ in it.
func largestMinInSync(brokers []Broker, lost []int32) (largest int) {
	for _, b := range brokers {
		if b.Examined() && !slices.Contains(lost, b.ID) {
			largest = max(largest, b.Health.Agreement.Numbers("min.insync.replicas")[b.ID])
		}
	}
	return largest
}

// impairments returns what keeps the replicas of a probed broker from working. refused says that its last write has failed
// for lack of space.
func (c *PlacementClient) impairments(ctx context.Context, l *Layout, b Broker, refused bool) (all []placement.Impairment) {
	faulty := map[placement.Name]bool{}
	for _, f := range b.Health.Faults {
		faulty[placement.Name{Topic: f.Topic, Partition: f.Partition}] = true
	}
	if len(faulty) > 0 {
		all = append(all, placement.Impairment{Node: b.ID, Cause: "corrupt or offline replicas", Partitions: faulty})
	}
	hasFailed := func(d Disk) bool { return d.Error != "" }
	isFull := func(d Disk) bool { return d.Full() || refused && d.Low() }
	if slices.ContainsFunc(b.Disks, hasFailed) {
		all = append(all, placement.Impairment{Node: b.ID, Cause: "a failed disk", Partitions: c.replicasOn(ctx, l, b, hasFailed)})
	}
	if slices.ContainsFunc(b.Disks, isFull) {
		all = append(all, placement.Impairment{Node: b.ID, Cause: "a full disk", Partitions: c.replicasOn(ctx, l, b, isFull), Readable: true})
	}
	return all
}

// replicasOn returns a broker's replicas, except those that are known to be on other disks than the bad ones. A failed disk
// does not list its own.
func (c *PlacementClient) replicasOn(ctx context.Context, l *Layout, b Broker, isBad func(Disk) bool) map[placement.Name]bool {
	names := map[placement.Name]bool{}
	for i := range l.Partitions {
		if p := &l.Partitions[i]; p.IsOn(b.ID) {
			names[placement.Name{Topic: p.Topic, Partition: p.Number}] = true
		}
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, probeTimeout))
	defer cancel()
	response, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, c.kafka.Broker(int(b.ID)))
	if err != nil {
		return names
	}
	for _, dir := range response.Dirs {
		if slices.ContainsFunc(b.Disks, func(d Disk) bool { return d.Directory == dir.Dir && isBad(d) }) {
			continue
		}
		for _, t := range dir.Topics {
			for _, log := range t.Partitions {
				if !log.IsFuture {
					delete(names, placement.Name{Topic: t.Topic, Partition: log.Partition})
				}
			}
		}
	}
	return names
}
