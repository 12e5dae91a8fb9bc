package member

import (
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/statemachine"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// Router runs decide on the machine that manages a group, or calls fail if it cannot. It may be called from any
// goroutine. See statemachine.Coordinator.Decide.
type Router[M any] func(group string, decide func(M, *Decision), fail func(kafka.ErrorCode))

// OrFail runs decide on the state machine that manages a group. If decide returns an error or cannot run,
// OrFail calls fail. Otherwise, decide is responsible for sending the response.
func (r Router[M]) OrFail(id string, decide func(M, *Decision) error, fail func(error)) {
	if id == "" || CheckIDs(id) != kafka.None {
		fail(kafka.Errorf(kafka.InvalidGroupID, "The group id must be valid UTF-8 of 1 to %d bytes.", MaxIDBytes))
		return
	}
	r(id, func(m M, d *Decision) {
		if err := decide(m, d); err != nil {
			WhenCommitted(d, func() { fail(err) }, fail)
		}
	}, func(code kafka.ErrorCode) { fail(code) })
}

// WhenCommitted calls reply once the decision's records are committed, or calls fail if the commit fails.
func WhenCommitted(d *Decision, reply func(), fail func(error)) {
	d.Answer(func(err error) {
		if err != nil {
			fail(statemachine.CoordinatorError(err))
		} else {
			reply()
		}
	})
}

// FirstError returns the first code that is not None.
func FirstError(codes ...kafka.ErrorCode) kafka.ErrorCode {
	for _, code := range codes {
		if code != kafka.None {
			return code
		}
	}
	return kafka.None
}

// MaxIDBytes limits the length of the ids that clients choose.
const MaxIDBytes = 1 << 10

// CheckIDs rejects ids that are too long. It also rejects group ids that are not valid UTF-8, because metrics cannot
// contain them.
func CheckIDs(group string, others ...string) kafka.ErrorCode {
	if len(group) > MaxIDBytes || !utf8.ValidString(group) {
		return kafka.InvalidGroupID
	}
	for _, id := range others {
		if len(id) > MaxIDBytes {
			return kafka.InvalidRequest
		}
	}
	return kafka.None
}

// The metadata of a member must fit into one record, and its partitions into another. A record holds at most about 1
// MB. The coordinator checks the limits below before it builds the records, because building them takes several times
// as much memory as the request.
const (
	MaxSubscriptionBytes = 500_000
	MaxOwnedPartitions   = 200_000
)

// CheckHeartbeatSize rejects a heartbeat whose ids, subscription or partitions are too large.
func CheckHeartbeatSize(c Client, req *kmsg.ConsumerGroupHeartbeatRequest) error {
	if code := CheckIDs(req.Group, c.ID, req.MemberID, Optional(req.InstanceID), Optional(req.RackID)); code != kafka.None {
		return kafka.Errorf(code, "The id of the group, member, instance, rack or client is invalid or longer than %d bytes.", MaxIDBytes)
	}
	size := 0
	for _, name := range req.SubscribedTopicNames {
		size += len(name) + 2
	}
	if size > MaxSubscriptionBytes {
		return kafka.Errorf(kafka.InvalidRequest, "The subscribed topic names are longer than %d bytes.", MaxSubscriptionBytes)
	}
	owned := 0
	for _, t := range req.Topics {
		owned += 1 + len(t.Partitions)
	}
	if owned > MaxOwnedPartitions {
		return kafka.Errorf(kafka.InvalidRequest, "A member cannot own more than %d partitions.", MaxOwnedPartitions)
	}
	return nil
}

// Milliseconds converts a timeout in a request or a record.
func Milliseconds(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }

// Optional returns the string that its argument points to, or "" for nil.
func Optional(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// Nullable returns nil for an empty string.
func Nullable(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
