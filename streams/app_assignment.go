package streams

import (
	"context"
	"crypto/rand"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/streams/internal/balancer"
	"github.com/gregorhq/gregor/streams/internal/brokers"
	"github.com/gregorhq/gregor/streams/internal/member"
)

// groupTopology describes the topology to the coordinator of a streams group. All members must send the same
// description, except that Gregor accepts added changelogs. So it contains only what determines the tasks. This allows a
// rolling upgrade to a version of the app that has different operators or settings.
//
// The app creates its internal topics itself. The configs here apply only if the broker has to recreate a deleted
// topic.
func (in *instance) groupTopology() *kmsg.StreamsGroupHeartbeatRequestTopology {
	layout, t := in.layout.Load(), new(kmsg.StreamsGroupHeartbeatRequestTopology)
	internal := func(topic string, partitions int32, policy string) kmsg.TopicInfo {
		return kmsg.TopicInfo{Topic: topic, NumPartitions: partitions,
			ReplicationFactor: max(in.config.ReplicationFactor, 0),
			Configs: []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: policy},
				{Key: "retention.ms", Value: "-1"}}}
	}
	for _, i := range slices.Sorted(maps.Keys(layout.topics)) {
		described := kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{SubtopologyID: strconv.Itoa(i)}
		for _, topic := range slices.Sorted(slices.Values(layout.topics[i])) {
			if layout.repartition[topic] {
				described.RepartitionSourceTopics =
					append(described.RepartitionSourceTopics, internal(topic, layout.partitions[topic], "delete"))
			} else {
				described.SourceTopics = append(described.SourceTopics, topic)
			}
		}
		changelogs := in.topology.changelogsOf(i, in.config)
		for _, topic := range slices.Sorted(maps.Keys(changelogs)) {
			policy := *javaChangelogConfig(changelogs[topic])["cleanup.policy"]
			described.StateChangelogTopics = append(described.StateChangelogTopics, internal(topic, 0, policy))
		}
		t.Subtopologies = append(t.Subtopologies, described)
	}
	return t
}

// follower applies the assignments of a streams group. Only the app's main loop uses it.
type follower struct {
	session    *session
	assignment *member.Assignment // the most recently applied assignment
	layout     *topicLayout       // the layout with which that assignment was applied
	inputs     map[partition]bool
	unread     map[partition]bool // the inputs that the client has not started to read
}

// follow applies the latest assignment, and starts to read the inputs of tasks that are ready. The caller must not
// hold records that it has polled but not passed to their tasks.
func (f *follower) follow(ctx context.Context) error {
	s := f.session
	assignment, err := s.member.Assignment()
	if err != nil {
		return err
	}
	if layout := s.layout.Load(); assignment != f.assignment || layout != f.layout {
		f.apply(ctx, assignment, layout)
		f.assignment, f.layout = assignment, layout
		s.member.Applied(assignment)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.addReadyTasks(ctx)
	from := map[string]map[int32]kgo.Offset{}
	for p := range f.unread {
		id, _ := f.layout.taskOf(p)
		t := s.tasks[id]
		if t == nil {
			continue
		}
		s.extend(ctx, t, p) // the partition may have been created while the task was starting
		if from[p.Topic] == nil {
			from[p.Topic] = map[int32]kgo.Offset{}
		}
		from[p.Topic][p.Number] = kgo.NewOffset().At(t.queues[p].Fetched)
		delete(f.unread, p)
	}
	if len(from) > 0 {
		s.client.AddConsumePartitions(from)
	}
	return s.failure
}

// apply stops and starts tasks and standbys to match an assignment.
func (f *follower) apply(ctx context.Context, assignment *member.Assignment, layout *topicLayout) {
	s := f.session
	inputs, added, lost := map[partition]bool{}, map[string][]int32{}, map[string][]int32{}
	for _, id := range assignment.Active {
		partitions := layout.partitionsOf(id)
		if len(partitions) == 0 { // the broker has newer metadata than this instance
			s.brokers.RequestTopicCheck()
		}
		for _, p := range partitions {
			if inputs[p] = true; !f.inputs[p] {
				added[p.Topic], f.unread[p] = append(added[p.Topic], p.Number), true
			}
		}
	}
	for p := range f.inputs {
		if !inputs[p] {
			lost[p.Topic] = append(lost[p.Topic], p.Number)
			delete(f.unread, p)
		}
	}
	f.inputs = inputs
	if len(lost) > 0 {
		s.brokers.RequestTopicCheck() // the broker also takes tasks away if a topic is missing
		s.revoked(ctx, lost, true)
		s.client.RemoveConsumePartitions(lost)
	}
	if len(added) > 0 {
		s.assigned(ctx, s.client, added)
	}
	s.group.Store(groupInfoOf(assignment, layout))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.standbys.followCopies(ctx)
}

// groupInfoOf puts the assignment of a streams group into the form of a classic group's.
func groupInfoOf(t *member.Assignment, layout *topicLayout) *balancer.GroupInfo {
	info := &balancer.GroupInfo{Standbys: t.Standby, Warmups: t.Warmup, HasHeirs: t.HasHeirs, Tasks: map[string][]taskID{}}
	for _, e := range t.Endpoints {
		for _, topic := range e.ActivePartitions {
			for _, n := range topic.Partitions {
				if id, ok := layout.taskOf(partition{Topic: topic.Topic, Number: n}); ok {
					info.Tasks[e.UserEndpoint.Host] = append(info.Tasks[e.UserEndpoint.Host], id)
				}
			}
		}
	}
	return info
}

// committer returns the member id and the generation or epoch with which this instance commits offsets.
func (s *session) committer() (memberID string, generation int32) {
	if s.member != nil {
		return s.memberID, s.member.Epoch()
	}
	return s.client.GroupMetadata()
}

// tasksOnTheirWay is true until the instance has started all tasks that the group has for it. The caller holds mu.
func (s *session) tasksOnTheirWay() bool {
	if s.member != nil {
		assignment, isComplete := s.member.Outlook()
		return !isComplete || s.lacksAny(assignment.Active)
	}
	g := s.group.Load()
	if !s.joined || g == nil {
		return !s.joined
	}
	hasFewer := len(s.tasks)+len(s.starting) < len(g.Active) // a leader with another version may number the tasks differently
	return len(g.Warmups) > 0 || hasFewer && s.lacksAny(g.Active)
}

// lacksAny reports whether one of the tasks exists, but neither runs nor starts here. The caller holds mu.
func (s *session) lacksAny(tasks []taskID) bool {
	return slices.ContainsFunc(tasks, func(id taskID) bool { return !s.isLocal(id) && s.layout.Load().exists(id) })
}

// exists reports whether this instance knows a task. The group may have newer metadata, or another version's topology.
func (d *topicLayout) exists(id taskID) bool { return len(d.partitionsOf(id)) > 0 }

// hasState reports whether a task has stores that can be restored from changelogs.
func (in *instance) hasState(id taskID) bool {
	return slices.ContainsFunc(in.topology.subtopologies[id.Subtopology].nodes, func(n *node) bool {
		return slices.ContainsFunc(n.stores, func(name string) bool { return in.topology.stores[name].logged })
	})
}

// memberInfo returns what this instance tells the group leader.
func (s *session) memberInfo() balancer.MemberInfo {
	m := balancer.MemberInfo{Topology: s.deployer.Published.ID, Stores: len(s.topology.stores), URL: s.config.QueryURL}
	m.Offsets = s.stateDirs.Report()
	m.TakesWarmups, m.Lags, m.Inputs = true, s.standbys.lags(), len(s.layout.Load().plan.Inputs)
	if g := s.group.Load(); g != nil {
		m.Warmups = s.standbys.warmupsIn(g)
	}
	for _, standby := range slices.Concat(s.standbys.metrics()) {
		m.Standbys = append(m.Standbys, taskID(standby.ID))
	}
	return m
}

// checkAssignmentVersion asks for an assignment that fits this version, and warns while it cannot have one. The caller holds mu.
func (s *session) checkAssignmentVersion() {
	g := s.group.Load()
	if g == nil || s.member != nil {
		return
	}
	s.watch.checkGroupInputs(g)
	if len(g.UnknownInputs) > 0 {
		s.warnings.Log("the group's leader runs a version without some inputs, so their tasks wait until it has stopped: finish the deploy",
			"topics", g.UnknownInputs)
	}
	if s.hasCheckedVersion || !s.joined {
		return
	}
	s.hasCheckedVersion = true
	lacksInputs := g.Inputs > 0 && g.Inputs < len(s.layout.Load().plan.Inputs)
	isOutdated := g.Topology != s.deployer.Published.ID || lacksInputs
	if isStatic := s.client.OptValue(kgo.InstanceID) != ""; isStatic && isOutdated {
		s.client.ForceRebalance()
	}
}

// newBalancer returns the balancer for a classic group.
func (s *session) newBalancer() *balancer.Balancer {
	return &balancer.Balancer{
		Layout: func() balancer.Layout {
			d := s.layout.Load()
			return balancer.Layout{Sources: d.sources, Tasks: d.tasks(), TaskOf: d.taskOf, PartitionsOf: d.partitionsOf}
		},
		Member:   s.memberInfo,
		Assigned: func(g balancer.GroupInfo) { s.group.Store(&g) },
		Standbys: s.config.Standbys,
		HasState: s.hasState,
	}
}

// maxStandbys is the default of the broker's group.streams.max.standby.replicas.
const maxStandbys = 2

// mayUseStreamsGroup reports whether the app should try to join a streams group.
func (in *instance) mayUseStreamsGroup(client *kgo.Client, features *kmsg.ApiVersionsResponse) bool {
	// Config.ClientOptions may ask for static membership in the classic group, or limit the client to older API
	// versions.
	versions, _ := client.OptValue(kgo.MaxVersions).(*kversion.Versions)
	if client.OptValue(kgo.InstanceID) != "" ||
		versions != nil && !versions.HasKey(kmsg.StreamsGroupHeartbeat.Int16()) {
		return false
	}
	if in.config.GroupProtocol == ClassicProtocol || in.topology.hasPattern() ||
		brokers.FeatureLevel(features, "streams.version") < 1 {
		return false
	}
	hasTags := slices.ContainsFunc(features.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
		return f.Name == kafka.StreamsTagsFeature
	})
	return in.config.GroupProtocol == StreamsProtocol || hasTags && in.config.Standbys <= maxStandbys
}

// joinStreamsGroup returns nil if the app has to use the classic protocol.
func (s *session) joinStreamsGroup(ctx context.Context, client *kgo.Client) (*member.Member, error) {
	if s.memberID == "" { // an instance that joins again replaces its old membership
		s.memberID = rand.Text()
	}
	c := member.Config{
		Group:          s.config.ApplicationID,
		MemberID:       s.memberID,
		QueryURL:       s.config.QueryURL,
		SessionTimeout: s.config.SessionTimeout,
		Standbys:       s.config.Standbys,
		Lease:          s.lease,
		Topology:       s.groupTopology(),
		TopologyID:     s.deployer.Published.ID,
		Stores:         len(s.topology.stores),
		Lags:           s.standbys.lags,
		HaveWarmedUp:   s.standbys.progress.AreOver,
	}
	if s.topology.usesStateDir() {
		c.Offsets = s.stateDirs.Report
	}
	return member.Join(ctx, client, c)
}
