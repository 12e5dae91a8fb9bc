package node_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *cluster) setBrokerConfig(h *host, key, value string) kafka.ErrorCode {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(h.id())),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}}
	return kafka.ErrorCode(c.request(h, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

// holds reports whether the controller has assigned any replica of a topic to a node.
func (c *cluster) holds(id kafka.NodeID, topic string) bool {
	for _, p := range c.controller().node().Image().Topic(topic).Partitions {
		if slices.Contains(p.Replicas, id) {
			return true
		}
	}
	return false
}

func wantCode(t *testing.T, what string, got, want kafka.ErrorCode) {
	if t.Helper(); got != want {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

func TestCordonedDirectoryGetsNoReplicas(t *testing.T) {
	c := newClusterWithTwoDisks(t, 1)
	h := c.hosts[0]
	move := func(partition int32, dir string) kafka.ErrorCode {
		r := c.request(h, &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{partition}}}}}})
		return kafka.ErrorCode(r.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	for _, value := range []string{"/third", "/second,/third", "*,/second"} {
		wantCode(t, value, c.setBrokerConfig(h, config.CordonedLogDirs, value), kafka.InvalidRequest)
	}
	wantCode(t, "cordon", c.setBrokerConfig(h, config.CordonedLogDirs, "/second"), kafka.None)
	for _, restart := range []bool{false, true} {
		if restart {
			h.kill()
			h.start()
			c.await("the node is serving", h.serves)
		}
		dirs := c.request(h, &kmsg.DescribeLogDirsRequest{Version: 5}).(*kmsg.DescribeLogDirsResponse).Dirs
		if dirs[0].IsCordoned || !dirs[1].IsCordoned {
			t.Fatalf("cordoned: %v and %v", dirs[0].IsCordoned, dirs[1].IsCordoned)
		}
		wantCode(t, "move", move(0, "/second/logs"), kafka.InvalidReplicaAssignment)
	}
	wantCode(t, "cancel a move", move(1, "/second/logs"), kafka.None)
	wantCode(t, "create", c.createTopic(h, "u", 1), kafka.None)
	h.wantLogDirs("/gregor/logs 0 2 0 1 2, /second/logs 1")
	c.produceToAll()

	wantCode(t, "cordon both", c.setBrokerConfig(h, config.CordonedLogDirs, "/second,/gregor/logs"), kafka.None)
	wantCode(t, "create without a directory", c.createTopic(h, "v", 1), kafka.InvalidReplicationFactor)
	wantCode(t, "uncordon", c.setBrokerConfig(h, config.CordonedLogDirs, ""), kafka.None)
	wantCode(t, "create again", c.createTopic(h, "v", 1), kafka.None)
	wantCode(t, "move again", move(0, "/second"), kafka.None)
}

func TestCordonedNodeGetsNoReplicas(t *testing.T) {
	c := newClusterOfThree(t, 1)
	first := c.hosts[0]
	wantCode(t, "create", c.createTopic(first, "old", 3), kafka.None)
	h := c.addHost()
	h.join(config.Static{config.CordonedLogDirs: "/gregor"}, first)
	c.await("the new node is serving", h.serves)
	id := h.id()
	c.world.Run(2 * time.Minute) // the controller would otherwise move replicas to a new node
	wantCode(t, "create", c.createTopic(first, "t", 3), kafka.None)
	wantCode(t, "too many replicas", c.createTopic(first, "u", 4), kafka.InvalidReplicationFactor)
	if c.holds(id, "old") || c.holds(id, "t") {
		t.Fatal("the cordoned node has replicas")
	}
	reassign := func(replicas ...int32) kafka.ErrorCode {
		r := c.request(first, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 5000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}})
		return kafka.ErrorCode(r.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	wantCode(t, "reassign", reassign(int32(id)), kafka.InvalidReplicaAssignment)
	created := c.request(first, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "u", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(id)}}}}}})
	wantCode(t, "assign", kafka.ErrorCode(created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode), kafka.InvalidReplicaAssignment)
	added := c.request(first, &kmsg.CreatePartitionsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreatePartitionsRequestTopic{{
		Topic: "t", Count: 4, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{
			{Replicas: []int32{int32(first.id()), int32(c.hosts[1].id()), int32(id)}}}}}})
	wantCode(t, "add", kafka.ErrorCode(added.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode), kafka.InvalidReplicaAssignment)

	// A cordoned node keeps its replicas, and the default replication factor counts only the other nodes.
	wantCode(t, "cordon", c.setBrokerConfig(first, config.CordonedLogDirs, "*"), kafka.None)
	wantCode(t, "create", c.createTopic(first, "default", -1), kafka.None)
	if c.holds(first.id(), "default") || !c.holds(first.id(), "t") {
		t.Fatal("cordoning has moved replicas, or has not kept new ones away")
	}
	wantCode(t, "keep a replica", reassign(int32(first.id()), int32(c.hosts[1].id())), kafka.None)

	// A new controller knows about a node that it has never heard from.
	h.kill()
	old := c.controller()
	old.kill()
	old.start()
	c.await("there is a controller", func() bool { return old.serves() && c.controller() != nil })
	wantCode(t, "reassign after a failover", reassign(int32(id)), kafka.InvalidReplicaAssignment)
}

// Earlier releases ignored cordoned.log.dirs, so no value may keep a node from starting.
func TestNodeStartsWithAnyCordon(t *testing.T) {
	for value, problems := range map[string]int{"*": 0, "/gregor": 0, "/elsewhere": 1} {
		c := newCluster(t, 1)
		c.config[config.CordonedLogDirs] = value
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Version = 5
		wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
		var health wire.Health
		wire.Tag(&c.request(c.create(), req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health)
		if len(health.Ignored) != problems {
			t.Errorf("%s: the node reports %v", value, health.Ignored)
		}
	}
}
