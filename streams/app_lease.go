package streams

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/streams/internal/lease"
)

// A session ends with its lease. Package lease explains why.

// processUnderLease is like process, but returns why the lease has ended in place of the errors that follow from that.
func (s *session) processUnderLease(ctx context.Context) error {
	if s.member == nil && !s.config.ExactlyOnce {
		defer s.keepClassicLease()()
	}
	leased, cancel := s.lease.Limit(ctx)
	defer cancel()
	err := s.process(leased)
	ended := s.lease.Err()
	switch {
	case ended == nil, err == nil && ctx.Err() != nil:
		return err
	case !errors.Is(ended, lease.ErrLost):
		return ended
	case ctx.Err() != nil:
		return fmt.Errorf("streams: the work since the last commit will be repeated: %w", ended)
	}
	return fmt.Errorf("%w, and its work since the last commit will be repeated: %v", errRejoin, ended)
}

func (s *session) keepClassicLease() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var heartbeats sync.WaitGroup
	heartbeats.Go(func() { s.lease.KeepClassic(ctx, s.client) })
	return func() {
		cancel()
		heartbeats.Wait()
		if s.lease.Err() != nil && s.client.OptValue(kgo.InstanceID) == "" {
			s.droppedMember, _ = s.client.GroupMetadata()
		}
	}
}

// removeDroppedMember leaves a classic group for the last session, whose client could not. After an outage of the brokers,
// the group would wait another session timeout for that member, which is also all that a failure costs.
func (s *session) removeDroppedMember(ctx context.Context) {
	if s.droppedMember == "" {
		return
	}
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = s.config.ApplicationID, s.droppedMember
	req.Members = []kmsg.LeaveGroupRequestMember{{MemberID: s.droppedMember}}
	_, _ = req.RequestWith(ctx, s.brokers.Kafka)
	s.droppedMember = ""
}
