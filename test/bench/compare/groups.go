package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/harness"
)

// groupLeave measures how fast a large group using the consumer protocol (KIP-848) reassigns the partitions of a member
// that leaves.
func (b builder) groupLeave() workload {
	const members, partitions = 200, 2000
	return workload{name: "consumer-group-leave", columns: []string{"join_s", "leave_s", "heartbeats", "moved", "cpu_percent"}, rehearse: true,
		what: fmt.Sprintf("A group of %d members that use the consumer protocol, and a topic with %d partitions. "+
			"join_s is the time until all members have their partitions. Then one member leaves. leave_s is the "+
			"time until the remaining members have taken over its partitions, and heartbeats is the same time in "+
			"heartbeat intervals. moved is the number of partitions that the remaining members had to give up. "+
			"They keep all their other partitions. cpu_percent is the broker's CPU usage while the group is "+
			"stable.", members, partitions),
		run: func(r *cluster, _ time.Duration) (figures, error) {
			name := r.newName("group")
			if err := r.createTopic(name, topicSpec{partitions: partitions}); err != nil {
				return nil, err
			}
			if err := findCoordinator(r.addr(), name); err != nil {
				return nil, err
			}
			g := &heartbeatGroup{addr: r.addr(), name: name, owners: map[int32]string{}, done: make(chan struct{})}
			defer g.stop()
			leave, began := make(chan struct{}), time.Now()
			g.join("member-000", leave)
			for i := 1; i < members; i++ {
				g.join(fmt.Sprintf("member-%03d", i), nil)
			}
			if err := g.waitUntilAssigned(partitions, members); err != nil {
				return nil, err
			}
			f := figures{"join_s": time.Since(began).Seconds()}
			time.Sleep(2 * g.interval()) // until the last members have reached the newest epoch
			before := r.cpu()
			time.Sleep(g.interval())
			f["cpu_percent"] = (r.cpu() - before) / g.interval().Seconds() * 100
			g.mu.Lock()
			g.moved = 0
			g.mu.Unlock()
			began = time.Now()
			close(leave)
			if err := g.waitUntilAssigned(partitions, members-1); err != nil {
				return nil, err
			}
			f["leave_s"] = time.Since(began).Seconds()
			f["heartbeats"] = f["leave_s"] / g.interval().Seconds()
			g.mu.Lock()
			f["moved"] = float64(g.moved)
			g.mu.Unlock()
			return f, nil
		}}
}

// findCoordinator waits until the group has a coordinator.
func findCoordinator(addr, group string) error {
	return harness.AwaitEvery(context.Background(), 100*time.Millisecond, time.Minute, func() error {
		find := kmsg.NewPtrFindCoordinatorRequest()
		find.Version, find.CoordinatorKeys = 4, []string{group}
		coordinator := kmsg.NewPtrFindCoordinatorResponse()
		if err := call(addr, find, coordinator); err != nil {
			return harness.Permanent(err)
		}
		describe := kmsg.NewPtrConsumerGroupDescribeRequest()
		describe.Groups = []string{group}
		described := kmsg.NewPtrConsumerGroupDescribeResponse()
		if err := call(addr, describe, described); err != nil {
			return harness.Permanent(err)
		}
		if code := described.Groups[0].ErrorCode; code != 69 { // GROUP_ID_NOT_FOUND: the coordinator has loaded its groups
			return fmt.Errorf("the group has no coordinator: error %d", code)
		}
		return nil
	})
}

// heartbeatGroup is a group whose members send heartbeats and acknowledge their assignments, but do not read records.
type heartbeatGroup struct {
	addr string
	name string // of the group and of its topic
	done chan struct{}
	all  sync.WaitGroup

	mu       sync.Mutex
	owners   map[int32]string // member ids by partition
	moved    int              // how many partitions members have given up without leaving
	every    time.Duration    // the heartbeat interval
	firstErr error
}

func (g *heartbeatGroup) stop() {
	close(g.done)
	g.all.Wait()
}

func (g *heartbeatGroup) interval() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.every
}

// join starts a member. The member leaves the group when the leave channel is closed.
func (g *heartbeatGroup) join(id string, leave chan struct{}) {
	g.all.Go(func() {
		if err := g.runMember(id, leave); err != nil {
			g.mu.Lock()
			g.firstErr = errors.Join(g.firstErr, err)
			g.mu.Unlock()
		}
	})
}

// waitUntilAssigned waits until all partitions are assigned, and the given number of members each own at least one
// partition.
func (g *heartbeatGroup) waitUntilAssigned(partitions, members int) error {
	return harness.AwaitEvery(context.Background(), 10*time.Millisecond, 2*time.Minute, func() error {
		g.mu.Lock()
		assigned, err := len(g.owners), g.firstErr
		owners := map[string]bool{}
		for _, owner := range g.owners {
			owners[owner] = true
		}
		g.mu.Unlock()
		if err != nil {
			return harness.Permanent(err)
		}
		if assigned != partitions || len(owners) != members {
			return fmt.Errorf("the group's %d members were not assigned all %d partitions", members, partitions)
		}
		return nil
	})
}

// runMember sends a member's heartbeats until the group is stopped or the member leaves.
func (g *heartbeatGroup) runMember(id string, leave chan struct{}) error {
	conn, err := net.Dial("tcp", g.addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, g.name, id, 60_000
	req.SubscribedTopicNames, req.Topics = []string{g.name}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for {
		resp := kmsg.NewPtrConsumerGroupHeartbeatResponse()
		if err := exchange(conn, req, resp); err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return fmt.Errorf("heartbeat: error %d", resp.ErrorCode)
		}
		if req.MemberEpoch < 0 {
			return nil
		}
		next := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		next.Version, next.Group, next.MemberID, next.MemberEpoch = 1, req.Group, id, resp.MemberEpoch
		wait := time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond
		if resp.Assignment != nil {
			for _, t := range resp.Assignment.Topics {
				next.Topics = append(next.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: t.TopicID, Partitions: t.Partitions})
			}
			if next.Topics == nil {
				next.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
			}
			wait = 0 // like the Java client, acknowledge a new assignment immediately
		}
		g.setOwned(id, resp, wait)
		req = next
		select {
		case <-g.done:
			return nil
		case <-leave:
			req.MemberEpoch, req.Topics = -1, nil
			g.release(id)
		case <-time.After(wait):
		}
	}
}

func (g *heartbeatGroup) setOwned(id string, resp *kmsg.ConsumerGroupHeartbeatResponse, wait time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if wait > 0 {
		g.every = wait
	}
	if resp.Assignment == nil {
		return
	}
	assigned := map[int32]bool{}
	for _, t := range resp.Assignment.Topics {
		for _, p := range t.Partitions {
			assigned[p], g.owners[p] = true, id
		}
	}
	for p, owner := range g.owners {
		if owner == id && !assigned[p] {
			delete(g.owners, p)
			g.moved++
		}
	}
}

func (g *heartbeatGroup) release(id string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for p, owner := range g.owners {
		if owner == id {
			delete(g.owners, p)
		}
	}
}
