package metadata

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Delta returns a delta that is based on the image.
func (i *Image) Delta() *Delta {
	i.copyMu.Lock()
	defer i.copyMu.Unlock()
	return &Delta{
		base: i,
		next: &Image{
			offset: i.offset, clusterID: i.clusterID, producerIDs: i.producerIDs, loginSecret: i.loginSecret, partitions: i.partitions,
			topics: copyTree(&i.topics), ids: copyTree(&i.ids), brokers: copyTree(&i.brokers),
			configs: copyTree(&i.configs), features: copyTree(&i.features), users: copyTree(&i.users),
			acls: copyTree(&i.acls), aclVersion: i.aclVersion, aclChange: i.aclChange, invitations: copyTree(&i.invitations),
			tokens: copyTree(&i.tokens), quotaVersion: i.quotaVersion, quotaEntities: i.quotaEntities, deleted: i.deleted.copy(),
			tiers: i.tiers.copy(), archive: i.archive, bucketEpoch: i.bucketEpoch,
			links: i.links.copy(), erasures: i.erasures.copy(), intents: copyTree(&i.intents), keyChecks: copyTree(&i.keyChecks),
			rotation: i.rotation, removals: copyTree(&i.removals), trash: i.trash.copy(),
		},
		ownTopics: map[kafka.TopicID]*Topic{}, ownPartitions: map[*Partition]bool{},
		topics: map[kafka.TopicID]bool{}, partitions: map[PartitionID]bool{}, configs: map[Resource]bool{},
		brokers: map[kafka.NodeID]bool{},
	}
}

// Replay applies a record. The offset argument is the offset of the batch that contains the record.
func (d *Delta) Replay(offset int64, record Record) {
	must.Be(!d.finished, "Replay was called after Image")
	d.next.offset = offset
	switch r := record.(type) {
	case *ClusterID:
		d.next.clusterID = r.ID
	case *NoOp:
	case *RegisterBroker:
		d.registerBroker(offset, r)
	case *UnregisterBroker:
		if b := d.next.Broker(r.ID); b != nil && b.Epoch == r.Epoch {
			key := brokerKey(r.ID)
			drop(&d.next.brokers, string(key[:]))
			d.brokers[r.ID] = true
		}
	case *BrokerChange:
		d.changeBroker(r)
	case *TopicRecord:
		d.addTopic(r)
	case *RemoveTopic:
		d.removeTopic(r)
	case *PartitionRecord:
		d.setPartition(r)
	case *PartitionChange:
		d.changePartition(r)
	case *ConfigRecord:
		d.setConfig(r)
	case *TierRecord:
		d.changeTier(r)
	case *TrashObjects:
		d.keepObjects(r)
	case *ProducerIDs:
		d.next.producerIDs = max(d.next.producerIDs, r.Next)
	case *FeatureLevel:
		if r.Level == 0 {
			drop(&d.next.features, r.Name)
		} else {
			put(&d.next.features, r.Name, r.Level)
		}
	case *UserCredential:
		d.setCredential(r)
	case *LoginSecret:
		d.next.loginSecret = r.Secret
	case *ACLRecord:
		changed := false
		if r.Removed {
			_, changed = drop(&d.next.acls, aclKey(&r.ACL))
		} else {
			had := put(&d.next.acls, aclKey(&r.ACL), &r.ACL)
			changed = !had
		}
		if changed {
			d.next.changedACL(offset, auth.Change{ACL: r.ACL, Removed: r.Removed})
		}
	case *InvitationRecord:
		if key := strconv.FormatUint(r.RaftID, 10); r.Removed {
			drop(&d.next.invitations, key)
		} else {
			put(&d.next.invitations, key, r)
		}
	case *DelegationToken:
		if r.End == 0 {
			drop(&d.next.tokens, r.ID)
			d.users = true
		} else {
			put(&d.next.tokens, r.ID, r)
		}
	}
}

func (d *Delta) registerBroker(offset int64, r *RegisterBroker) {
	b := r.Broker
	if b.Epoch < 0 {
		b.Epoch = offset
	}
	key := brokerKey(b.ID)
	put(&d.next.brokers, string(key[:]), &b)
	d.brokers[b.ID] = true
}

func (d *Delta) changeBroker(r *BrokerChange) {
	old := d.next.Broker(r.ID)
	if old == nil || old.Epoch != r.Epoch {
		return
	}
	b := *old
	b.Fenced = r.Fenced.apply(b.Fenced)
	b.ShuttingDown = r.ShuttingDown.apply(b.ShuttingDown)
	b.ExcludedFromQuorum = r.ExcludedFromQuorum.apply(b.ExcludedFromQuorum)
	b.AwaitingReplicas = r.AwaitingReplicas.apply(b.AwaitingReplicas)
	b.Cordoned = r.Cordoned.apply(b.Cordoned)
	if r.Directories != nil {
		b.Directories = r.Directories
	}
	key := brokerKey(b.ID)
	put(&d.next.brokers, string(key[:]), &b)
	d.brokers[b.ID] = true
}

func (c FlagChange) apply(was bool) bool {
	switch c {
	case Set:
		return true
	case Cleared:
		return false
	}
	return was
}

func (d *Delta) addTopic(r *TopicRecord) {
	if d.next.TopicByID(r.ID) != nil || r.ID.IsZero() {
		return
	}
	if old := d.next.Topic(r.Name); old != nil {
		d.deleteTopic(old) // names are unique; the newer topic wins
	}
	d.next.deleted.remove(r.ID)
	t := &Topic{Name: r.Name, ID: r.ID}
	d.ownTopics[r.ID] = t
	d.putTopic(t)
	d.topics[r.ID] = true
}

func (d *Delta) removeTopic(r *RemoveTopic) {
	d.next.deleted.add(r.ID)
	t := d.next.TopicByID(r.ID)
	if t == nil {
		return
	}
	d.deleteTopic(t)
	for _, resource := range []Resource{{TopicResource, t.Name}, wantedReplicasResource(t.ID)} {
		if _, had := drop(&d.next.configs, resource.key()); had {
			d.configs[resource] = true
		}
	}
}

func (d *Delta) deleteTopic(t *Topic) {
	d.deleteTiers(t)
	drop(&d.next.topics, t.Name)
	drop(&d.next.ids, string(t.ID[:]))
	d.next.partitions -= len(t.Partitions)
	d.topics[t.ID] = true
	delete(d.ownTopics, t.ID)
}

func (d *Delta) putTopic(t *Topic) {
	put(&d.next.topics, t.Name, t)
	put(&d.next.ids, string(t.ID[:]), t)
}

// mutableTopic returns a topic that this delta may modify, or nil if there is no such topic.
func (d *Delta) mutableTopic(id kafka.TopicID) *Topic {
	if t := d.ownTopics[id]; t != nil {
		return t
	}
	old := d.next.TopicByID(id)
	if old == nil {
		return nil
	}
	t := &Topic{Name: old.Name, ID: old.ID, Partitions: slices.Clone(old.Partitions)}
	d.ownTopics[id] = t
	d.putTopic(t)
	return t
}

func (d *Delta) setPartition(r *PartitionRecord) {
	t := d.mutableTopic(r.Topic)
	if t == nil {
		return
	}
	p, number := r.Partition, int(r.Partition.Number)
	switch {
	case number == len(t.Partitions):
		t.Partitions = append(t.Partitions, &p)
		d.next.partitions++
	case number >= 0 && number < len(t.Partitions):
		t.Partitions[number] = &p
	default:
		return
	}
	d.ownPartitions[&p] = true
	d.partitions[PartitionID{r.Topic, p.Number}] = true
}

func (d *Delta) changePartition(r *PartitionChange) {
	if d.next.TopicByID(r.Topic).Partition(r.Partition) == nil {
		return
	}
	t := d.mutableTopic(r.Topic)
	p := t.Partitions[r.Partition]
	if !d.ownPartitions[p] {
		was := *p
		p = &was
		t.Partitions[r.Partition] = p
		d.ownPartitions[p] = true
	}
	r.apply(p)
	d.partitions[PartitionID{r.Topic, r.Partition}] = true
}

func (r *PartitionChange) apply(p *Partition) {
	for _, list := range []struct{ to, from *[]kafka.NodeID }{
		{&p.Replicas, &r.Replicas}, {&p.ISR, &r.ISR}, {&p.ELR, &r.ELR}, {&p.LastKnownELR, &r.LastKnownELR},
		{&p.Adding, &r.Adding}, {&p.Removing, &r.Removing},
	} {
		if *list.from != nil {
			*list.to = slices.Clip(*list.from)
			if len(*list.to) == 0 {
				*list.to = nil
			}
		}
	}
	if r.Replicas != nil {
		p.Origin = r.Origin
	}
	if r.Directories != nil {
		p.Directories = r.Directories
	}
	if r.Leader != nil {
		p.Leader = *r.Leader
		p.LeaderEpoch++
	}
	if r.Recovery != nil {
		p.Recovery = *r.Recovery
	}
	p.PartitionEpoch++
}

func (d *Delta) setConfig(r *ConfigRecord) {
	key := r.Resource.key()
	old, _ := lookUp(&d.next.configs, key)
	if old == nil {
		old = &noConfigs
	}
	value := ""
	if r.Value != nil {
		value = *r.Value
	}
	c := old.with(r.Key, value, r.Value == nil)
	if member, err := auth.ParsePrincipal(r.Key); err == nil && r.Resource.Type == RoleResource && c.Len() != old.Len() {
		d.next.changedACL(d.next.offset, auth.Change{Membership: auth.Membership{Role: r.Resource.Name, Member: member}, Removed: r.Value == nil})
	}
	d.setDocument(r)
	if r.Resource.Type == QuotaResource {
		d.next.quotaVersion = max(d.next.offset, 1)
		d.next.quotaEntities += min(c.Len(), 1) - min(old.Len(), 1)
	}
	if c.Len() == 0 {
		drop(&d.next.configs, key)
	} else {
		put(&d.next.configs, key, c)
	}
	d.configs[r.Resource] = true
}

func (d *Delta) setCredential(r *UserCredential) {
	d.users = true
	var credentials []*UserCredential
	for _, c := range d.next.Credentials(r.User) {
		if c.Mechanism != r.Mechanism {
			credentials = append(credentials, c)
		}
	}
	if r.Iterations > 0 {
		credentials = append(credentials, r)
		slices.SortFunc(credentials, func(a, b *UserCredential) int { return cmp.Compare(a.Mechanism, b.Mechanism) })
	}
	if len(credentials) == 0 {
		drop(&d.next.users, r.User)
	} else {
		put(&d.next.users, r.User, credentials)
	}
}
