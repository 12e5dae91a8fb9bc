package metadata

import (
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// The fields of each record, in the order in which they are stored. The format may only change by adding fields at
// the end, with a new version. A record that does not use the new fields is still written in the old version.

func (r *ClusterID) encode(e *encoder) { e.string(r.ID) }
func (r *ClusterID) decode(d *decoder) { r.ID = d.string() }

func (*NoOp) encode(*encoder) {}
func (*NoOp) decode(*decoder) {}

func (r *RegisterBroker) encode(e *encoder) {
	b := &r.Broker
	e.int(int64(b.ID))
	e.int(b.Epoch)
	e.uint(b.BootSequence)
	e.id(b.Incarnation)
	e.count(len(b.Endpoints))
	for _, p := range b.Endpoints {
		e.string(p.Listener)
		e.int(int64(p.Protocol))
		e.string(p.Host)
		e.uint(uint64(p.Port))
	}
	e.string(b.Rack)
	e.directories(b.Directories)
	e.count(len(b.Features))
	for _, f := range b.Features {
		e.string(f.Name)
		e.int(int64(f.Min))
		e.int(int64(f.Max))
	}
	e.bool(b.Fenced)
	e.bool(b.ShuttingDown)
	if r.version() != 0 {
		e.uint(b.RaftID)
		e.bool(b.ExcludedFromQuorum)
	}
	if b.AwaitingReplicas || b.Cordoned {
		e.bool(b.AwaitingReplicas)
	}
	if b.Cordoned {
		e.bool(true)
	}
}

func (r *RegisterBroker) version() byte {
	if r.Broker.Cordoned {
		return 3 | skippable
	}
	if r.Broker.AwaitingReplicas {
		return 2 | skippable
	}
	if r.Broker.RaftID != 0 || r.Broker.ExcludedFromQuorum {
		return 1 | skippable // older software ignores the new fields, not the record
	}
	return 0
}

func (r *RegisterBroker) decode(d *decoder) {
	b := &r.Broker
	b.ID = d.node()
	b.Epoch = d.int(64)
	b.BootSequence = d.uvarint()
	b.Incarnation = d.id()
	for range d.count() {
		p := Endpoint{Listener: d.string(), Protocol: int16(d.int(16)), Host: d.string()}
		port := d.uvarint()
		if port > 65535 {
			d.fail("port number above 65535")
		}
		p.Port = uint16(port)
		b.Endpoints = append(b.Endpoints, p)
	}
	b.Rack = d.string()
	b.Directories = d.directories()
	for range d.count() {
		b.Features = append(b.Features, FeatureRange{d.string(), int16(d.int(16)), int16(d.int(16))})
	}
	b.Fenced = d.bool()
	b.ShuttingDown = d.bool()
	if d.version >= 1 {
		b.RaftID = d.uvarint()
		b.ExcludedFromQuorum = d.bool()
	}
	if d.version >= 2 {
		b.AwaitingReplicas = d.bool()
	}
	if d.version >= 3 {
		b.Cordoned = d.bool()
	}
}

func (r *UnregisterBroker) encode(e *encoder) { e.int(int64(r.ID)); e.int(r.Epoch) }
func (r *UnregisterBroker) decode(d *decoder) { r.ID = d.node(); r.Epoch = d.int(64) }

func (r *BrokerChange) encode(e *encoder) {
	e.int(int64(r.ID))
	e.int(r.Epoch)
	e.int(int64(r.Fenced))
	e.int(int64(r.ShuttingDown))
	e.directories(r.Directories)
	if r.version() != 0 {
		e.int(int64(r.ExcludedFromQuorum))
	}
	if r.AwaitingReplicas != Unchanged || r.Cordoned != Unchanged {
		e.int(int64(r.AwaitingReplicas))
	}
	if r.Cordoned != Unchanged {
		e.int(int64(r.Cordoned))
	}
}

func (r *BrokerChange) version() byte {
	if r.Cordoned != Unchanged {
		return 3 | skippable
	}
	if r.AwaitingReplicas != Unchanged {
		return 2 | skippable
	}
	if r.ExcludedFromQuorum != Unchanged {
		return 1 | skippable // older software ignores the new fields, not the record
	}
	return 0
}

func (r *BrokerChange) decode(d *decoder) {
	r.ID = d.node()
	r.Epoch = d.int(64)
	r.Fenced = FlagChange(d.int(8))
	r.ShuttingDown = FlagChange(d.int(8))
	r.Directories = d.directories()
	if d.version >= 1 {
		r.ExcludedFromQuorum = FlagChange(d.int(8))
	}
	if d.version >= 2 {
		r.AwaitingReplicas = FlagChange(d.int(8))
	}
	if d.version >= 3 {
		r.Cordoned = FlagChange(d.int(8))
	}
}

func (r *TopicRecord) encode(e *encoder) { e.string(r.Name); e.id(r.ID) }
func (r *TopicRecord) decode(d *decoder) { r.Name = d.string(); r.ID = d.id() }

func (r *RemoveTopic) encode(e *encoder) { e.id(r.ID) }
func (r *RemoveTopic) decode(d *decoder) { r.ID = d.id() }

func (r *PartitionRecord) encode(e *encoder) {
	p := &r.Partition
	e.id(r.Topic)
	e.int(int64(p.Number))
	e.nodes(p.Replicas)
	e.directories(p.Directories)
	e.nodes(p.ISR)
	e.nodes(p.ELR)
	e.nodes(p.LastKnownELR)
	e.nodes(p.Adding)
	e.nodes(p.Removing)
	e.int(int64(p.Leader))
	e.int(int64(p.LeaderEpoch))
	e.int(int64(p.PartitionEpoch))
	e.int(int64(p.Recovery))
	e.origin(p.Origin)
}

func (r *PartitionRecord) version() byte { return r.Partition.Origin.version() }

func (r *PartitionRecord) decode(d *decoder) {
	p := &r.Partition
	r.Topic = d.id()
	p.Number = int32(d.int(32))
	p.Replicas = d.nodes()
	p.Directories = d.directories()
	p.ISR = d.nodes()
	p.ELR = d.nodes()
	p.LastKnownELR = d.nodes()
	p.Adding = d.nodes()
	p.Removing = d.nodes()
	p.Leader = d.node()
	p.LeaderEpoch = int32(d.int(32))
	p.PartitionEpoch = int32(d.int(32))
	p.Recovery = RecoveryState(d.int(8))
	p.Origin = d.origin()
}

func (r *PartitionChange) encode(e *encoder) {
	e.id(r.Topic)
	e.int(int64(r.Partition))
	e.nodes(r.Replicas)
	e.directories(r.Directories)
	e.nodes(r.ISR)
	e.nodes(r.ELR)
	e.nodes(r.LastKnownELR)
	e.nodes(r.Adding)
	e.nodes(r.Removing)
	e.bool(r.Leader != nil)
	if r.Leader != nil {
		e.int(int64(*r.Leader))
	}
	e.bool(r.Recovery != nil)
	if r.Recovery != nil {
		e.int(int64(*r.Recovery))
	}
	e.origin(r.Origin)
}

func (r *PartitionChange) version() byte { return r.Origin.version() }

func (r *PartitionChange) decode(d *decoder) {
	r.Topic = d.id()
	r.Partition = int32(d.int(32))
	r.Replicas = d.nodes()
	r.Directories = d.directories()
	r.ISR = d.nodes()
	r.ELR = d.nodes()
	r.LastKnownELR = d.nodes()
	r.Adding = d.nodes()
	r.Removing = d.nodes()
	if d.bool() {
		leader := d.node()
		r.Leader = &leader
	}
	if d.bool() {
		recovery := RecoveryState(d.int(8))
		r.Recovery = &recovery
	}
	r.Origin = d.origin()
}

// version returns the version of a record that ends with the origin.
func (o Origin) version() byte {
	if o == (Origin{}) {
		return 0
	}
	return 1 | skippable
}

func (e *encoder) origin(o Origin) {
	if o.version() != 0 {
		e.string(string(o.Owner))
		e.string(string(o.Reason))
	}
}

func (d *decoder) origin() Origin {
	if d.version == 0 {
		return Origin{}
	}
	return Origin{Owner: placement.Owner(d.string()), Reason: placement.Reason(d.string())}
}

func (r *ConfigRecord) encode(e *encoder) {
	e.int(int64(r.Resource.Type))
	e.string(r.Resource.Name)
	e.string(r.Key)
	e.bool(r.Value != nil)
	if r.Value != nil {
		e.string(*r.Value)
	}
}

func (r *ConfigRecord) decode(d *decoder) {
	r.Resource.Type = ResourceType(d.int(8))
	r.Resource.Name = d.string()
	r.Key = d.string()
	if d.bool() {
		value := d.string()
		r.Value = &value
	}
}

func (r *ProducerIDs) encode(e *encoder) { e.int(int64(r.Broker)); e.int(r.Epoch); e.int(r.Next) }
func (r *ProducerIDs) decode(d *decoder) {
	r.Broker = d.node()
	r.Epoch = d.int(64)
	r.Next = d.int(64)
}

func (r *FeatureLevel) encode(e *encoder) { e.string(r.Name); e.int(int64(r.Level)) }
func (r *FeatureLevel) decode(d *decoder) { r.Name = d.string(); r.Level = int16(d.int(16)) }

func (r *UserCredential) encode(e *encoder) {
	e.string(r.User)
	e.int(int64(r.Mechanism))
	e.int(int64(r.Iterations))
	e.string(string(r.Salt))
	e.string(string(r.StoredKey))
	e.string(string(r.ServerKey))
}

func (r *UserCredential) decode(d *decoder) {
	r.User = d.string()
	r.Mechanism = int8(d.int(8))
	r.Iterations = int32(d.int(32))
	r.Salt, r.StoredKey, r.ServerKey = Secret(d.string()), Secret(d.string()), Secret(d.string())
}

func (r *LoginSecret) encode(e *encoder) { e.string(string(r.Secret)) }
func (r *LoginSecret) decode(d *decoder) { r.Secret = Secret(d.string()) }

func (r *ACLRecord) encode(e *encoder) {
	e.acl(&r.ACL)
	e.bool(r.Removed)
}

func (r *ACLRecord) decode(d *decoder) {
	a := &r.ACL
	a.Type, a.Pattern, a.Name = auth.ResourceType(d.int(8)), auth.PatternType(d.int(8)), d.string()
	a.Principal, a.Host = d.string(), d.string()
	a.Operation, a.Permission = auth.Operation(d.int(8)), auth.Permission(d.int(8))
	r.Removed = d.bool()
}

func (r *InvitationRecord) encode(e *encoder) {
	e.uint(r.RaftID)
	e.bytes = append(e.bytes, r.Machine[:]...)
	e.int(r.Until)
	e.bool(r.Removed)
}

func (r *InvitationRecord) decode(d *decoder) {
	r.RaftID = d.uvarint()
	copy(r.Machine[:], d.take(uint64(len(r.Machine))))
	r.Until, r.Removed = d.int(64), d.bool()
}

func (r *DelegationToken) encode(e *encoder) {
	e.string(r.ID)
	e.principal(r.Owner)
	e.principal(r.Requester)
	e.count(len(r.Renewers))
	for _, p := range r.Renewers {
		e.principal(p)
	}
	e.int(r.Issued)
	e.int(r.End)
	e.int(r.MaxEnd)
	if r.version() >= 1 {
		e.string(string(r.Groups))
	}
}

func (r *DelegationToken) version() byte {
	if r.Groups != "" {
		return 1 // not skippable: the token must not work without its groups
	}
	return 0
}

func (r *DelegationToken) decode(d *decoder) {
	r.ID, r.Owner, r.Requester = d.string(), d.principal(), d.principal()
	for range d.count() {
		r.Renewers = append(r.Renewers, d.principal())
	}
	r.Issued, r.End, r.MaxEnd = d.int(64), d.int(64), d.int(64)
	if d.version >= 1 {
		r.Groups = auth.Groups(d.string())
	}
}

func (e *encoder) principal(p auth.Principal) { e.string(p.Type); e.string(p.Name) }
func (d *decoder) principal() auth.Principal {
	return auth.Principal{Type: d.string(), Name: d.string()}
}

func (e *encoder) acl(a *auth.ACL) {
	e.int(int64(a.Type))
	e.int(int64(a.Pattern))
	e.string(a.Name)
	e.string(a.Principal)
	e.string(a.Host)
	e.int(int64(a.Operation))
	e.int(int64(a.Permission))
}
