package node

import (
	"cmp"
	"math"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (n *Node) newArchive() *archive.Service {
	cluster := coordinatorCluster{groupTopics{n.publisher}, n, n.o.Runtime.Loop("archive requests")}
	return archive.New(archive.Options{Runtime: n.o.Runtime, Clock: &n.clock, Logger: n.logger, Cluster: n.ClusterID(), Bucket: n.o.Bucket,
		Configs: func() config.Layers { return n.configsInForce(n.Image(), "") }, Image: n.Image,
		AfterOffset: n.publisher.afterOffset, AfterApplied: n.publisher.afterApplied,
		Controller: n.activeController, Active: n.Controller.Active, Nodes: cluster})
}

// Only version 0.9 looks for these features. Without them, it turns off what they stand for, such as the trash.
var (
	expectedFeatures = []metadata.FeatureRange{{Name: "balance"}, {Name: "agreement"}, {Name: "trash"}, {Name: "racks"},
		{Name: "producer.eras"}, {Name: "trash.expired"}}
	expectedBucketFeatures = []metadata.FeatureRange{{Name: "backup.patches"}, {Name: "trash.objects"}}
)

// features returns the features with which the node registers.
func (n *Node) features() []metadata.FeatureRange {
	features := append(api.SupportedFeatures(), expectedFeatures...)
	features = append(features, metadata.FeatureRange{Name: metadata.MinISRFeature},
		metadata.FeatureRange{Name: wire.ConnectorFeature, Max: wire.ConnectorLevel})
	if n.o.Config.ReadsGroups() {
		features = append(features, metadata.FeatureRange{Name: metadata.GroupClaimFeature})
	}
	if n.directories.IgnoreCase() {
		features = append(features, metadata.FeatureRange{Name: controller.IgnoresCaseFeature})
	}
	if n.o.Bucket == nil {
		return features
	}
	features = append(features, metadata.FeatureRange{Name: metadata.BucketFeature})
	return append(features, expectedBucketFeatures...)
}

// resumedAt returns when the hold after a restore has ended, or a time long ago.
func (n *Node) resumedAt() int64 {
	if a := n.Image().Archive(); !a.Held {
		return cmp.Or(a.ResumedAt, math.MinInt64/2)
	}
	return n.stamp()
}
