package gateway

import (
	"errors"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

func (c *call) topicResource(t admin.Topic) object {
	return c.resource("Topic", object{"topic_name": t.Name, "is_internal": t.Internal, "replication_factor": t.Replication(), "partitions_count": len(t.Partitions),
		"partitions": c.link("topics", t.Name, "partitions"), "configs": c.link("topics", t.Name, "configs"),
		"partition_reassignments": c.link("topics", t.Name, "partitions", "-", "reassignment"), "authorized_operations": []string{}}, "topics", t.Name)
}

// topic returns the topic that the request path names.
func (c *call) topic() (admin.Topic, error) {
	topics, err := c.brokers.Topics(c.r.Context(), c.r.PathValue("topic"))
	if err != nil {
		return admin.Topic{}, err
	}
	return topics[0], nil
}

func (c *call) listTopics() error {
	topics, err := c.brokers.Topics(c.r.Context())
	if err != nil {
		return err
	}
	return c.list("Topic", each(topics, c.topicResource))
}

func (c *call) getTopic() error {
	topic, err := c.topic()
	if err == nil {
		c.reply(http.StatusOK, c.topicResource(topic))
	}
	return err
}

// topicFields is embedded in a new topic, which may have the fields of a described one.
type topicFields struct{}

func (topicFields) tolerates(field string) bool {
	return slices.Contains(describing, field) || field == "is_internal" || field == "authorized_operations"
}

// partitionCount asks for more partitions.
type partitionCount struct {
	Partitions int `json:"partitions_count"`
}

// tolerates allows all but validate_only, which the request lacks. A misspelt count is an error anyway.
func (partitionCount) tolerates(field string) bool {
	return !strings.Contains(strings.ToLower(field), "validate")
}

func (c *call) createTopic() error {
	var request struct {
		topicFields
		Name        string `json:"topic_name"`
		Partitions  *int32 `json:"partitions_count"`
		Replication *int16 `json:"replication_factor"`
		Assignments items[struct {
			Partition int32        `json:"partition_id"`
			Brokers   items[int32] `json:"broker_ids"`
		}] `json:"replicas_assignments"`
		Configs items[newConfig] `json:"configs"`
		DryRun  bool             `json:"validate_only"`
	}
	if err := c.decode(&request); err != nil {
		return err
	}
	if request.Name == "" {
		return invalid(errors.New("missing topic_name"))
	}
	topic := admin.NewTopic{Name: request.Name, Partitions: -1, Replication: -1, Configs: map[string]*string{}, DryRun: request.DryRun}
	if request.Partitions != nil {
		topic.Partitions = *request.Partitions
	}
	if request.Replication != nil {
		topic.Replication = *request.Replication
	}
	for _, a := range request.Assignments {
		if topic.Assignment == nil {
			topic.Assignment = map[int32][]int32{}
		}
		topic.Assignment[a.Partition] = a.Brokers
	}
	for _, config := range request.Configs {
		topic.Configs[config.Name] = config.Value
	}
	created, err := c.brokers.CreateTopic(c.r.Context(), topic)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if request.DryRun {
		status = http.StatusOK
	}
	c.w.Header().Set("Location", c.address("topics", request.Name))
	resource := c.topicResource(admin.Topic{Name: request.Name})
	resource["partitions_count"], resource["replication_factor"] = created.Partitions, created.Replication
	c.reply(status, resource)
	return nil
}

func (c *call) addPartitions() error {
	var request partitionCount
	if err := c.decode(&request); err != nil {
		return err
	}
	if err := c.brokers.AddPartitions(c.r.Context(), c.r.PathValue("topic"), request.Partitions); err != nil {
		return err
	}
	topic, err := c.topic()
	if err != nil {
		return err
	}
	resource := c.topicResource(topic)
	resource["partitions_count"] = request.Partitions // the metadata may not show the new partitions yet
	c.reply(http.StatusOK, resource)
	return nil
}

func (c *call) deleteTopic() error {
	err := c.brokers.DeleteTopic(c.r.Context(), c.r.PathValue("topic"))
	if err == nil {
		c.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

func (c *call) partitionResource(p admin.Partition) object {
	path := []string{"topics", p.Topic, "partitions", strconv.Itoa(int(p.Partition))}
	o := object{"topic_name": p.Topic, "partition_id": p.Partition, "replicas": c.link(append(path, "replicas")...), "reassignment": c.link(append(path, "reassignment")...)}
	if !p.Leaderless() {
		o["leader"] = c.link(append(path, "replicas", strconv.Itoa(int(p.Leader)))...)
	}
	return c.resource("Partition", o, path...)
}

// partition returns the partition that the request path names.
func (c *call) partition() (admin.Partition, error) {
	topic, err := c.topic()
	if err != nil {
		return admin.Partition{}, err
	}
	id, err := c.number("partition")
	if err != nil {
		return admin.Partition{}, err
	}
	if int(id) >= len(topic.Partitions) {
		return admin.Partition{}, httpapi.NewError(40402, browse.NoPartition(topic, id).Error())
	}
	return topic.Partitions[id], nil
}

func (c *call) listPartitions() error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	return c.list("Partition", each(topic.Partitions, c.partitionResource))
}

func (c *call) getPartition() error {
	partition, err := c.partition()
	if err == nil {
		c.reply(http.StatusOK, c.partitionResource(partition))
	}
	return err
}

func (c *call) replicaResource(p admin.Partition, broker int32) object {
	id := strconv.Itoa(int(broker))
	return c.resource("Replica", object{"topic_name": p.Topic, "partition_id": p.Partition, "broker_id": broker, "is_leader": p.Leader == broker,
		"is_in_sync": slices.Contains(p.ISR, broker), "broker": c.link("brokers", id)},
		"topics", p.Topic, "partitions", strconv.Itoa(int(p.Partition)), "replicas", id)
}

func (c *call) listReplicas() error {
	p, err := c.partition()
	if err != nil {
		return err
	}
	return c.list("Replica", each(p.Replicas, func(broker int32) object { return c.replicaResource(p, broker) }))
}

func (c *call) getReplica() error {
	p, err := c.partition()
	if err != nil {
		return err
	}
	broker, err := c.number("broker")
	if err != nil {
		return err
	}
	if !slices.Contains(p.Replicas, broker) {
		return httpapi.Errorf(http.StatusNotFound, "Replica %d cannot be found.", broker)
	}
	c.reply(http.StatusOK, c.replicaResource(p, broker))
	return nil
}

func (c *call) listReplicasOfBroker() error {
	broker, err := c.number("broker")
	if err != nil {
		return err
	}
	topics, err := c.brokers.Topics(c.r.Context())
	if err != nil {
		return err
	}
	return c.list("Replica", iter.Seq[object](func(yield func(object) bool) {
		for _, t := range topics {
			for _, p := range t.Partitions {
				if slices.Contains(p.Replicas, broker) && !yield(c.replicaResource(p, broker)) {
					return
				}
			}
		}
	}))
}

// getReassignments returns the reassignments in progress for one partition or for all of them. In the path, "-" stands
// for all topics or all partitions.
func (c *call) getReassignments() error {
	moves, err := c.brokers.Placement.Reassignments(c.r.Context())
	if err != nil {
		return err
	}
	topic, partition := c.r.PathValue("topic"), c.r.PathValue("partition")
	moves = slices.DeleteFunc(moves, func(m admin.Reassignment) bool {
		return topic != "-" && m.Topic != topic || partition != "-" && strconv.Itoa(int(m.Partition)) != partition
	})
	resource := func(m admin.Reassignment) object {
		path := []string{"topics", m.Topic, "partitions", strconv.Itoa(int(m.Partition))}
		return c.resource("Reassignment", object{"topic_name": m.Topic, "partition_id": m.Partition, "adding_replicas": m.Adding, "removing_replicas": m.Removing,
			"replicas": c.link(append(path, "replicas")...)}, append(path, "reassignment")...)
	}
	if partition == "-" {
		return c.list("Reassignment", each(moves, resource))
	}
	if len(moves) == 0 {
		return httpapi.Errorf(http.StatusNotFound, "Partition %s of topic %s is not being reassigned.", partition, topic)
	}
	c.reply(http.StatusOK, resource(moves[0]))
	return nil
}
