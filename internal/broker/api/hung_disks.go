package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A node that has withdrawn because its disk hangs may be unable to apply the metadata, so its coordinators would go on as
// if they still led. It therefore closes the connection of a client that asks them for anything, as a node that is down
// would. It goes on answering the requests with which clients find other nodes, and those that "gregor status" sends.

// servedWhileWithdrawn lists those requests, apart from the active controller's. The ones that name partitions get an error
// for each.
var servedWhileWithdrawn = []kmsg.Key{
	kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.Metadata, kmsg.FindCoordinator,
	kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.AlterReplicaLogDirs,
	kmsg.DescribeCluster, kmsg.DescribeTopicPartitions, kmsg.DescribeLogDirs, kmsg.DescribeConfigs, kmsg.ListConfigResources,
	kmsg.DescribeACLs, kmsg.DescribeClientQuotas, kmsg.DescribeUserSCRAMCredentials, kmsg.DescribeDelegationToken,
}

// turnsAway reports whether the node cannot serve an API because its disk hangs.
func (a *API) turnsAway(row *row) bool {
	return a.Replicas.Hang().Withdrawn && row.callers == clients && !row.controller && !slices.Contains(servedWhileWithdrawn, row.key)
}

// hungDisks returns this node's hung disks, and those that its controller knows on other nodes.
func (a *API) hungDisks() []wire.HungDisk {
	all := slices.Clone(a.Replicas.Hang().Disks)
	for _, d := range a.Controller.HungDisks() {
		if d.Node != int32(a.Node) {
			all = append(all, d)
		}
	}
	return all
}
