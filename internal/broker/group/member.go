package group

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// This file contains the rules that members of consumer groups and streams groups have in common.

// standing holds the id and the epochs against which a member's requests are checked. The zero value stands for a
// client that is not a member.
type standing struct {
	id                   string
	epoch, previousEpoch int32
	classic              bool // the member uses the classic protocol
}

// checkEpoch checks the member epoch of a heartbeat. If the last response was lost, the client sends its previous
// epoch. That epoch is accepted only if the client reports which partitions or tasks it owns, and everything it reports
// is still assigned to it.
func (m standing) checkEpoch(epoch int32, ownsOnlyAssigned func() bool) error {
	relation := "smaller"
	switch {
	case epoch == joinEpoch, epoch == m.epoch:
		return nil
	case epoch > m.epoch:
		relation = "greater"
	case epoch == m.previousEpoch && ownsOnlyAssigned():
		return nil
	}
	return kafka.Errorf(kafka.FencedMemberEpoch, "The member has a %s epoch (%d) than the one known by the group "+
		"coordinator (%d). It must abandon all its partitions and rejoin.", relation, epoch, m.epoch)
}

// check returns an error code if an offset commit from m must be rejected. It accepts a commit with the member's
// current epoch. It also accepts an older epoch if the member has owned every partition in the request since that
// epoch, because the client may not know its new epoch yet (KIP-1251).
func (c committer) check(
	emptyGroup bool, m standing, ownedSince func(t *kmsg.OffsetCommitRequestTopic, partition int32) bool,
) kafka.ErrorCode {
	ownsAll := func() bool {
		for i := range c.request.Topics {
			for _, p := range c.request.Topics[i].Partitions {
				if !ownedSince(&c.request.Topics[i], p.Partition) {
					return false
				}
			}
		}
		return true
	}
	switch {
	case c.generation < 0 && (emptyGroup || c.transactional && c.memberID == "" && c.instanceID == nil):
		return kafka.None // as in a classic group
	case m.id == "":
		return kafka.UnknownMemberID
	case !m.classic && !c.transactional && c.request.Version < 9:
		return kafka.UnsupportedVersion // older versions lack the consumer protocol's error codes
	case c.generation == m.epoch, c.generation < m.epoch && !m.classic && ownsAll():
		return kafka.None
	case m.classic || c.request.Version < 9:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}

// checkFetch returns an error code if an OffsetFetch request from m must be rejected.
func (m standing) checkFetch(memberID *string, epoch int32) kafka.ErrorCode {
	switch {
	case memberID == nil && epoch < 0:
		return kafka.None // the request does not come from a member, or does not identify it
	case m.id == "":
		return kafka.UnknownMemberID
	case epoch == m.epoch:
		return kafka.None
	case m.classic:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}

// checkInstance returns an error if a request has an instance id that belongs to no member, or to a member with a
// different member id. owner is the id of the member with this instance id, or "".
func checkInstance(owner, memberID, instanceID string) error {
	switch {
	case owner == "":
		return kafka.Errorf(kafka.UnknownMemberID, "Instance id %s is unknown.", instanceID)
	case owner != memberID:
		return kafka.Errorf(kafka.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.",
			memberID, instanceID, owner)
	}
	return nil
}

// unreleasedInstance returns the error for a member that joins with an instance id that is still in use.
func unreleasedInstance(memberID, instanceID, owner string) error {
	return kafka.Errorf(kafka.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the "+
		"instance id is owned by member %s.", memberID, instanceID, owner)
}

// setIfPresent updates a member's field from an optional field of a heartbeat.
func setIfPresent(field, value *string) {
	if value != nil {
		*field = *value
	}
}

type memberTimers struct {
	session    deadline // removes a member that stops sending heartbeats
	revocation deadline // removes a member that does not give up its partitions in time
	rejoin     deadline // removes a classic member that does not send its next JoinGroup or SyncGroup in time
}

// limitRevocation starts the rebalance timeout if the member has to give up partitions, and stops it otherwise.
func (t *memberTimers) limitRevocation(h host, state memberState, timeoutMs int32, expire func(*decision)) {
	if state == memberUnrevoked {
		t.revocation.set(h, milliseconds(timeoutMs), expire)
	} else {
		t.revocation.clear()
	}
}

func (t *memberTimers) stop() {
	t.session.clear()
	t.revocation.clear()
	t.rejoin.clear()
}
