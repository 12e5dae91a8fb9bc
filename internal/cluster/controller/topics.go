package controller

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// CreateTopics creates topics. Each topic succeeds or fails independently, but a request for too many partitions
// creates none.
func (c *Controller) CreateTopics(req *kmsg.CreateTopicsRequest, reply func(*kmsg.CreateTopicsResponse)) {
	c.CreateTopicsOnce([16]byte{}, req, reply)
}

// CreateTopicsOnce is like CreateTopics for requests that may be sent more than once, always with the same token. The
// ids of the new topics are derived from the token. This makes the request idempotent: the controller recognizes a
// topic created by an earlier attempt and reports success again. Kafka answers such a retry with TOPIC_ALREADY_EXISTS.
func (c *Controller) CreateTopicsOnce(
	token [16]byte, req *kmsg.CreateTopicsRequest, reply func(*kmsg.CreateTopicsResponse),
) {
	var plans []topicPlan
	c.decide(func(m *machine) (records []metadata.Record) {
		plans = m.planTopics(token, req, true)
		for _, plan := range plans {
			records = append(records, plan.records...)
		}
		return records
	}, func(err error) {
		resp := kmsg.NewPtrCreateTopicsResponse()
		resp.Version = req.Version
		if err != nil {
			plans = nil
			for _, t := range req.Topics {
				plans = append(plans, topicPlan{name: t.Topic, err: toAPIError(err)})
			}
		}
		for _, plan := range plans {
			resp.Topics = append(resp.Topics, plan.response())
		}
		reply(resp)
	})
}

// topicPlan is the controller's decision for one topic in a request.
type topicPlan struct {
	name       string
	err        *kafka.Error
	id         kafka.TopicID // zero for a validate-only request
	partitions int
	replicas   int
	configs    []kmsg.CreateTopicsResponseTopicConfig
	records    []metadata.Record
}

func (p *topicPlan) response() kmsg.CreateTopicsResponseTopic {
	t := kmsg.NewCreateTopicsResponseTopic()
	t.Topic = p.name
	p.err.SetOn(&t.ErrorCode, &t.ErrorMessage)
	t.Configs = []kmsg.CreateTopicsResponseTopicConfig{}
	if p.err == nil {
		t.TopicID = p.id
		t.NumPartitions, t.ReplicationFactor, t.Configs = int32(p.partitions), int16(p.replicas), p.configs
	}
	return t
}

func (m *machine) planTopics(token [16]byte, req *kmsg.CreateTopicsRequest, fromClient bool) []topicPlan {
	seen, planned := map[string]int{}, topicNames{}
	total, partitions := 0, 0 // running totals of records and new partitions
	for _, t := range req.Topics {
		seen[t.Topic]++
	}
	var plans []topicPlan
	epochs := m.firstEpochs()
	tooMany := m.checkPartitionCount(req.Topics, seen)
	for i := range req.Topics {
		t := &req.Topics[i]
		plan := topicPlan{name: t.Topic}
		switch {
		case tooMany != nil:
			plan.err = tooMany
		case seen[t.Topic] > 1:
			plan.err = kafka.Errorf(kafka.InvalidRequest, "Duplicate topic name.")
			seen[t.Topic] = -1 // report it only once
		case seen[t.Topic] < 0:
			continue
		default:
			plan.id = topicIDFor(token, t.Topic)
			if !m.planAdoption(&plan, t, planned) {
				m.planTopic(&plan, t, planned)
				plan.startAt(epochs[t.Topic])
				if err := m.judgeCreation(&plan, t); err != nil && fromClient {
					plan = topicPlan{name: t.Topic, err: err}
				}
			}
		}
		if total+len(plan.records) > maxRecords {
			plan = topicPlan{name: t.Topic, err: plan.tooLarge()}
		}
		if len(plan.records) > 0 { // empty if an earlier attempt already created the topic
			if err := m.checkMemory(partitions + plan.partitions); err != nil {
				plan = topicPlan{name: t.Topic, err: err}
			}
			partitions += plan.partitions
		}
		total += len(plan.records)
		if plan.err == nil {
			planned.add(t.Topic)
		}
		if req.ValidateOnly {
			plan.records, plan.id = nil, kafka.TopicID{}
		}
		plans = append(plans, plan)
	}
	return plans
}

// tooLarge returns the error for a topic whose records do not fit into its request.
func (p *topicPlan) tooLarge() *kafka.Error {
	if len(p.records) <= maxRecords {
		return kafka.Errorf(kafka.PolicyViolation,
			"the request creates more than %d topics, partitions and configs in total; split it into smaller requests", maxRecords)
	}
	return tooManyPartitions(p.name, p.partitions, len(p.records)-p.partitions-1)
}

// tooManyPartitions returns the error for a topic that is too large for a request of its own. The topic itself and each
// of its configs take one record.
func tooManyPartitions(topic string, partitions, configs int) *kafka.Error {
	limit := max(maxRecords-1-configs, 0)
	return kafka.Errorf(kafka.PolicyViolation, "Excessively large number of partitions per request. "+
		"A topic can be created with at most %d partitions, and each config counts as one; "+
		"create it with %d, and then add up to %d at a time with: gregor topic alter %s -p %d",
		maxRecords-1, limit, maxRecords, topic, min(partitions, limit+maxRecords))
}

// checkPartitionCount rejects a request that would create too many partitions. As in Kafka, it then creates no topic.
// times counts the occurrences of each topic in the request. Duplicate topics do not count, because they are not
// created.
func (m *machine) checkPartitionCount(topics []kmsg.CreateTopicsRequestTopic, times map[string]int) *kafka.Error {
	count := 0
	for _, t := range topics {
		switch {
		case times[t.Topic] > 1:
		case len(t.ReplicaAssignment) > 0:
			count += len(t.ReplicaAssignment)
		case t.NumPartitions == -1:
			count += int(m.options.Configs.NumPartitions(m.image()))
		default:
			count += max(0, int(t.NumPartitions))
		}
	}
	if count > maxRecords && len(topics) == 1 {
		return tooManyPartitions(topics[0].Topic, count, len(topics[0].Configs))
	}
	if count > maxRecords {
		return kafka.Errorf(kafka.PolicyViolation, "Excessively large number of partitions per request.")
	}
	return nil
}

// checkMemory rejects new partitions if this node does not have enough memory for them.
func (m *machine) checkMemory(added int) *kafka.Error {
	limit, existing := m.options.maxPartitions(), m.image().PartitionCount()
	if limit == 0 || existing+added <= limit {
		return nil
	}
	return kafka.Errorf(kafka.PolicyViolation, "the cluster has %d partitions, and the active controller has memory for %d: delete topics, or give the nodes more memory",
		existing, limit)
}

// planTopic plans the creation of one topic: it fills in plan, or sets plan.err. The plan has no records if an earlier
// attempt of the same request already created the topic. planned holds the topics planned earlier in this request.
func (m *machine) planTopic(plan *topicPlan, t *kmsg.CreateTopicsRequestTopic, planned topicNames) {
	if t.Topic == kafka.ClusterMetadataTopic {
		plan.err = kafka.Errorf(kafka.InvalidRequest, "Creation of internal topic %s is prohibited.", kafka.ClusterMetadataTopic)
		return
	}
	if old := m.image().Topic(t.Topic); old != nil && old.ID == plan.id {
		plan.partitions, plan.replicas = len(old.Partitions), len(old.Partitions[0].Replicas)
		plan.configs = m.options.Configs.TopicConfigs(m.image(), m.image().Configs(metadata.TopicResource, t.Topic), plan.replicas)
		return
	}
	if plan.err = m.checkNewName(t.Topic, planned); plan.err != nil {
		return
	}
	m.planNamedTopic(plan, t)
}

// planNamedTopic is the part of planTopic that follows the checks of the name.
func (m *machine) planNamedTopic(plan *topicPlan, t *kmsg.CreateTopicsRequestTopic) {
	set, apiErr := m.checkNewConfigs(t)
	if plan.err = apiErr; apiErr != nil {
		return
	}
	assignment, apiErr := m.newAssignment(t)
	if plan.err = apiErr; apiErr != nil {
		return
	}
	if plan.id == (kafka.TopicID{}) || m.image().TopicByID(plan.id) != nil {
		plan.id = m.newTopicID()
	}
	plan.records = append(plan.records, &metadata.TopicRecord{Name: t.Topic, ID: plan.id})
	resource := metadata.Resource{Type: metadata.TopicResource, Name: t.Topic}
	for key, value := range set.All {
		plan.records = append(plan.records, &metadata.ConfigRecord{Resource: resource, Key: key, Value: &value})
	}
	for number, replicas := range assignment {
		p, apiErr := m.newPartition(int32(number), replicas, set, len(t.ReplicaAssignment) > 0)
		if apiErr != nil {
			plan.err, plan.records = apiErr, nil
			return
		}
		plan.records = append(plan.records, &metadata.PartitionRecord{Topic: plan.id, Partition: p})
	}
	if config.IsKeyed(set.Get) && (isRestoring(set.Get) || adopts(&t.UnknownTags)) {
		plan.records = append(plan.records, m.beginKeyCheck(plan.id, len(assignment))...)
	}
	plan.partitions, plan.replicas = len(assignment), len(assignment[0])
	plan.records = append(plan.records, m.growWithCluster(t, plan.id, plan.replicas)...)
	plan.configs = m.options.Configs.TopicConfigs(m.image(), set, plan.replicas)
}

func (m *machine) checkNewName(name string, planned topicNames) *kafka.Error {
	if m.isHidden(m.image().Topic(name)) {
		return kafka.Errorf(kafka.TopicAlreadyExists, "Topic '%s' is being restored from the trash.", name)
	}
	if m.image().Topic(name) != nil {
		return kafka.Errorf(kafka.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if err := kafka.CheckTopicName(name); err != nil {
		return errorFrom(kafka.InvalidTopicException, err)
	}
	return m.checkCollisions(name, planned)
}

// checkNewConfigs returns the configs of a new topic, or an error if one is invalid. If the request sets a config more
// than once, only the last value counts, as in Kafka.
func (m *machine) checkNewConfigs(t *kmsg.CreateTopicsRequestTopic) (*metadata.Configs, *kafka.Error) {
	last := map[string]int{}
	for i, c := range t.Configs {
		if c.Value == nil {
			return nil, kafka.Errorf(kafka.InvalidConfig, "config %q has no value", c.Name)
		}
		last[c.Name] = i
	}
	var entries []metadata.ConfigEntry
	for i, c := range t.Configs {
		if last[c.Name] != i {
			continue
		}
		if err := m.options.Configs.Check(metadata.TopicResource, t.Topic, c.Name, *c.Value); err != nil {
			return nil, errorFrom(kafka.InvalidConfig, err)
		}
		entries = append(entries, metadata.ConfigEntry{Key: c.Name, Value: *c.Value})
	}
	set := metadata.NewConfigs(m.keepHistory(t.Topic, withStateConfigs(t.Topic, entries)))
	if apiErr := m.checkTogether(nil, set.Get); apiErr != nil {
		return nil, apiErr
	}
	return set, nil
}

// newAssignment returns the replicas of a new topic's partitions, as assigned by the client or by placeNewPartitions.
func (m *machine) newAssignment(t *kmsg.CreateTopicsRequestTopic) ([][]kafka.NodeID, *kafka.Error) {
	if len(t.ReplicaAssignment) > 0 {
		return m.manualAssignment(t)
	}
	partitions, replicas := t.NumPartitions, t.ReplicationFactor
	if partitions == -1 {
		partitions = m.options.Configs.NumPartitions(m.image())
	}
	if replicas == -1 {
		replicas = m.options.Configs.ReplicationFactor(m.image(), len(m.openBrokers()))
	}
	switch {
	case replicas <= 0:
		return nil, kafka.Errorf(kafka.InvalidReplicationFactor,
			"Replication factor must be larger than 0, or -1 to use the default value.")
	case partitions <= 0:
		return nil, kafka.Errorf(kafka.InvalidPartitions, "Number of partitions was set to an invalid non-positive value.")
	case partitions > maxRecords:
		return nil, kafka.Errorf(kafka.PolicyViolation, "cannot create %d partitions at once; the maximum is %d",
			partitions, maxRecords)
	}
	return m.placeNewPartitions(nil, int(partitions), int(replicas))
}

func (m *machine) manualAssignment(t *kmsg.CreateTopicsRequestTopic) ([][]kafka.NodeID, *kafka.Error) {
	if t.ReplicationFactor != -1 {
		return nil, kafka.Errorf(kafka.InvalidRequest,
			"A manual partition assignment was specified, but replication factor was not set to -1.")
	}
	if t.NumPartitions != -1 {
		return nil, kafka.Errorf(kafka.InvalidRequest,
			"A manual partition assignment was specified, but numPartitions was not set to -1.")
	}
	assignment := make([][]kafka.NodeID, len(t.ReplicaAssignment))
	for _, a := range t.ReplicaAssignment {
		switch {
		case a.Partition < 0 || int(a.Partition) >= len(assignment):
			return nil, kafka.Errorf(kafka.InvalidReplicaAssignment,
				"partitions should be a consecutive 0-based integer sequence")
		case assignment[a.Partition] != nil:
			return nil, kafka.Errorf(kafka.InvalidReplicaAssignment,
				"Found multiple manual partition assignments for partition %d", a.Partition)
		}
		replicas := toNodeIDs(a.Replicas)
		if apiErr := m.checkAssignment(replicas, len(t.ReplicaAssignment[0].Replicas)); apiErr != nil {
			return nil, apiErr
		}
		if apiErr := m.checkNotCordoned(replicas, nil); apiErr != nil && !adopts(&t.UnknownTags) {
			return nil, apiErr
		}
		assignment[a.Partition] = replicas
	}
	return assignment, nil
}

// TopicSpec describes an internal topic.
type TopicSpec struct {
	Name              string
	Partitions        int32
	ReplicationFactor int16 // reduced to the number of registered brokers if there are fewer
	Configs           []metadata.ConfigEntry
}

// EnsureTopic creates an internal topic if it does not exist.
func (c *Controller) EnsureTopic(spec TopicSpec, reply func(error)) {
	var apiErr *kafka.Error
	c.decide(func(m *machine) []metadata.Record {
		if m.image().Topic(spec.Name) != nil {
			return nil
		}
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions = spec.Name, spec.Partitions
		t.ReplicationFactor = max(1, min(spec.ReplicationFactor, int16(len(m.openBrokers()))))
		for _, e := range spec.Configs {
			config := kmsg.NewCreateTopicsRequestTopicConfig()
			config.Name, config.Value = e.Key, &e.Value
			t.Configs = append(t.Configs, config)
		}
		plan := topicPlan{name: spec.Name}
		m.planTopic(&plan, &t, nil)
		apiErr = plan.err
		return plan.records
	}, func(err error) {
		if err == nil && apiErr != nil {
			err = apiErr
		}
		reply(err)
	})
}

// DeleteTopics deletes topics by name, or by id (KIP-516). The "may" callback reports whether the client is allowed to
// describe and delete a topic. If the client is not allowed to describe it, the response reveals neither whether the
// topic exists nor which name the id maps to.
func (c *Controller) DeleteTopics(
	req *kmsg.DeleteTopicsRequest, may func(topic string) (describe, remove bool), reply func(*kmsg.DeleteTopicsResponse),
) {
	c.DeleteTopicsAs(Actor{}, req, may, reply)
}

// DeleteTopicsAs is like DeleteTopics, and tells the trash who deletes.
func (c *Controller) DeleteTopicsAs(
	by Actor, req *kmsg.DeleteTopicsRequest, may func(topic string) (describe, remove bool), reply func(*kmsg.DeleteTopicsResponse),
) {
	topics := req.Topics
	if req.Version < 6 {
		topics = nil
		for _, name := range req.TopicNames {
			t := kmsg.NewDeleteTopicsRequestTopic()
			t.Topic = &name
			topics = append(topics, t)
		}
	}
	results := make([]kmsg.DeleteTopicsResponseTopic, len(topics))
	answer := func(n int, name *string, id kafka.TopicID, apiErr *kafka.Error) {
		results[n] = kmsg.NewDeleteTopicsResponseTopic()
		results[n].Topic, results[n].TopicID = name, id
		apiErr.SetOn(&results[n].ErrorCode, &results[n].ErrorMessage)
	}
	c.decide(func(m *machine) []metadata.Record {
		found := make([]*metadata.Topic, len(topics))
		times, named := map[kafka.TopicID]int{}, map[string]int{}
		for n, t := range topics {
			switch {
			case t.Topic == nil:
				found[n] = m.image().TopicByID(t.TopicID)
			case t.TopicID == [16]byte{}:
				found[n] = m.image().Topic(*t.Topic)
				named[*t.Topic]++
			}
			if found[n] != nil {
				times[found[n].ID]++
			}
		}
		var records []metadata.Record
		for n, t := range topics {
			var apiErr *kafka.Error
			id := kafka.TopicID(t.TopicID)
			describe, remove := true, true
			if t.Topic != nil {
				describe, remove = may(*t.Topic)
			} else if found[n] != nil {
				describe, remove = may(found[n].Name)
			}
			switch topic := found[n]; {
			case t.Topic != nil && !id.IsZero():
				apiErr = kafka.Errorf(kafka.InvalidRequest, "a topic must have a name or an id, not both")
			case t.Topic == nil && id.IsZero():
				apiErr = kafka.Errorf(kafka.InvalidRequest, "a topic has neither a name nor an id")
			case t.Topic != nil && named[*t.Topic] > 1:
				apiErr = kafka.Errorf(kafka.InvalidRequest, "Duplicate topic name.")
			case t.Topic != nil && !describe, topic != nil && !remove:
				apiErr = kafka.Errorf(kafka.TopicAuthorizationFailed, "Authorization failed.")
				if t.Topic == nil && describe {
					answer(n, &topic.Name, id, apiErr)
					continue
				}
			case topic == nil && t.Topic != nil:
				apiErr = kafka.Errorf(kafka.UnknownTopicOrPartition, unknownTopic)
			case topic == nil:
				apiErr = kafka.Errorf(kafka.UnknownTopicID, "no topic has the id %s", id)
			case times[topic.ID] > 1:
				apiErr = kafka.Errorf(kafka.InvalidRequest, "the request contains topic %q %d times",
					topic.Name, times[topic.ID])
			default:
				records = append(records, m.deleteTopic(topic)...)
				answer(n, &topic.Name, topic.ID, nil)
				continue
			}
			answer(n, t.Topic, id, apiErr)
		}
		return m.withDeletions(records, by)
	}, func(err error) {
		if err != nil {
			for n, t := range topics {
				answer(n, t.Topic, t.TopicID, toAPIError(err))
			}
		}
		resp := kmsg.NewPtrDeleteTopicsResponse()
		resp.Version, resp.Topics = req.Version, results
		reply(resp)
	})
}

// CreatePartitions adds partitions to topics.
func (c *Controller) CreatePartitions(req *kmsg.CreatePartitionsRequest, reply func(*kmsg.CreatePartitionsResponse)) {
	var results []kmsg.CreatePartitionsResponseTopic
	answer := func(topic string, apiErr *kafka.Error) {
		t := kmsg.NewCreatePartitionsResponseTopic()
		t.Topic = topic
		apiErr.SetOn(&t.ErrorCode, &t.ErrorMessage)
		results = append(results, t)
	}
	c.decide(func(m *machine) (records []metadata.Record) {
		seen, partitions := map[string]int{}, 0 // partitions is the number added so far
		for _, t := range req.Topics {
			seen[t.Topic]++
		}
		for i := range req.Topics {
			t := &req.Topics[i]
			if seen[t.Topic] > 1 {
				answer(t.Topic, kafka.Errorf(kafka.InvalidRequest, "Duplicate topic name."))
				seen[t.Topic] = -1 // report it only once
				continue
			}
			if seen[t.Topic] < 0 {
				continue
			}
			added, apiErr := m.addPartitions(t, partitions)
			if apiErr == nil && config.IsKeyed(m.image().Configs(metadata.TopicResource, t.Topic).Get) && !hasAdoptEpoch(&t.UnknownTags) {
				added, apiErr = nil, kafka.Errorf(kafka.InvalidPartitions, "a topic with %s=true keeps its partitions, because its keys would move", config.KeyIndex)
			}
			if err := checkStatePartitions(t.Topic); err != nil && apiErr == nil && !hasAdoptEpoch(&t.UnknownTags) {
				added, apiErr = nil, err
			}
			if err := m.policy().For(t.Topic).CheckPartitions(int(t.Count)); err != nil && apiErr == nil && !hasAdoptEpoch(&t.UnknownTags) {
				added, apiErr = nil, violation(err)
			}
			if linked, ok := m.image().LinkedTopic(t.Topic); ok && !linked.State.Open() {
				added, apiErr = nil, kafka.Errorf(kafka.PolicyViolation, "the link %s copies this topic: add the partitions on its source", linked.Link)
			}
			if apiErr == nil {
				added, apiErr = adoptPartitions(added, &t.UnknownTags)
			}
			answer(t.Topic, apiErr)
			partitions += len(added)
			if !req.ValidateOnly {
				records = append(records, added...)
			}
		}
		return records
	}, func(err error) {
		if err != nil {
			results = nil
			for _, t := range req.Topics {
				answer(t.Topic, toAPIError(err))
			}
		}
		resp := kmsg.NewPtrCreatePartitionsResponse()
		resp.Version, resp.Topics = req.Version, results
		reply(resp)
	})
}

// addPartitions returns the records for the new partitions of a topic. planned is the number of partitions that the
// request adds to earlier topics.
func (m *machine) addPartitions(t *kmsg.CreatePartitionsRequestTopic, planned int) ([]metadata.Record, *kafka.Error) {
	topic := m.image().Topic(t.Topic)
	if topic == nil || m.isHidden(topic) {
		return nil, kafka.Errorf(kafka.UnknownTopicOrPartition, unknownTopic)
	}
	has := len(topic.Partitions)
	added := int(t.Count) - has
	switch {
	case kafka.IsInternal(t.Topic):
		// The number of partitions determines which partition stores the state of a transactional id, group or
		// share partition.
		return nil, kafka.Errorf(kafka.InvalidPartitions, "the number of partitions of %s cannot change", t.Topic)
	case added == 0:
		return nil, kafka.Errorf(kafka.InvalidPartitions, "Topic already has %d partition(s).", has)
	case added < 0:
		return nil, kafka.Errorf(kafka.InvalidPartitions,
			"The topic %s currently has %d partition(s); %d would not be an increase.", t.Topic, has, t.Count)
	case added > maxRecords:
		return nil, kafka.Errorf(kafka.PolicyViolation, "at most %d partitions can be added at a time; begin with: gregor topic alter %s -p %d",
			maxRecords, t.Topic, has+maxRecords)
	case planned+added > maxRecords:
		return nil, kafka.Errorf(kafka.PolicyViolation,
			"the request adds more than %d partitions; split it into smaller requests", maxRecords)
	}
	if err := m.checkMemory(planned + added); err != nil {
		return nil, err
	}
	replicas := len(targetReplicas(topic.Partitions[0])) // during a reassignment, Replicas also has the old ones
	var assignment [][]kafka.NodeID
	if t.Assignment == nil {
		var apiErr *kafka.Error
		if assignment, apiErr = m.placeNewPartitions(topic.Partitions, added, replicas); apiErr != nil {
			return nil, apiErr
		}
	} else if len(t.Assignment) != added {
		return nil, kafka.Errorf(kafka.InvalidReplicaAssignment,
			"Attempted to add %d additional partition(s), but only %d assignment(s) were specified.",
			added, len(t.Assignment))
	}
	for _, a := range t.Assignment {
		list := toNodeIDs(a.Replicas)
		if apiErr := m.checkAssignment(list, replicas); apiErr != nil {
			return nil, apiErr
		}
		if apiErr := m.checkNotCordoned(list, nil); apiErr != nil && !hasAdoptEpoch(&t.UnknownTags) {
			return nil, apiErr
		}
		assignment = append(assignment, list)
	}
	var records []metadata.Record
	epoch := m.firstEpochs()[t.Topic]
	for n, list := range assignment {
		p, apiErr := m.newPartition(int32(has+n), list, m.topicConfigs(topic), t.Assignment != nil)
		if apiErr != nil {
			return nil, apiErr
		}
		p.LeaderEpoch = epoch
		records = append(records, &metadata.PartitionRecord{Topic: topic.ID, Partition: p})
	}
	return records, nil
}
