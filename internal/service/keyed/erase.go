package keyed

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// eraseInterval is how often Erase asks for the state of its erasure.
const eraseInterval = 100 * time.Millisecond

// Erase removes a key's records from a topic, and passes each state on the way to progress. It returns when the erasure
// is done, or when nothing has made progress for the timeout: the caller must check Done. An erasure that is
// Recorded goes on without the caller, even after an error.
func (c *Client) Erase(
	ctx context.Context, topic string, key []byte, timeout time.Duration, progress func(wire.Erased),
) (wire.Erased, error) {
	return c.erase(ctx, wire.EraseTag, wire.Erase{Topic: topic, Key: key, Ticket: rand.Uint64()}, timeout, progress)
}

// EraseBefore is like Erase, for a copy of a topic.
func (c *Client) EraseBefore(ctx context.Context, e wire.EraseBefore, timeout time.Duration, progress func(wire.Erased)) (wire.Erased, error) {
	return c.erase(ctx, wire.EraseBeforeTag, e, timeout, progress)
}

func (c *Client) erase(
	ctx context.Context, tag uint32, erase any, timeout time.Duration, progress func(wire.Erased),
) (state wire.Erased, err error) {
	for progressed := time.Now(); ; {
		answer := c.askErase(ctx, tag, erase, timeout)
		if answer.Recorded && !state.Recorded || answer.Working {
			progressed = time.Now()
		}
		if answer.First = answer.First || state.First; answer.Recorded || !state.Recorded {
			state = answer
		} else { // the controller is out of reach, which does not undo the erasure
			state.Refused, state.Waiting, state.Working = answer.Refused, answer.Waiting, answer.Working
		}
		if state.Refused != "" {
			return state, errors.New(state.Refused)
		} else if state.Done || time.Since(progressed) > timeout {
			return state, nil
		}
		progress(state)
		select {
		case <-ctx.Done():
			return state, ctx.Err()
		case <-time.After(eraseInterval):
		}
	}
}

// askErase sends one request to any node. If that fails, the erasure is waiting for the cluster.
func (c *Client) askErase(ctx context.Context, tag uint32, erase any, timeout time.Duration) (state wire.Erased) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.kafka)
	if err != nil {
		return wire.Erased{Waiting: []string{"the cluster: " + err.Error()}}
	}
	err = errors.New("it lists no brokers")
	for _, i := range rand.Perm(len(cluster.Brokers)) {
		request := kmsg.NewPtrDeleteRecordsRequest()
		request.TimeoutMillis = int32(timeout.Milliseconds())
		wire.SetTag(&request.UnknownTags, tag, erase)
		var response *kmsg.DeleteRecordsResponse
		// The Kafka client's own routing would split the request by partition, and drop the tag.
		if response, err = request.RequestWith(ctx, c.kafka.Broker(int(cluster.Brokers[i].NodeID))); err != nil {
			continue
		}
		if !wire.Tag(&response.UnknownTags, tag, &state) {
			state.Refused = "the cluster cannot erase keys: all its nodes must run a version of Gregor that can"
		}
		return state
	}
	return wire.Erased{Waiting: []string{"the cluster: " + err.Error()}}
}
