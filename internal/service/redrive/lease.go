package redrive

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/browse"
)

// lease is the right to change the positions. A run has it as the only member of their consumer group. All runs join with
// the same instance id, so a new one takes over at once, also from one that was killed, and the coordinator refuses the
// commits of the old one. A kgo group would not do: it joins again after it has been replaced.
type lease struct {
	client  *kgo.Client
	group   string
	letters admin.Topic
	timeout time.Duration

	member     string
	generation int32
	stop       context.CancelFunc // ends the heartbeats
}

const (
	instanceID        = "gregor-redrive"
	sessionTimeout    = 45 * time.Second
	heartbeatInterval = 3 * time.Second
	// joinTime is what a join may take beyond the timeout. A coordinator waits for more members of a new group.
	joinTime   = 10 * time.Second
	retryPause = 100 * time.Millisecond
)

var errTakenOver = errors.New("another redrive of this group has taken over")

func takeLease(ctx context.Context, client *kgo.Client, group string, letters admin.Topic, timeout time.Duration) (*lease, error) {
	l := &lease{client: client, group: group, letters: letters, timeout: timeout}
	if err := retry(ctx, timeout+joinTime, l.join); errors.Is(err, kerr.FencedInstanceID) {
		return nil, errTakenOver
	} else if err != nil {
		return nil, fmt.Errorf("join group %q, which stores the progress: %w", group, admin.Explain(err, ""))
	}
	beating, stop := context.WithCancel(ctx)
	l.stop = stop
	go l.beat(beating)
	return l, nil
}

func (l *lease) join(ctx context.Context) error {
	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{l.letters.Name}
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.InstanceID, join.ProtocolType = l.group, new(instanceID), "consumer"
	join.SessionTimeoutMillis, join.RebalanceTimeoutMillis = int32(sessionTimeout.Milliseconds()), int32(heartbeatInterval.Milliseconds())
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: instanceID, Metadata: subscription.AppendTo(nil)}}
	joined, err := join.RequestWith(ctx, l.client)
	if err != nil {
		return err
	} else if joined.ErrorCode != 0 {
		return kerr.ErrorForCode(joined.ErrorCode)
	}
	l.member, l.generation = joined.MemberID, joined.Generation
	nothing := kmsg.NewConsumerMemberAssignment()
	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.Generation, sync.MemberID, sync.InstanceID = l.group, l.generation, l.member, new(instanceID)
	sync.ProtocolType, sync.Protocol = joined.ProtocolType, joined.Protocol
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: l.member, MemberAssignment: nothing.AppendTo(nil)}}
	synced, err := sync.RequestWith(ctx, l.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

func (l *lease) beat(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(heartbeatInterval):
		}
		request := kmsg.NewPtrHeartbeatRequest()
		request.Group, request.Generation, request.MemberID, request.InstanceID = l.group, l.generation, l.member, new(instanceID)
		_, _ = request.RequestWith(ctx, l.client) // if the lease is lost, the next commit fails
	}
}

func (l *lease) commit(ctx context.Context, partition int32, offset int64, metadata string) error {
	err := retry(ctx, l.timeout, func(ctx context.Context) error {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = partition, offset, &metadata
		request := kmsg.NewPtrOffsetCommitRequest()
		request.Group, request.Generation, request.MemberID, request.InstanceID = l.group, l.generation, l.member, new(instanceID)
		request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: l.letters.Name, TopicID: browse.TopicID(l.letters),
			Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}}}
		response, err := request.RequestWith(ctx, l.client)
		if err != nil {
			return err
		} else if len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return errNoPartition
		}
		return kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)
	})
	switch code, _ := errors.AsType[*kerr.Error](err); {
	case err == nil:
		return nil
	case code == kerr.FencedInstanceID:
		return errTakenOver
	case code == kerr.OffsetMetadataTooLarge:
		return errTooManyKept
	}
	return fmt.Errorf("store the progress in group %q: %w; run the command again", l.group, admin.Explain(err, ""))
}

// release leaves the group, also after Ctrl-C, so that its offsets can be reset at once.
func (l *lease) release(ctx context.Context) {
	l.stop()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(l.timeout, heartbeatInterval))
	defer cancel()
	request := kmsg.NewPtrLeaveGroupRequest()
	request.Group, request.Members = l.group, []kmsg.LeaveGroupRequestMember{{MemberID: l.member, InstanceID: new(instanceID)}}
	_, _ = request.RequestWith(ctx, l.client) // otherwise, the session times out
}

var errNoPartition = errors.New("the broker's response lacks the partition")

// retry calls attempt until it succeeds, a broker refuses for good, or the time is up. It returns the last error.
func retry(ctx context.Context, timeout time.Duration, attempt func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	isRetriable := func(err error) bool {
		code, isAnswer := errors.AsType[*kerr.Error](err)
		return !isAnswer || code.Retriable
	}
	return backoff.New(retryPause, retryPause).Retry(ctx, isRetriable, func() error { return attempt(ctx) })
}
