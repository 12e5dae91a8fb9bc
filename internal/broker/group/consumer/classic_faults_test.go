package consumer_test

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/group"
	"github.com/gregorhq/gregor/internal/broker/group/grouptest"
	"github.com/gregorhq/gregor/internal/broker/group/member"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// TestGroupStabilizesAfterFaults runs consumers of all protocol versions, which crash and restart while the
// coordinator moves and its log stalls. A consumer must only receive assignments for its own generation. After the
// faults, all running consumers must be in one stable generation.
func TestGroupStabilizesAfterFaults(t *testing.T) {
	t.Parallel()
	for seed := range uint64(40) {
		world := sim.New(seed)
		rng := rand.New(rand.NewPCG(seed, 9))
		log := &grouptest.Log{Epoch: 1, Later: func(f func()) { world.Schedule(time.Duration(rng.IntN(20))*time.Millisecond, f) }}
		s := group.NewService(world, defaultConfig(), grouptest.FixedTopics(1), slog.New(slog.DiscardHandler))
		s.Elect(0, 1, log)
		consumers := make([]*classicClient, 6)
		for i := range consumers {
			c := &classicClient{t: t, world: world, service: s, name: fmt.Sprint("c", i), version: int16(rng.IntN(10)), seed: seed}
			if i < 2 {
				c.instance, c.version = kmsg.StringPtr(c.name), int16(5+rng.IntN(5))
			}
			consumers[i] = c
			c.start()
		}
		for range 100 {
			world.Run(time.Duration(rng.IntN(10_000)) * time.Millisecond)
			switch rng.IntN(4) {
			case 0:
				log.Depose()
				s.Elect(0, log.Epoch, log)
			case 1:
				log.Held = !log.Held
				log.Commit()
			case 2:
				consumers[rng.IntN(len(consumers))].start()
			case 3:
				consumers[rng.IntN(len(consumers))].crash()
			}
		}
		log.Held = false
		log.Commit()
		world.Run(15 * time.Minute)
		running := 0
		for _, c := range consumers {
			if c.process%2 == 0 {
				continue
			}
			running++
			if c.generation != consumers[firstRunning(consumers)].generation || c.assignment == "" {
				t.Fatalf("seed %d: %s is in generation %d with assignment %q", seed, c.name, c.generation, c.assignment)
			}
		}
		var members int
		s.DescribeGroups(&kmsg.DescribeGroupsRequest{Groups: []string{"g"}}, func(r *kmsg.DescribeGroupsResponse) {
			members = len(r.Groups[0].Members)
		})
		world.Run(time.Second)
		if members != running {
			t.Fatalf("seed %d: %d members, but %d running consumers", seed, members, running)
		}
	}
}

func firstRunning(consumers []*classicClient) int {
	for i, c := range consumers {
		if c.process%2 == 1 {
			return i
		}
	}
	return 0
}

// classicClient is a well-behaved member of group g. c.process is odd while the consumer is running.
type classicClient struct {
	t          *testing.T
	world      *sim.World
	service    *group.Service
	seed       uint64
	name       string
	instance   *string
	version    int16
	process    int
	id         string
	generation int32
	assignment string
}

// start starts a new process, without the state of the previous one.
func (c *classicClient) start() {
	c.process += 1 + c.process%2
	c.id, c.generation, c.assignment = "", -1, ""
	c.join()
}

func (c *classicClient) crash() {
	if c.process%2 == 1 {
		c.process++
	}
}

// currentOnly wraps a reply. It ignores responses to requests that the consumer sent before it last crashed or
// restarted, and fails the test if a request gets more than one response.
func currentOnly[T any](c *classicClient, f func(T)) func(T) {
	process, answered := c.process, false
	return func(resp T) {
		if answered {
			c.t.Fatalf("seed %d: %s was answered twice", c.seed, c.name)
		}
		answered = true
		if c.process == process {
			f(resp)
		}
	}
}

func (c *classicClient) soon(d time.Duration, f func()) {
	process := c.process
	c.world.Schedule(d, func() {
		if c.process == process {
			f()
		}
	})
}

func (c *classicClient) join() {
	c.assignment = ""
	req := kmsg.NewPtrJoinGroupRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID = c.version, "g", c.id, c.instance
	req.ProtocolType, req.SessionTimeoutMillis, req.RebalanceTimeoutMillis = "consumer", 10_000, 30_000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name = "range"
	req.Protocols = append(req.Protocols, p)
	c.service.JoinGroup(member.Client{ID: c.name}, req, currentOnly(c, func(resp *kmsg.JoinGroupResponse) {
		switch code := kafka.ErrorCode(resp.ErrorCode); code {
		case kafka.None:
			c.id, c.generation = resp.MemberID, resp.Generation
			c.sync(resp)
		case kafka.MemberIDRequired:
			c.id = resp.MemberID
			c.join()
		default:
			c.failed(code)
		}
	}))
}

// key returns the id by which the leader identifies a member. For a static member, this is the instance id, which stays
// the same when the member id changes.
func key(id string, instance *string) string {
	if instance != nil {
		return *instance
	}
	return id
}

func (c *classicClient) sync(joined *kmsg.JoinGroupResponse) {
	req := kmsg.NewPtrSyncGroupRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID = 5, "g", c.id, c.instance
	req.Generation, req.ProtocolType, req.Protocol = c.generation, kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	if !joined.SkipAssignment {
		for _, m := range joined.Members {
			a := kmsg.NewSyncGroupRequestGroupAssignment()
			a.MemberID = m.MemberID
			a.MemberAssignment = fmt.Appendf(nil, "%d/%s", c.generation, key(m.MemberID, m.InstanceID))
			req.GroupAssignment = append(req.GroupAssignment, a)
		}
	}
	c.service.SyncGroup(req, currentOnly(c, func(resp *kmsg.SyncGroupResponse) {
		if code := kafka.ErrorCode(resp.ErrorCode); code != kafka.None {
			c.failed(code)
			return
		}
		c.assignment = string(resp.MemberAssignment)
		if want := fmt.Sprintf("%d/%s", c.generation, key(c.id, c.instance)); c.assignment != want {
			c.t.Fatalf("seed %d: %s is assigned %q, want %q", c.seed, c.name, c.assignment, want)
		}
		c.soon(3*time.Second, c.heartbeat)
	}))
}

func (c *classicClient) heartbeat() {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.InstanceID, req.Generation = 4, "g", c.id, c.instance, c.generation
	c.service.Heartbeat(req, currentOnly(c, func(resp *kmsg.HeartbeatResponse) {
		if code := kafka.ErrorCode(resp.ErrorCode); code != kafka.None {
			c.failed(code)
			return
		}
		c.soon(3*time.Second, c.heartbeat)
	}))
}

func (c *classicClient) failed(code kafka.ErrorCode) {
	switch code {
	case kafka.UnknownMemberID:
		c.id, c.generation = "", -1
		fallthrough
	case kafka.RebalanceInProgress, kafka.IllegalGeneration:
		c.soon(0, c.join)
	case kafka.NotCoordinator, kafka.CoordinatorLoadInProgress, kafka.CoordinatorNotAvailable:
		c.soon(500*time.Millisecond, c.join)
	case kafka.FencedInstanceID:
		// The consumer got its member id in a generation that was never written to the log, so the new coordinator
		// still has the previous id for this instance. A Kafka consumer stops on this error and has to be restarted, so
		// the test restarts it.
		c.soon(time.Second, c.start)
	default:
		c.t.Fatalf("seed %d: %s received %v", c.seed, c.name, code)
	}
}
