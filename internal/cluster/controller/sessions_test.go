package controller

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestRestartedBrokerLeadsItsPartitionsAgain(t *testing.T) {
	c := newCluster(t, 1)
	c.mustCreate(topic("t", 1, 1))
	c.starts[1]++
	before := len(c.log.batches)
	epoch, err := c.register(c.broker(1))
	if err != nil || epoch <= c.epoch[1] {
		t.Fatalf("registered again with epoch %d, %v", epoch, err)
	}
	if len(c.log.batches) != before+1 {
		t.Errorf("registering again wrote %d batches, want 1", len(c.log.batches)-before)
	}
	c.expectPartition("t", 0, "replicas=[1] isr=[] elr=[1] leader=-1/1 epoch=1")
	if _, err := c.heartbeat(Heartbeat{Broker: 1}); !errors.Is(err, kafka.StaleBrokerEpoch) {
		t.Errorf("heartbeat from the old process: %v", err)
	}
	c.epoch[1] = epoch
	if r, err := c.heartbeat(Heartbeat{Broker: 1, Epoch: epoch, Applied: epoch - 1}); err != nil || !r.Fenced || r.CaughtUp {
		t.Errorf("before the broker has caught up: %+v, %v", r, err)
	}
	if r, err := c.heartbeat(Heartbeat{Broker: 1, Epoch: epoch, Applied: epoch, WantFence: true}); err != nil || !r.Fenced || !r.CaughtUp {
		t.Errorf("before the broker is ready: %+v, %v", r, err)
	}
	if r, err := c.heartbeat(Heartbeat{Broker: 1}); err != nil || r.Fenced {
		t.Errorf("when the broker is ready: %+v, %v", r, err)
	}
	c.expectPartition("t", 0, "replicas=[1] isr=[1] elr=[] leader=1/2 epoch=2")
}

func TestRegisterBrokerErrors(t *testing.T) {
	c := newCluster(t, 1)
	c.start(1) // the second start of broker 1
	again, late, copied, other, foreign, old := c.broker(1), c.broker(1), c.broker(1), c.broker(1), c.broker(2), c.broker(2)
	late.BootSequence, late.Incarnation = 1, [16]byte{77}
	copied.Incarnation = [16]byte{78}
	other.BootSequence, other.Directories = 9, []metadata.DirectoryID{{99}}
	old.Features = []metadata.FeatureRange{currentLevel}
	if epoch, err := c.register(again); err != nil || epoch != c.epoch[1] {
		t.Errorf("repeated request: epoch %d, %v", epoch, err)
	}
	for name, b := range map[string]metadata.Broker{"late": late, "copied": copied, "another node with the same id": other} { // any order
		if _, err := c.register(b); !errors.Is(err, kafka.DuplicateBrokerRegistration) {
			t.Errorf("%s: %v", name, err)
		}
	}
	err := errors.New("no response")
	c.RegisterBroker(Registration{Broker: foreign, Cluster: "other cluster"}, func(_ int64, e error) { err = e })
	c.settle()
	if !errors.Is(err, kafka.InconsistentClusterID) {
		t.Errorf("broker from another cluster: %v", err)
	}
	c.updateFeature("group.version", 1, upgrade)
	if _, err := c.register(old); !errors.Is(err, kafka.UnsupportedVersion) {
		t.Errorf("broker without the feature: %v", err)
	}
	c.world.Run(10 * time.Second) // the session expires
	if _, err := c.register(other); err != nil {
		t.Errorf("another disk after the session has expired: %v", err)
	}
}

func TestExpiredSessionFencesBroker(t *testing.T) {
	c := newCluster(t, 3)
	min2 := assigned("t", []int32{1, 2, 3})
	min2.Configs = topic("", 0, 0, "min.insync.replicas", "2").Configs
	c.mustCreate(min2, assigned("alone", []int32{1}))
	for range 9 {
		c.world.Run(time.Second)
		for _, id := range []kafka.NodeID{2, 3} {
			if _, err := c.heartbeat(Heartbeat{Broker: id}); err != nil {
				t.Fatal(err)
			}
		}
	}
	if !c.image().Broker(1).Fenced || c.image().Broker(2).Fenced {
		t.Fatal("only broker 1 should be fenced")
	}
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[2 3] elr=[] leader=2/1 epoch=1")
	c.expectPartition("alone", 0, "replicas=[1] isr=[] elr=[1] leader=-1/1 epoch=1")
	if r, err := c.heartbeat(Heartbeat{Broker: 1}); err != nil || r.Fenced {
		t.Errorf("heartbeat from the fenced broker: %+v, %v", r, err)
	}
	c.expectPartition("alone", 0, "replicas=[1] isr=[1] elr=[] leader=1/2 epoch=2")
	c.expectPartition("t", 0, "replicas=[1 2 3] isr=[2 3] elr=[] leader=2/1 epoch=1")
}

// A node whose process was suspended for a while must not fence itself if no other broker can lead its partitions.
func TestControllerDoesNotFenceItselfWithoutOtherBrokers(t *testing.T) {
	c := newCluster(t, 2)
	c.options.Node = 1
	c.Resign()
	c.Lead(2, c.log)
	c.mustCreate(assigned("t", []int32{1, 2}))
	c.world.Run(time.Minute)
	if c.image().Broker(1).Fenced || !c.image().Broker(2).Fenced {
		t.Error("only broker 2 should be fenced")
	}
	c.expectPartition("t", 0, "replicas=[1 2] isr=[1] elr=[] leader=1/0 epoch=1")
}

// A new controller starts a new session for each broker. It treats an eighth of the session as already elapsed, because
// brokers could not send heartbeats during the election.
func TestNewControllerShortensSessionsByElectionTime(t *testing.T) {
	c := newCluster(t, 1)
	c.world.Run(5 * time.Second)
	c.Resign()
	c.Lead(2, c.log)
	c.world.Run(5 * time.Second)
	if c.image().Broker(1).Fenced {
		t.Error("the broker was fenced 5 s into a 6 s session")
	}
	c.world.Run(time.Second)
	if !c.image().Broker(1).Fenced {
		t.Error("the broker was not fenced when its session expired")
	}
}

func TestControlledShutdownWaitsForOtherBrokers(t *testing.T) {
	c := newCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}))
	r, err := c.heartbeat(Heartbeat{Broker: 1, WantShutdown: true, Epoch: c.epoch[1], Applied: 1 << 40})
	if err != nil || !r.ShouldShutDown {
		t.Errorf("the other broker has applied all metadata: %+v, %v", r, err)
	}
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=1")
	c = newCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}))
	behind := Heartbeat{Broker: 2, Epoch: c.epoch[2], Applied: c.epoch[2]}
	if _, err := c.heartbeat(behind); err != nil {
		t.Fatal(err)
	}
	leaving := Heartbeat{Broker: 1, WantShutdown: true, Epoch: c.epoch[1], Applied: 1 << 40}
	if r, err := c.heartbeat(leaving); err != nil || r.ShouldShutDown {
		t.Errorf("broker 2 has not applied the change: %+v, %v", r, err)
	}
	behind.Applied = 1 << 40
	if _, err := c.heartbeat(behind); err != nil {
		t.Fatal(err)
	}
	if r, err := c.heartbeat(leaving); err != nil || !r.ShouldShutDown {
		t.Errorf("broker 2 has applied the change: %+v, %v", r, err)
	}
}

func TestUnregisterBroker(t *testing.T) {
	c := newCluster(t, 2)
	c.mustCreate(assigned("t", []int32{1, 2}))
	unregister := func(id int32) string {
		req := kmsg.NewPtrUnregisterBrokerRequest()
		req.BrokerID = id
		got := "no response"
		c.UnregisterBroker(req, func(r *kmsg.UnregisterBrokerResponse) { got = kafka.ErrorCode(r.ErrorCode).Error() })
		c.settle()
		return got
	}
	if a, b := unregister(1), unregister(1); a != "NONE" || b != "BROKER_ID_NOT_REGISTERED" {
		t.Errorf("got %s, then %s", a, b)
	}
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/1 epoch=1")
	if _, err := c.heartbeat(Heartbeat{Broker: 1}); !errors.Is(err, kafka.BrokerIDNotRegistered) {
		t.Errorf("heartbeat from the unregistered broker: %v", err)
	}
}

func TestProducerIDBlocksNeverOverlap(t *testing.T) {
	c := newCluster(t, 1)
	allocate := func(epoch int64) (first int64, count int32, err error) {
		c.AllocateProducerIDs(1, epoch, func(f int64, n int32, e error) { first, count, err = f, n, e })
		c.settle()
		return first, count, err
	}
	for n := range int64(3) {
		if first, count, err := allocate(c.epoch[1]); first != n*1000 || count != 1000 || err != nil {
			t.Errorf("block %d starts at %d and has %d ids, %v", n, first, count, err)
		}
	}
	c.Resign()
	c.Lead(2, c.log)
	c.settle()
	if first, _, err := allocate(c.epoch[1]); first != 3000 || err != nil {
		t.Errorf("the new controller's first block starts at %d, %v", first, err)
	}
	if _, _, err := allocate(c.epoch[1] + 1); !errors.Is(err, kafka.StaleBrokerEpoch) {
		t.Errorf("wrong broker epoch: %v", err)
	}
}

func (c *cluster) expect(t *testing.T, got []string, want ...string) {
	t.Helper()
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBrokerThatIsTooOldNeitherRegistersNorIsUnfenced(t *testing.T) {
	c := newCluster(t, 2)
	level := []metadata.FeatureRange{{Name: wire.ConnectorFeature, Max: wire.OldestPeerLevel - 1}}
	joining := c.broker(3)
	joining.Features = level
	if _, err := c.register(joining); !errors.Is(err, kafka.UnsupportedVersion) || !strings.Contains(err.Error(), wire.TooOld) {
		t.Errorf("registration: %v", err)
	}

	stored := *c.image().Broker(2)
	stored.Features = level
	c.store(t, &metadata.RegisterBroker{Broker: stored})
	beat := Heartbeat{Broker: 2, Epoch: c.epoch[2], Applied: 1 << 40}
	if reply, err := c.heartbeat(beat); err != nil || reply.Fenced {
		t.Errorf("while its cluster still runs: %+v, %v", reply, err)
	}
	c.world.Run(10 * time.Second) // the session expires
	if _, err := c.heartbeat(beat); !errors.Is(err, kafka.StaleBrokerEpoch) || !c.image().Broker(2).Fenced {
		t.Errorf("after it was fenced: %v", err)
	}
	c.start(2)
}
