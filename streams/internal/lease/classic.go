package lease

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// retryPause is the time after a heartbeat that has proved nothing.
const retryPause = 100 * time.Millisecond

// KeepClassic renews the lease of a client in a classic group, until ctx is done or the lease ends. It sends heartbeats of its
// own, because the client does not tell the answers to those that it sends.
func (l *Lease) KeepClassic(ctx context.Context, client *kgo.Client) {
	timeout := client.OptValue(kgo.SessionTimeout).(time.Duration)
	member := "" // only the first id counts: the client can join under another without giving up its partitions
	for pause := retryPause; ; {
		select {
		case <-ctx.Done():
			return
		case <-l.ctx.Done():
			return
		case <-l.wanted:
		case <-time.After(pause):
		}
		pause = retryPause
		id, generation := client.GroupMetadata()
		if generation <= 0 {
			continue
		}
		if member == "" {
			member = id
		}
		sent := time.Now()
		switch err := heartbeat(ctx, client, member, generation); {
		case err == nil, errors.Is(err, kerr.RebalanceInProgress):
			l.Renew(sent, timeout)
			pause = timeout/4 - time.Since(sent)
		case errors.Is(err, kerr.UnknownMemberID), id != member:
			l.End(fmt.Errorf("%w: %v", ErrLost, err))
		case errors.Is(err, kerr.FencedInstanceID), errors.Is(err, kerr.GroupAuthorizationFailed):
			l.End(fmt.Errorf("streams: heartbeat: %w", err))
		}
	}
}

func heartbeat(ctx context.Context, client *kgo.Client, member string, generation int32) error {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = client.OptValue(kgo.ConsumerGroup).(string), member, generation
	if instance := client.OptValue(kgo.InstanceID).(string); instance != "" {
		req.InstanceID = &instance
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}
