package node

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/deadletter"
	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/broker/share"
	"github.com/gregorhq/gregor/internal/broker/sharestate"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// connectShares creates the share coordinator and the manager of share partitions. It returns the client for the
// group coordinator, which manages the members of share groups.
func (n *Node) connectShares(static config.Layers) shareStates {
	rt := n.o.Runtime
	cluster := coordinatorCluster{groupTopics{n.publisher}, n, rt.Loop("share requests")}
	n.ShareStates = sharestate.NewService(rt, sharestate.Config{
		Partitions:         int32(static.Int("share.coordinator.state.topic.num.partitions")),
		WriteTimeout:       ms(static.Int("share.coordinator.write.timeout.ms")),
		UpdatesPerSnapshot: int(static.Int("share.coordinator.snapshot.update.records.per.snapshot")),
		PruneInterval:      ms(static.Int("share.coordinator.state.topic.prune.interval.ms")),
		ColdInterval:       ms(static.Int("share.coordinator.cold.partition.snapshot.interval.ms")),
		Memory:             n.o.Memory.Groups, Prune: cluster.pruneStateTopic,
		Trashed: func(id kafka.TopicID) bool { return n.publisher.Image().TrashedTopic(id) != nil },
	}, allTopics{n.publisher}, n.logger)
	states := sharestate.NewClient(rt, n.id, n.ShareStates, cluster, func() { n.API.AutoCreate(kafka.ShareGroupStateTopic) })
	n.Shares = share.NewManager(share.Options{
		Runtime: rt, Node: n.id, Logger: n.logger, Replicas: n.Replicas, States: states, Cluster: cluster,
		Image: n.publisher.Image, Settings: n.shareSettings, Layers: n.layers.of, Memory: n.o.Memory.Groups,
		MaxSessions: int(static.Int("group.share.max.share.sessions")), Letters: n.newLetterWriter(cluster),
	})
	return shareStates{states}
}

func (n *Node) shareSettings(image *metadata.Image, id string) share.Settings {
	settings := share.SettingsFrom(id, n.groupConfigs(image, id))
	if image.Feature(group.ShareVersion) < 2 {
		settings.DeadLetters = ""
	}
	return settings
}

func (n *Node) newLetterWriter(cluster route.Cluster) *deadletter.Writer {
	return &deadletter.Writer{Cluster: cluster, Layers: n.layers.of, Decompression: n.Replicas.Directory().Decompression(),
		Limits: func(image *metadata.Image, topic string) record.Limits {
			return topicSettings{layers: n.layers, image: image, check: n.o.CheckRecords}.TopicSettings(topic).Limits
		},
		AutoCreate: func(name string, configs ...kmsg.CreateTopicsRequestTopicConfig) { n.API.AutoCreate(name, configs...) },
	}
}

// pruneTimeout is how long the leader waits for the followers when it deletes obsolete share states.
const pruneTimeout = 30 * time.Second

// pruneStateTopic deletes the records before an offset. It ignores errors, because the next deletion includes the same
// records.
func (c coordinatorCluster) pruneStateTopic(number int32, offset int64) {
	c.loop.Do(func() {
		replicas := c.node.Replicas
		if p := replicas.TopicNamed(kafka.ShareGroupStateTopic).Partition(number); p != nil {
			deletion := &replica.Deletion{Partition: p, Offset: offset, Done: func(int64, kafka.ErrorCode) {}}
			replicas.DeleteRecords([]*replica.Deletion{deletion}, pruneTimeout)
		}
	})
}

// shareStates implements the States interface of group/share.
type shareStates struct{ client *sharestate.Client }

func (s shareStates) Initialize(
	partitions []kafka.SharePartition, epoch int32, starts []int64, done func([]kafka.ErrorCode),
) {
	state := func(i int) sharestate.State { return sharestate.State{StateEpoch: epoch, Start: starts[i]} }
	s.client.DoAll(sharestate.Initialize, partitions, state, errorCodes(done))
}

func (s shareStates) Delete(partitions []kafka.SharePartition, done func([]kafka.ErrorCode)) {
	s.client.DoAll(sharestate.Delete, partitions, func(int) sharestate.State { return sharestate.State{} },
		errorCodes(done))
}

func (s shareStates) Copy(from []kafka.SharePartition, to kafka.TopicID, ends []int64, epoch int32, done func([]kafka.ErrorCode)) {
	s.client.Copy(from, to, ends, epoch, errorCodes(done))
}

func errorCodes(done func([]kafka.ErrorCode)) func([]sharestate.Result) {
	return func(results []sharestate.Result) {
		codes := make([]kafka.ErrorCode, len(results))
		for i, r := range results {
			codes[i] = r.Code
		}
		done(codes)
	}
}
