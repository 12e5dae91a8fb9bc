package node

import (
	"cmp"
	"math"

	"github.com/gregorhq/gregor/internal/broker/agreement"
	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/balance"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

func (n *Node) newArchive() *archive.Service {
	cluster := coordinatorCluster{groupTopics{n.publisher}, n, n.o.Runtime.Loop("archive requests")}
	return archive.New(archive.Options{Runtime: n.o.Runtime, Clock: &n.clock, Logger: n.logger, Cluster: n.ClusterID(), Bucket: n.o.Bucket,
		Configs: func() config.Layers { return n.configsInForce(n.Image(), "") }, Image: n.Image,
		AfterOffset: n.publisher.afterOffset, AfterApplied: n.publisher.afterApplied,
		Controller: n.activeController, Active: n.Controller.Active, Nodes: cluster})
}

// features returns the features with which the node registers.
func (n *Node) features() []metadata.FeatureRange {
	features := append(api.SupportedFeatures(), metadata.FeatureRange{Name: balance.Feature}, metadata.FeatureRange{Name: agreement.Feature},
		metadata.FeatureRange{Name: metadata.TrashFeature}, metadata.FeatureRange{Name: metadata.RacksFeature},
		metadata.FeatureRange{Name: metadata.ProducerErasFeature})
	features = append(features, metadata.FeatureRange{Name: metadata.TrashExpiredFeature}, metadata.FeatureRange{Name: metadata.MinISRFeature})
	features = append(features, n.o.ServiceFeatures...)
	if n.o.Config.ReadsGroups() {
		features = append(features, metadata.FeatureRange{Name: metadata.GroupClaimFeature})
	}
	if n.directories.IgnoreCase() {
		features = append(features, metadata.FeatureRange{Name: controller.IgnoresCaseFeature})
	}
	if n.o.Bucket == nil {
		return features
	}
	return append(features, metadata.FeatureRange{Name: metadata.BucketFeature}, metadata.FeatureRange{Name: backup.PatchFeature},
		metadata.FeatureRange{Name: metadata.TrashObjectsFeature})
}

// resumedAt returns when the hold after a restore has ended, or a time long ago.
func (n *Node) resumedAt() int64 {
	if a := n.Image().Archive(); !a.Held {
		return cmp.Or(a.ResumedAt, math.MinInt64/2)
	}
	return n.stamp()
}
