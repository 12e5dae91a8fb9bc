package admin

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Cluster is what a cluster reports about itself.
type Cluster struct {
	ID         string    `json:"id"`
	Controller int32     `json:"controller"` // -1: none
	Brokers    []Broker  `json:"brokers"`
	Features   []Feature `json:"features"`
	Quorum     *Quorum   `json:"quorum"` // nil if the cluster does not report it
	// NotChecked is set only by NodeClient.Cluster. If it has the quorum, Controller may be any broker.
	NotChecked diagnose.NotChecked `json:"not_checked,omitempty"`
	// OnOtherListeners are running nodes that Brokers lacks, because they do not have the listener that this client uses.
	OnOtherListeners []int32 `json:"-"`
}

// Broker is a broker that is registered with the cluster.
type Broker struct {
	ID     int32       `json:"id"`
	Host   string      `json:"host"`
	Port   int32       `json:"port"`
	Rack   *string     `json:"rack"`
	Fenced bool        `json:"fenced"`
	State  BrokerState `json:"state"`
	Disks  []Disk      `json:"disks"` // its log directories; empty if the broker is fenced or unreachable
	// Drained and MaintenanceUntil are what an operator intends for the node. Only Gregor reports them.
	Drained          bool      `json:"drained,omitempty"`
	MaintenanceUntil time.Time `json:"maintenance_until,omitzero"`
	// Health is what is wrong with the broker's data. Only Gregor's nodes report it.
	Health wire.Health `json:"-"`
	// HasHealth is set if the broker has reported Health.
	HasHealth bool `json:"-"`

	refusal error // its answer to the request for Disks and Health, if that was an error
}

// Address returns the address that clients use, as HOST:PORT.
func (b Broker) Address() string { return net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port))) }

// BrokerState indicates whether clients can use a broker.
type BrokerState string

const (
	Serving     BrokerState = "serving"
	Fenced      BrokerState = "fenced"      // the controller has taken it out of service, usually because it is down
	Unreachable BrokerState = "unreachable" // it is registered but does not respond to this client
)

// Feature is a cluster feature and its current level.
type Feature struct {
	Feature   string `json:"feature"`
	Level     int16  `json:"level"`     // 0: not in use
	Supported string `json:"supported"` // the range of supported levels, such as "0-2"
}

// Quorum is the metadata quorum.
type Quorum struct {
	Leader        int32          `json:"leader"` // -1: none
	Epoch         int32          `json:"epoch"`
	HighWatermark int64          `json:"high_watermark"`
	Members       []QuorumMember `json:"members"`

	// Only Gregor reports these nodes. See wire.JoiningVotersTag and the tags that follow it.
	Joining   []int32 `json:"-"`
	Displaced []int32 `json:"-"`
	Outdated  []int32 `json:"-"`
	LeftOut   []int32 `json:"-"`
	Lagging   []int32 `json:"-"`
	// Heard lists the voters that have answered the leader within the last second.
	Heard []int32 `json:"-"`
}

// QuorumMember is a voter or an observer of the metadata quorum.
type QuorumMember struct {
	Node         int32  `json:"node"`
	Role         string `json:"role"`           // leader, follower or observer
	LogEndOffset int64  `json:"log_end_offset"` // -1 if the responding broker does not know it
	Lag          int64  `json:"lag"`            // offsets behind the leader; -1 if unknown
}

// IsVoter reports whether a node is a voter.
func (q *Quorum) IsVoter(id int32) bool {
	return slices.ContainsFunc(q.Members, func(m QuorumMember) bool { return m.Node == id && m.Role != "observer" })
}

// Describe returns the cluster's id, controller and brokers. It does not check whether the brokers are reachable.
func (c *NodeClient) Describe(ctx context.Context) (Cluster, error) {
	d, err := c.brokers(ctx)
	return d, Explain(err, "")
}

// Cluster describes the cluster. It also contacts every broker that is not fenced. While the quorum has no leader, the
// cluster fences no brokers, so a missing response is the only sign that a broker is down.
func (c *NodeClient) Cluster(ctx context.Context) (Cluster, error) {
	d, err := c.brokersFromAny(ctx)
	if err != nil {
		return d, err
	}
	c.probe(ctx, d.Brokers)
	informant := c.informant(d.Brokers)
	d.NotChecked = unexamined(diagnose.PartHealth, d.Brokers)
	if d.Features, err = features(ctx, informant); err != nil {
		d.NotChecked.Add(diagnose.PartFeatures, Reason(err))
	}
	if d.Quorum, err = describeQuorum(ctx, informant); err == nil {
		d.Controller = d.Quorum.Leader // DescribeCluster may name a broker that only forwards requests to the controller
	} else if supports(ctx, informant, kmsg.DescribeQuorum) {
		d.NotChecked.Add(diagnose.PartQuorum, Reason(err))
	}
	d.addIntents()
	return d, nil
}

// intents returns the active controller's report on the nodes. A new controller has none yet, and without a quorum there is no
// controller. The nodes' metadata then says which are drained or in maintenance.
func (d *Cluster) intents() (intents []wire.NodeBalance) {
	for _, b := range d.Brokers {
		if b.ID == d.Controller && b.Health.Balance != nil {
			return b.Health.Balance.Nodes
		}
		intents = append(intents, b.Health.Intents...)
	}
	return intents
}

// addIntents marks the brokers that are drained or in maintenance.
func (d *Cluster) addIntents() {
	reported := map[int32]wire.NodeBalance{}
	for _, n := range d.intents() {
		reported[n.Node] = n
	}
	for i := range d.Brokers {
		b := &d.Brokers[i]
		b.Drained = reported[b.ID].Drained
		if until := reported[b.ID].MaintenanceUntilMs; until > 0 {
			b.MaintenanceUntil = time.UnixMilli(until).UTC()
		}
	}
}

// Addresses returns the addresses of all brokers, as HOST:PORT.
func (c *NodeClient) Addresses(ctx context.Context) ([]string, error) {
	d, err := c.brokers(ctx)
	var all []string
	for _, b := range d.Brokers {
		all = append(all, b.Address())
	}
	return all, Explain(err, "")
}

// brokers sends a DescribeCluster request (KIP-700), or a Metadata request if the cluster does not support that.
func (c *NodeClient) brokers(ctx context.Context) (Cluster, error) {
	return c.brokersFrom(ctx, c.kafka)
}

// brokersFrom is like brokers, but sends the DescribeCluster request to the given broker.
func (c *NodeClient) brokersFrom(ctx context.Context, broker kmsg.Requestor) (Cluster, error) {
	d := Cluster{Features: []Feature{}, Brokers: []Broker{}}
	request := kmsg.NewPtrDescribeClusterRequest()
	request.IncludeFencedBrokers = true
	response, err := request.RequestWith(ctx, broker)
	if err == nil && response.ErrorCode == 0 {
		d.ID, d.Controller = response.ClusterID, response.ControllerID
		readNodeLists(&response.UnknownTags, map[uint32]*[]int32{wire.OtherListenersTag: &d.OnOtherListeners})
		for _, b := range response.Brokers {
			d.Brokers = append(d.Brokers, Broker{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack, Fenced: b.IsFenced})
		}
	} else {
		metadata, err := c.admin.BrokerMetadata(ctx)
		if err != nil {
			return d, err
		}
		d.ID, d.Controller = metadata.Cluster, metadata.Controller
		for _, b := range metadata.Brokers {
			d.Brokers = append(d.Brokers, Broker{ID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
		}
	}
	for i := range d.Brokers {
		b := &d.Brokers[i]
		b.State, b.Disks = Serving, []Disk{}
		if b.Fenced {
			b.State = Fenced
		}
	}
	slices.SortFunc(d.Brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	return d, nil
}

// probeTimeout is how long a broker may take to respond before it counts as unreachable.
const probeTimeout = 3 * time.Second

// probe concurrently asks all unfenced brokers to describe their log directories. It marks the brokers that do not
// respond as unreachable.
func (c *NodeClient) probe(ctx context.Context, brokers []Broker) {
	ctx, cancel := context.WithTimeout(ctx, min(c.timeout, probeTimeout))
	defer cancel()
	var all sync.WaitGroup
	for i := range brokers {
		b := &brokers[i]
		if b.Fenced {
			continue
		}
		all.Go(func() {
			disks, err := c.disks(ctx, b)
			var code *kerr.Error
			switch {
			case err == nil:
				b.Disks = disks
			case !errors.As(err, &code):
				b.State = Unreachable
			default:
				b.refusal = err
			}
		})
	}
	all.Wait()
}

func apiVersions(ctx context.Context, broker kmsg.Requestor) (*kmsg.ApiVersionsResponse, error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.ClientSoftwareName, request.ClientSoftwareVersion = "gregor", "unknown"
	response, err := request.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	return response, codeError(response.ErrorCode, nil)
}

func features(ctx context.Context, broker kmsg.Requestor) ([]Feature, error) {
	features := []Feature{}
	response, err := apiVersions(ctx, broker)
	if err != nil {
		return features, err
	}
	for _, s := range response.SupportedFeatures {
		f := Feature{Feature: s.Name, Supported: fmt.Sprintf("%d-%d", s.MinVersion, s.MaxVersion)}
		for _, finalized := range response.FinalizedFeatures {
			if finalized.Name == s.Name {
				f.Level = finalized.MaxVersionLevel
			}
		}
		features = append(features, f)
	}
	slices.SortFunc(features, func(a, b Feature) int { return cmp.Compare(a.Feature, b.Feature) })
	return features, nil
}

// Quorum describes the metadata quorum, or returns nil if the cluster does not report it.
func (c *NodeClient) Quorum(ctx context.Context) *Quorum {
	q, _ := describeQuorum(ctx, c.kafka)
	return q
}

func describeQuorum(ctx context.Context, broker kmsg.Requestor) (*Quorum, error) {
	request := kmsg.NewPtrDescribeQuorumRequest()
	topic, partition := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	topic.Topic = kafka.ClusterMetadataTopic
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, broker)
	switch {
	case err != nil:
		return nil, err
	case response.ErrorCode != 0:
		return nil, codeError(response.ErrorCode, nil)
	case len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1:
		return nil, errors.New("the broker's response does not contain the quorum")
	}
	p := response.Topics[0].Partitions[0]
	if p.ErrorCode != 0 {
		return nil, codeError(p.ErrorCode, nil)
	}
	d := &Quorum{Leader: p.LeaderID, Epoch: p.LeaderEpoch, HighWatermark: p.HighWatermark, Members: []QuorumMember{}}
	lists := map[uint32]*[]int32{wire.JoiningVotersTag: &d.Joining, wire.DisplacedNodesTag: &d.Displaced, wire.OutdatedNodesTag: &d.Outdated,
		wire.LeftOutNodesTag: &d.LeftOut, wire.LaggingVotersTag: &d.Lagging}
	readNodeLists(&response.UnknownTags, lists)
	end, nowMs := p.HighWatermark, int64(0)
	for _, m := range p.CurrentVoters {
		if m.ReplicaID == p.LeaderID {
			end, nowMs = m.LogEndOffset, m.LastFetchTimestamp
		}
	}
	lag := func(offset int64) int64 {
		if offset < 0 {
			return -1
		}
		return max(end-offset, 0)
	}
	for _, m := range p.CurrentVoters {
		if nowMs > 0 && nowMs-m.LastFetchTimestamp < time.Second.Milliseconds() {
			d.Heard = append(d.Heard, m.ReplicaID)
		}
		role := "follower"
		if m.ReplicaID == p.LeaderID {
			role = "leader"
		}
		d.Members = append(d.Members, QuorumMember{m.ReplicaID, role, m.LogEndOffset, lag(m.LogEndOffset)})
	}
	for _, m := range p.Observers {
		d.Members = append(d.Members, QuorumMember{m.ReplicaID, "observer", m.LogEndOffset, lag(m.LogEndOffset)})
	}
	return d, nil
}

// ErrStillServing matches the refusal to remove a node that the controller has not fenced.
var ErrStillServing = errors.New("the node is serving")

// stopDetectionTimeout is how long the cluster may take to notice that a node has stopped.
const stopDetectionTimeout = 2 * time.Second

// RemoveVoter takes a node out of the metadata quorum and waits until it has left.
func (c *NodeClient) RemoveVoter(ctx context.Context, id int32) error {
	request := kmsg.NewPtrRemoveRaftVoterRequest()
	request.VoterID = id
	response, err := request.RequestWith(ctx, c.kafka)
	if err == nil {
		err = refusal(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	// The response only means that the request was accepted. The quorum changes a moment later.
	for {
		if quorum := c.Quorum(ctx); quorum != nil && !quorum.IsVoter(id) {
			return nil
		}
		if pause(ctx) != nil {
			return fmt.Errorf("node %d has not left the quorum yet", id)
		}
	}
}

// readNodeLists appends the node ids in each tagged field to the list for its tag.
func readNodeLists(tags *kmsg.Tags, lists map[uint32]*[]int32) {
	tags.Each(func(tag uint32, field []byte) {
		for list := lists[tag]; list != nil && len(field) >= 4; field = field[4:] {
			*list = append(*list, int32(binary.BigEndian.Uint32(field)))
		}
	})
}

// KeepFromVoting is like RemoveVoter, but also keeps a node that does not vote from taking the place of a voter.
func (c *NodeClient) KeepFromVoting(ctx context.Context, id int32) error {
	if err := c.RemoveVoter(ctx, id); !errors.Is(err, kerr.VoterNotFound) {
		return err
	}
	request := kmsg.NewPtrUnregisterControllerRequest()
	request.ControllerID = id
	response, err := request.RequestWith(ctx, c.kafka)
	if err == nil {
		err = refusal(response.ErrorCode, response.ErrorMessage)
	}
	if err != nil {
		return err
	}
	if err := c.RemoveVoter(ctx, id); !errors.Is(err, kerr.VoterNotFound) { // it may have got a vote meanwhile
		return err
	}
	return nil
}

// AddVoter allows a node that was removed with RemoveVoter to vote again. The node becomes a voter only if the quorum
// needs another voter.
func (c *NodeClient) AddVoter(ctx context.Context, id int32) error {
	request := kmsg.NewPtrAddRaftVoterRequest()
	request.VoterID, request.TimeoutMillis = id, int32(c.timeout.Milliseconds())
	response, err := request.RequestWith(ctx, c.kafka)
	if err != nil {
		return err
	}
	return refusal(response.ErrorCode, response.ErrorMessage)
}

// refusal converts a response's error code into an error, or returns nil if code is 0. The error text is the cluster's
// own message, without the name of the error code. If there is no message, the text describes the code.
func refusal(code int16, message *string) error {
	if code != 0 && message != nil {
		return withCode(kerr.ErrorForCode(code), "%s", *message)
	}
	return codeError(code, message)
}

func pause(ctx context.Context) error {
	select {
	case <-time.After(50 * time.Millisecond):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// probed returns the cluster's brokers, with the state of their disks and data. It fails if no broker reports that.
func (c *NodeClient) probed(ctx context.Context) ([]Broker, error) {
	cluster, err := c.brokers(ctx)
	if err != nil {
		return nil, err
	}
	c.probe(ctx, cluster.Brokers)
	if slices.ContainsFunc(cluster.Brokers, Broker.Examined) {
		return cluster.Brokers, nil
	}
	for _, b := range cluster.Brokers {
		if b.refusal != nil {
			return nil, withCode(b.refusal, "cannot read the state of the nodes: %s", NodeReason(b.ID, b.refusal))
		}
	}
	return nil, errors.New(`no node answers at the address that it advertises: see "gregor doctor"`)
}
