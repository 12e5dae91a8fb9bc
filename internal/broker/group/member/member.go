package member

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Special member epochs in heartbeats.
const (
	JoinEpoch        = 0
	LeaveEpoch       = -1
	LeaveStaticEpoch = -2 // the member will return with the same instance id
)

// FirstEpoch is the epoch of a group before its first change, as in Kafka.
const FirstEpoch = 1

// Settings are the settings that can differ between groups.
type Settings struct {
	SessionTimeout     time.Duration // consumer.session.timeout.ms
	HeartbeatInterval  time.Duration // consumer.heartbeat.interval.ms
	AssignmentInterval time.Duration // consumer.assignment.interval.ms
}

// State is a member's progress from its current to its target assignment. The values are stored in the log.
type State int8

const (
	// Stable members have reached the target assignment of their epoch.
	Stable State = 0
	// Unrevoked members have to give up partitions. They stay in their current epoch until they do.
	Unrevoked State = 1
	// Unreleased members wait for partitions that other members still own.
	Unreleased State = 2
)

// Standing holds the id and the epochs against which a member's requests are checked. The zero value stands for a
// client that is not a member.
type Standing struct {
	ID                   string
	Epoch, PreviousEpoch int32
	Classic              bool // the member uses the classic protocol
}

// CheckEpoch checks the member epoch of a heartbeat. If the last response was lost, the client sends its previous
// epoch. That epoch is accepted only if the client reports which partitions or tasks it owns, and everything it reports
// is still assigned to it.
func (m Standing) CheckEpoch(epoch int32, ownsOnlyAssigned func() bool) error {
	relation := "smaller"
	switch {
	case epoch == JoinEpoch, epoch == m.Epoch:
		return nil
	case epoch > m.Epoch:
		relation = "greater"
	case epoch == m.PreviousEpoch && ownsOnlyAssigned():
		return nil
	}
	return kafka.Errorf(kafka.FencedMemberEpoch, "The member has a %s epoch (%d) than the one known by the group "+
		"coordinator (%d). It must abandon all its partitions and rejoin.", relation, epoch, m.Epoch)
}

// Committer identifies the client that commits offsets.
type Committer struct {
	MemberID      string
	InstanceID    *string
	Generation    int32
	Transactional bool // the client has sent TxnOffsetCommit
	Request       *kmsg.OffsetCommitRequest
}

// Check returns an error code if an offset commit from m must be rejected. It accepts a commit with the member's
// current epoch. It also accepts an older epoch if the member has owned every partition in the request since that
// epoch, because the client may not know its new epoch yet (KIP-1251).
func (c Committer) Check(
	emptyGroup bool, m Standing, ownedSince func(t *kmsg.OffsetCommitRequestTopic, partition int32) bool,
) kafka.ErrorCode {
	ownsAll := func() bool {
		for i := range c.Request.Topics {
			for _, p := range c.Request.Topics[i].Partitions {
				if !ownedSince(&c.Request.Topics[i], p.Partition) {
					return false
				}
			}
		}
		return true
	}
	switch {
	case c.Generation < 0 && (emptyGroup || c.Transactional && c.MemberID == "" && c.InstanceID == nil):
		return kafka.None // as in a classic group
	case m.ID == "":
		return kafka.UnknownMemberID
	case !m.Classic && !c.Transactional && c.Request.Version < 9:
		return kafka.UnsupportedVersion // older versions lack the consumer protocol's error codes
	case c.Generation == m.Epoch, c.Generation < m.Epoch && !m.Classic && ownsAll():
		return kafka.None
	case m.Classic || c.Request.Version < 9:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}

// CheckFetch returns an error code if an OffsetFetch request from m must be rejected.
func (m Standing) CheckFetch(memberID *string, epoch int32) kafka.ErrorCode {
	switch {
	case memberID == nil && epoch < 0:
		return kafka.None // the request does not come from a member, or does not identify it
	case m.ID == "":
		return kafka.UnknownMemberID
	case epoch == m.Epoch:
		return kafka.None
	case m.Classic:
		return kafka.IllegalGeneration
	}
	return kafka.StaleMemberEpoch
}

// CheckInstance returns an error if a request has an instance id that belongs to no member, or to a member with a
// different member id. owner is the id of the member with this instance id, or "".
func CheckInstance(owner, memberID, instanceID string) error {
	switch {
	case owner == "":
		return kafka.Errorf(kafka.UnknownMemberID, "Instance id %s is unknown.", instanceID)
	case owner != memberID:
		return kafka.Errorf(kafka.FencedInstanceID, "Static member %s with instance id %s was fenced by member %s.",
			memberID, instanceID, owner)
	}
	return nil
}

// UnreleasedInstance returns the error for a member that joins with an instance id that is still in use.
func UnreleasedInstance(memberID, instanceID, owner string) error {
	return kafka.Errorf(kafka.UnreleasedInstanceID, "Static member %s with instance id %s cannot join the group because the "+
		"instance id is owned by member %s.", memberID, instanceID, owner)
}

// SetIfPresent updates a member's field from an optional field of a heartbeat.
func SetIfPresent(field, value *string) {
	if value != nil {
		*field = *value
	}
}
