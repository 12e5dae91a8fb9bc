package node_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func setBrokerConfig(c *nodetest.Cluster, h *nodetest.Host, key, value string) kafka.ErrorCode {
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(h.ID())),
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}}}}}
	return kafka.ErrorCode(c.Request(h, req).(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode)
}

// holds reports whether the controller has assigned any replica of a topic to a node.
func holds(c *nodetest.Cluster, id kafka.NodeID, topic string) bool {
	for _, p := range c.Controller().Node().Image().Topic(topic).Partitions {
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
	h := c.Hosts[0]
	move := func(partition int32, dir string) kafka.ErrorCode {
		r := c.Request(h, &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: dir,
			Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "t", Partitions: []int32{partition}}}}}})
		return kafka.ErrorCode(r.(*kmsg.AlterReplicaLogDirsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	for _, value := range []string{"/third", "/second,/third", "*,/second"} {
		wantCode(t, value, setBrokerConfig(c, h, config.CordonedLogDirs, value), kafka.InvalidRequest)
	}
	wantCode(t, "cordon", setBrokerConfig(c, h, config.CordonedLogDirs, "/second"), kafka.None)
	for _, restart := range []bool{false, true} {
		if restart {
			h.Kill()
			h.Start()
			c.Await("the node is serving", h.Serves)
		}
		dirs := c.Request(h, &kmsg.DescribeLogDirsRequest{Version: 5}).(*kmsg.DescribeLogDirsResponse).Dirs
		if dirs[0].IsCordoned || !dirs[1].IsCordoned {
			t.Fatalf("cordoned: %v and %v", dirs[0].IsCordoned, dirs[1].IsCordoned)
		}
		wantCode(t, "move", move(0, "/second/logs"), kafka.InvalidReplicaAssignment)
	}
	wantCode(t, "cancel a move", move(1, "/second/logs"), kafka.None)
	wantCode(t, "create", c.CreateTopic(h, "u", 1), kafka.None)
	wantLogDirs(h, "/gregor/logs 0 2 0 1 2, /second/logs 1")
	produceToAll(c)

	wantCode(t, "cordon both", setBrokerConfig(c, h, config.CordonedLogDirs, "/second,/gregor/logs"), kafka.None)
	wantCode(t, "create without a directory", c.CreateTopic(h, "v", 1), kafka.InvalidReplicationFactor)
	wantCode(t, "uncordon", setBrokerConfig(c, h, config.CordonedLogDirs, ""), kafka.None)
	wantCode(t, "create again", c.CreateTopic(h, "v", 1), kafka.None)
	wantCode(t, "move again", move(0, "/second"), kafka.None)
}

func TestCordonedNodeGetsNoReplicas(t *testing.T) {
	c := nodetest.NewClusterOfThree(t, 1)
	first := c.Hosts[0]
	wantCode(t, "create", c.CreateTopic(first, "old", 3), kafka.None)
	h := c.AddHost()
	h.Join(config.Static{config.CordonedLogDirs: "/gregor"}, first)
	c.Await("the new node is serving", h.Serves)
	id := h.ID()
	c.World.Run(2 * time.Minute) // the controller would otherwise move replicas to a new node
	wantCode(t, "create", c.CreateTopic(first, "t", 3), kafka.None)
	wantCode(t, "too many replicas", c.CreateTopic(first, "u", 4), kafka.InvalidReplicationFactor)
	if holds(c, id, "old") || holds(c, id, "t") {
		t.Fatal("the cordoned node has replicas")
	}
	reassign := func(replicas ...int32) kafka.ErrorCode {
		r := c.Request(first, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 5000, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}}}}})
		return kafka.ErrorCode(r.(*kmsg.AlterPartitionAssignmentsResponse).Topics[0].Partitions[0].ErrorCode)
	}
	wantCode(t, "reassign", reassign(int32(id)), kafka.InvalidReplicaAssignment)
	created := c.Request(first, &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 5000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "u", NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{int32(id)}}}}}})
	wantCode(t, "assign", kafka.ErrorCode(created.(*kmsg.CreateTopicsResponse).Topics[0].ErrorCode), kafka.InvalidReplicaAssignment)
	added := c.Request(first, &kmsg.CreatePartitionsRequest{TimeoutMillis: 5000, Topics: []kmsg.CreatePartitionsRequestTopic{{
		Topic: "t", Count: 4, Assignment: []kmsg.CreatePartitionsRequestTopicAssignment{
			{Replicas: []int32{int32(first.ID()), int32(c.Hosts[1].ID()), int32(id)}}}}}})
	wantCode(t, "add", kafka.ErrorCode(added.(*kmsg.CreatePartitionsResponse).Topics[0].ErrorCode), kafka.InvalidReplicaAssignment)

	// A cordoned node keeps its replicas, and the default replication factor counts only the other nodes.
	wantCode(t, "cordon", setBrokerConfig(c, first, config.CordonedLogDirs, "*"), kafka.None)
	wantCode(t, "create", c.CreateTopic(first, "default", -1), kafka.None)
	if holds(c, first.ID(), "default") || !holds(c, first.ID(), "t") {
		t.Fatal("cordoning has moved replicas, or has not kept new ones away")
	}
	wantCode(t, "keep a replica", reassign(int32(first.ID()), int32(c.Hosts[1].ID())), kafka.None)

	// A new controller knows about a node that it has never heard from.
	h.Kill()
	old := c.Controller()
	old.Kill()
	old.Start()
	c.Await("there is a controller", func() bool { return old.Serves() && c.Controller() != nil })
	wantCode(t, "reassign after a failover", reassign(int32(id)), kafka.InvalidReplicaAssignment)
}

// Earlier releases ignored cordoned.log.dirs, so no value may keep a node from starting.
func TestNodeStartsWithAnyCordon(t *testing.T) {
	for value, problems := range map[string]int{"*": 0, "/gregor": 0, "/elsewhere": 1} {
		c := nodetest.NewCluster(t, 1)
		c.Config[config.CordonedLogDirs] = value
		req := kmsg.NewPtrDescribeLogDirsRequest()
		req.Version = 5
		wire.SetTag(&req.UnknownTags, wire.HealthTag, true)
		var health wire.Health
		wire.Tag(&c.Request(c.Create(), req).(*kmsg.DescribeLogDirsResponse).UnknownTags, wire.HealthTag, &health)
		if len(health.Ignored) != problems {
			t.Errorf("%s: the node reports %v", value, health.Ignored)
		}
	}
}
