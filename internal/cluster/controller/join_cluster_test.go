package controller

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

func (c *cluster) assignNodeID(a JoinRequest) (node kafka.NodeID, err error) {
	err = errors.New("no response")
	c.AssignNodeID(a, func(n kafka.NodeID, failed error) { node, err = n, failed })
	c.settle()
	return node, err
}

func TestAssignNodeID(t *testing.T) {
	c := newCluster(t, 2)
	for _, want := range []struct {
		raft uint64
		id   kafka.NodeID
	}{{71, 3}, {72, 4}, {71, 3}, {72, 4}} {
		if id, err := c.assignNodeID(JoinRequest{Node: kafka.NoNode, RaftID: want.raft}); err != nil || id != want.id {
			t.Errorf("raft id %d: got node id %d, %v", want.raft, id, err)
		}
	}
	if _, err := c.assignNodeID(JoinRequest{Node: 3, RaftID: 73}); !errors.Is(err, kafka.DuplicateBrokerRegistration) {
		t.Errorf("reserved id: %v", err)
	}
	if _, err := c.assignNodeID(JoinRequest{Node: 1, RaftID: 73}); !errors.Is(err, kafka.DuplicateBrokerRegistration) || !strings.Contains(err.Error(), "--node-id") {
		t.Errorf("id in use: %v", err)
	}
	if _, err := c.assignNodeID(JoinRequest{Cluster: "another", Node: kafka.NoNode}); !errors.Is(err, kafka.InconsistentClusterID) {
		t.Errorf("id of another cluster: %v", err)
	}
	c.world.Run(2 * reservationTime)
	c.start(1)
	c.start(2)
	if id, err := c.assignNodeID(JoinRequest{Node: kafka.NoNode, RaftID: 74}); err != nil || id != 3 {
		t.Errorf("after the reservation expired: got node id %d, %v", id, err)
	}
}

func TestEmptyDiskIsRejectedIfOldDiskHeldOnlyCopy(t *testing.T) {
	c := newCluster(t, 3)
	c.mustCreate(topic("copied", 1, 3))
	c.mustCreate(assigned("alone", []int32{2}))
	c.world.Run(10 * time.Second) // all sessions expire
	c.start(1)
	c.start(3)
	_, err := c.assignNodeID(JoinRequest{Node: 2, RaftID: 9})
	if !errors.Is(err, kafka.InvalidRegistration) || !strings.Contains(err.Error(), "alone-0") || !strings.Contains(err.Error(), "gregor cluster remove 2") {
		t.Fatalf("AssignNodeID with an empty disk: %v", err)
	}
	wiped := c.broker(2)
	wiped.Incarnation, wiped.Directories = [16]byte{99}, []metadata.DirectoryID{{22}}
	if _, err := c.register(wiped); !errors.Is(err, kafka.InvalidRegistration) {
		t.Fatalf("RegisterBroker with an empty disk: %v", err)
	}
	remove := kmsg.NewPtrUnregisterBrokerRequest()
	remove.BrokerID = 2
	c.UnregisterBroker(remove, func(r *kmsg.UnregisterBrokerResponse) {
		if r.ErrorCode != 0 {
			t.Error(kafka.ErrorCode(r.ErrorCode))
		}
	})
	c.settle()
	p := c.image().Partition("copied", 0)
	for _, list := range [][]kafka.NodeID{p.ISR, p.ELR} {
		for _, id := range list {
			if id == 2 {
				t.Errorf("an unregistered broker is still in the ISR or ELR: %+v", p)
			}
		}
	}
	if id, err := c.assignNodeID(JoinRequest{Node: 2, RaftID: 9}); err != nil || id != 2 {
		t.Fatalf("after UnregisterBroker: got node id %d, %v", id, err)
	}
	if _, err := c.register(wiped); err != nil {
		t.Fatal(err)
	}
}

func TestReplicasOnReplacedDiskAreNotEligible(t *testing.T) {
	c := newCluster(t, 2)
	manual := assigned("t", []int32{1, 2})
	manual.Configs = topic("t", 1, 2, "min.insync.replicas", "2").Configs
	c.mustCreate(manual)
	c.world.Run(10 * time.Second)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[] elr=[1 2] leader=-1/2 epoch=2")
	wiped := c.broker(1)
	wiped.Incarnation, wiped.Directories = [16]byte{99}, []metadata.DirectoryID{{11}}
	epoch, err := c.register(wiped)
	if err != nil {
		t.Fatal(err)
	}
	if r, err := c.heartbeat(Heartbeat{Broker: 1, Epoch: epoch, Applied: epoch}); err != nil || r.Fenced {
		t.Fatalf("%+v, %v", r, err)
	}
	c.expectPartition("t", 0, "replicas=[1 2] isr=[] elr=[2] leader=-1/2 epoch=3")
	c.start(2)
	c.expectPartition("t", 0, "replicas=[1 2] isr=[2] elr=[] leader=2/3 epoch=4")
}

func TestSuspectedBrokerIsFencedWithoutHeartbeat(t *testing.T) {
	c := newCluster(t, 2)
	fenced := func() bool { return c.image().Broker(2).Fenced }
	c.Suspect(2)
	c.world.Run(suspectTimeout / 2)
	c.heartbeat(Heartbeat{Broker: 2})
	c.world.Run(suspectTimeout)
	if fenced() {
		t.Fatal("the broker was fenced despite its heartbeat")
	}
	c.Suspect(2)
	c.Suspect(2)
	c.Suspect(7)
	c.world.Run(suspectTimeout + time.Millisecond)
	if !fenced() || c.image().Broker(1).Fenced {
		t.Fatal("want only the suspected broker to be fenced")
	}
	c.start(2)
	c.world.Run(suspectTimeout)
	if fenced() {
		t.Fatal("the restarted broker was fenced")
	}
}

func TestSuspectTimeoutAdaptsToHeartbeatInterval(t *testing.T) {
	c := newCluster(t, 2)
	for range 30 { // a slow network
		c.world.Run(2 * suspectTimeout)
		c.heartbeat(Heartbeat{Broker: 2})
	}
	c.Suspect(2)
	c.world.Run(2 * suspectTimeout)
	c.heartbeat(Heartbeat{Broker: 2})
	c.world.Run(2 * suspectTimeout)
	if c.image().Broker(2).Fenced {
		t.Error("the broker was fenced although its heartbeats arrived at the usual interval")
	}
	c.Suspect(2)
	c.world.Run(maxSuspectTimeout + time.Millisecond)
	if !c.image().Broker(2).Fenced {
		t.Error("the broker stopped sending heartbeats but was not fenced")
	}
}

func TestRemoveAndAddRaftVoter(t *testing.T) {
	c := newCluster(t, 0)
	for id := range kafka.NodeID(2) {
		c.starts[id+1]++
		b := c.broker(id + 1)
		b.RaftID = uint64(id) + 100
		epoch, err := c.register(b)
		if err != nil {
			t.Fatal(err)
		}
		c.epoch[id+1] = epoch
		c.heartbeat(Heartbeat{Broker: id + 1})
	}
	remove := func(id int32, want kafka.ErrorCode) {
		t.Helper()
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.VoterID = id
		c.RemoveRaftVoter(req, func(r *kmsg.RemoveRaftVoterResponse) {
			if r.ErrorCode != want.Code() {
				t.Errorf("removing node %d: got %v", id, kafka.ErrorCode(r.ErrorCode))
			}
		})
		c.settle()
	}
	remove(3, kafka.VoterNotFound)
	remove(2, kafka.None)
	remove(1, kafka.InvalidRequest) // no voter would be left
	c.starts[2]++
	again := c.broker(2)
	again.RaftID = 101
	if _, err := c.register(again); err != nil {
		t.Fatal(err)
	}
	if !c.image().Broker(2).ExcludedFromQuorum {
		t.Error("the broker is no longer excluded from the quorum after a restart")
	}
	add := kmsg.NewPtrAddRaftVoterRequest()
	add.VoterID, add.VoterDirectoryID = 2, [16]byte{2}
	c.AddRaftVoter(add, func(r *kmsg.AddRaftVoterResponse) {
		if r.ErrorCode != 0 {
			t.Error(kafka.ErrorCode(r.ErrorCode))
		}
	})
	c.settle()
	if c.image().Broker(2).ExcludedFromQuorum {
		t.Error("the broker is still excluded")
	}
}

func TestServeBrokerRequests(t *testing.T) {
	c := newCluster(t, 0)
	b := metadata.Broker{ID: 5, BootSequence: 9, Incarnation: [16]byte{1}, Rack: "r", RaftID: 77, Directories: []metadata.DirectoryID{{3}},
		Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "h", Port: 1}}, Features: c.broker(5).Features}
	serve := func(request kmsg.Request) (response kmsg.Response) {
		t.Helper()
		again := kmsg.RequestForKey(request.Key())
		again.SetVersion(request.GetVersion())
		if err := again.ReadFrom(request.AppendTo(nil)); err != nil {
			t.Fatal(err)
		}
		if !c.Serve(again, func(r kmsg.Response) { response = r }) {
			t.Fatalf("Serve does not accept %T", request)
		}
		c.settle()
		return response
	}
	epoch, err := RegistrationReply(serve(RegistrationRequest(Registration{Broker: b, Cluster: "c"})).(*kmsg.BrokerRegistrationResponse))
	if err != nil {
		t.Fatal(err)
	}
	want := b
	want.Epoch, want.Fenced = epoch, true
	if got := c.image().Broker(5); got == nil || !equalBrokers(*got, want) {
		t.Errorf("registered as %+v, want %+v", got, want)
	}
	if _, err := RegistrationReply(serve(RegistrationRequest(Registration{Broker: b, Cluster: "another"})).(*kmsg.BrokerRegistrationResponse)); !errors.Is(err, kafka.InconsistentClusterID) || !strings.Contains(err.Error(), "cluster") {
		t.Errorf("unexpected error: %v", err)
	}
	beat := kmsg.NewPtrBrokerHeartbeatRequest()
	beat.BrokerID, beat.BrokerEpoch, beat.CurrentMetadataOffset = 5, epoch, epoch
	if r := serve(beat).(*kmsg.BrokerHeartbeatResponse); r.ErrorCode != 0 || r.IsFenced || !r.IsCaughtUp {
		t.Errorf("heartbeat: got %+v", r)
	}
	ids := kmsg.NewPtrAllocateProducerIDsRequest()
	ids.BrokerID, ids.BrokerEpoch = 5, epoch
	if r := serve(ids).(*kmsg.AllocateProducerIDsResponse); r.ErrorCode != 0 || r.ProducerIDLen != producerIDBlock {
		t.Errorf("producer ids: got %+v", r)
	}
	if c.Serve(kmsg.NewPtrMetadataRequest(), func(kmsg.Response) {}) {
		t.Error("Serve accepts a Metadata request")
	}
}

func equalBrokers(a, b metadata.Broker) bool {
	same := a.ID == b.ID && a.Epoch == b.Epoch && a.BootSequence == b.BootSequence && a.Incarnation == b.Incarnation && a.Rack == b.Rack &&
		a.RaftID == b.RaftID && a.Fenced == b.Fenced && len(a.Endpoints) == len(b.Endpoints) && len(a.Features) == len(b.Features)
	return same && a.Endpoints[0] == b.Endpoints[0] && sameDirectories(&a, &b)
}

func TestInvitationsAreUsedOnce(t *testing.T) {
	c := newCluster(t, 0)
	join := func(raft uint64, machine byte) JoinRequest {
		return JoinRequest{Node: kafka.NoNode, RaftID: raft, Machine: [32]byte{machine}}
	}
	revoke := JoinRequest{RaftID: 8, Revoke: true}
	for _, s := range []struct {
		name    string
		request JoinRequest
		want    string // substring of the expected error
	}{
		{"first machine", join(7, 1), ""}, {"second machine", join(7, 2), "has been used"}, {"first machine again", join(7, 1), ""},
		{"revoke", revoke, ""}, {"revoke again", revoke, ""}, {"revoked", join(8, 1), "was revoked"},
		{"revoke after use", JoinRequest{RaftID: 7, Revoke: true}, "has been used"},
	} {
		if _, err := c.assignNodeID(s.request); (err == nil) != (s.want == "") || err != nil && !strings.Contains(err.Error(), s.want) {
			t.Errorf("%s: %v", s.name, err)
		}
	}
	c.world.Run(invitationMemory + time.Second)
	if _, err := c.assignNodeID(join(9, 1)); err != nil {
		t.Fatal(err)
	}
	remembered := 0
	c.image().Invitations(func(*metadata.InvitationRecord) bool {
		remembered++
		return true
	})
	if remembered != 1 {
		t.Errorf("the cluster remembers %d invitations", remembered)
	}
}

// A running node in an open (not yet secured) cluster can use an invitation to obtain its certificate. Once a node is
// secure, no machine can join with that node's id.
func TestOpenNodeGetsCertificate(t *testing.T) {
	c := newCluster(t, 0)
	b := c.broker(5)
	for i, protocol := range []int16{0, 3} {
		b.BootSequence, b.Incarnation, b.Endpoints = uint64(i+1), [16]byte{byte(i + 9)}, []metadata.Endpoint{{Listener: "L", Host: "h", Port: 1, Protocol: protocol}}
		epoch, err := c.register(b)
		if err == nil {
			_, err = c.heartbeat(Heartbeat{Broker: 5, Epoch: epoch, Applied: 1 << 40})
		}
		if err != nil {
			t.Fatal(err)
		}
		id, err := c.assignNodeID(JoinRequest{Node: 5, RaftID: uint64(70 + i), Machine: [32]byte{1}, Directory: b.Directories[0]})
		if i == 0 && (err != nil || id != 5) || i == 1 && !errors.Is(err, kafka.DuplicateBrokerRegistration) {
			t.Errorf("protocol %d: node %d, %v", protocol, id, err)
		}
	}
}
