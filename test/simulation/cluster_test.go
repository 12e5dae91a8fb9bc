package simulation

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// newSingleNode returns a simulation of one running node, with the topic "plain" and without faults.
func newSingleNode(t testing.TB) *simulation {
	s := newSimulation(1, Options{})
	s.addHosts(1)
	s.configure(s.drawConfig())
	setup := newSetup(s, map[string]int{"plain": 2})
	s.hosts[0].start()
	setup.start()
	if !s.runUntil(10*time.Second, setup.idle) {
		t.Fatal("the node did not start within 10 s")
	}
	return s
}

func TestTopicCreatedOnFullDiskWorksAfterSpaceIsFreed(t *testing.T) {
	s := newSingleNode(t)
	s.hosts[0].faults.fullDir = "/logs/"
	created := false
	newClient(s, "admin").createTopic("late", 1, nil, func(id kafka.TopicID) {
		created = true
		s.model.topics["late"] = &topic{name: "late", id: id, partitions: 1}
	})
	if !s.runUntil(5*time.Second, func() bool { return created }) {
		t.Fatal("the topic was not created")
	}
	newProducer(s, "producer", true, -1, partitionsOf("late", 1)...).start()
	s.runFor(2 * time.Second)
	if n := s.counts["records acknowledged"]; n > 0 {
		t.Fatalf("%d records were acknowledged while the disk was full", n)
	}
	s.hosts[0].faults.fullDir = ""
	if !s.runUntil(3*time.Second, func() bool { return s.counts["records acknowledged"] > 0 }) {
		t.Fatal("no record was acknowledged within 3 s of freeing disk space")
	}
}

func TestNodeStoppedWhileJoiningCanJoinLater(t *testing.T) {
	s := newSimulation(1, Options{})
	s.addHosts(2)
	s.configure(config.Static{})
	s.hosts[1].start() // it cannot join yet, because no other node is running
	s.runFor(time.Second)
	first := s.hosts[1].process
	s.hosts[1].restart()
	if !s.runUntil(time.Second, func() bool { return s.hosts[1].process != nil && s.hosts[1].process != first }) {
		t.Fatal("the host did not start another process")
	}
	s.hosts[0].start()
	if !s.runUntil(10*time.Second, s.serving) {
		t.Fatalf("the cluster did not start: %s", s.unfinished())
	}
}

// TestMetadataDoesNotNameDeadLeader kills the leader of a partition and immediately asks the other nodes for the
// leader, before the controller has fenced the dead node. If they still returned the dead node, a client would spend
// seconds trying to connect to it.
func TestMetadataDoesNotNameDeadLeader(t *testing.T) {
	for seed := range uint64(5) {
		s := newSimulation(seed, Options{})
		s.addHosts(3)
		s.configure(config.Static{})
		s.startCluster()
		client, created := newClient(s, "client"), false
		client.createTopic("t", 1, nil, func(kafka.TopicID) { created = true })
		if !s.runUntil(10*time.Second, func() bool { return created && s.outOfSync() == "" }) {
			t.Fatal("the topic was not created")
		}
		s.runFor(2 * time.Second) // let all followers start fetching
		dead := s.hosts[s.anyImage().Partition("t", 0).Leader]
		dead.kill("to test the metadata of the other nodes")
		s.runFor(30 * time.Millisecond) // let the other nodes notice the broken connections
		responses := 0
		for _, other := range s.hosts {
			if other == dead {
				continue
			}
			request := kmsg.NewPtrMetadataRequest()
			topic := kmsg.NewMetadataRequestTopic()
			topic.Topic = kmsg.StringPtr("t")
			request.Topics = append(request.Topics, topic)
			newClient(s, "client").call(other, request, 12, func(r kmsg.Response) {
				responses++
				if r == nil {
					t.Errorf("seed %d: no response from node %d", seed, other.number)
					return
				}
				if leader := r.(*kmsg.MetadataResponse).Topics[0].Partitions[0].Leader; leader == int32(dead.number) {
					t.Errorf("seed %d: node %d returned the dead node %d as the leader", seed, other.number, leader)
				}
			})
		}
		if !s.runUntil(5*time.Second, func() bool { return responses == 2 }) {
			t.Errorf("seed %d: got %d responses, want 2", seed, responses)
		}
	}
}
