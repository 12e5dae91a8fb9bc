package keyed

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// eraseInterval is how often Erase asks for the state of its erasure.
const eraseInterval = 100 * time.Millisecond

var (
	eraseCommand       = tagged.AnyNode[wire.Erase, wire.Erased]{Carrier: kmsg.DeleteRecords, Tag: wire.EraseTag}
	eraseBeforeCommand = tagged.AnyNode[wire.EraseBefore, wire.Erased]{Carrier: kmsg.DeleteRecords, Tag: wire.EraseBeforeTag}
	erasuresCommand    = tagged.AnyNode[wire.ErasureQuery, wire.ErasureList]{Carrier: kmsg.DescribeProducers, Tag: wire.ErasuresTag}
)

// Erase removes a key's records from a topic, and passes each state on the way to progress. It returns when the erasure
// is done, or when nothing has made progress for the timeout: the caller must check Done. An erasure that is
// Recorded goes on without the caller, even after an error.
func (c *Client) Erase(
	ctx context.Context, topic string, key []byte, timeout time.Duration, progress func(wire.Erased),
) (wire.Erased, error) {
	return erase(ctx, c, eraseCommand, wire.Erase{Topic: topic, Key: key, Ticket: rand.Uint64()}, timeout, progress)
}

// EraseBefore is like Erase, for a copy of a topic.
func (c *Client) EraseBefore(ctx context.Context, e wire.EraseBefore, timeout time.Duration, progress func(wire.Erased)) (wire.Erased, error) {
	return erase(ctx, c, eraseBeforeCommand, e, timeout, progress)
}

// Erasures lists a topic's erasures whose tombstones are left. A cluster that cannot erase, such as Kafka, has none.
func (c *Client) Erasures(ctx context.Context, topic string) (all []wire.ListedErasure, _ error) {
	nodes := &tagged.Nodes{List: c.shuffledNodes}
	for after := uint64(0); ; after = all[len(all)-1].Ticket {
		list, err := tagged.SendAny(ctx, nodes, erasuresCommand, wire.ErasureQuery{After: map[string]uint64{topic: after}})
		switch {
		case tagged.Ignored(err):
			return nil, nil
		case err != nil:
			return nil, err
		case list.Error != "":
			return nil, errors.New(list.Error)
		}
		if all = append(all, list.Erasures...); !list.More || len(list.Erasures) == 0 {
			return all, nil
		}
	}
}

func erase[C any](
	ctx context.Context, c *Client, kind tagged.AnyNode[C, wire.Erased], command C, timeout time.Duration, progress func(wire.Erased),
) (state wire.Erased, err error) {
	for progressed := time.Now(); ; {
		answer := askErase(ctx, c, kind, command, timeout)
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
func askErase[C any](ctx context.Context, c *Client, kind tagged.AnyNode[C, wire.Erased], command C, timeout time.Duration) wire.Erased {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	kind.Takes = func(C) time.Duration { return timeout }
	state, err := tagged.SendAny(ctx, &tagged.Nodes{List: c.shuffledNodes}, kind, command)
	if tagged.Ignored(err) {
		state.Refused = "the cluster cannot erase keys: all its nodes must run a version of Gregor that can"
	} else if err != nil {
		state.Waiting = []string{"the cluster: " + err.Error()}
	}
	return state
}

func (c *Client) shuffledNodes(ctx context.Context) (nodes []kmsg.Requestor, _ error) {
	cluster, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, err
	}
	for _, i := range rand.Perm(len(cluster.Brokers)) {
		nodes = append(nodes, c.kafka.Broker(int(cluster.Brokers[i].NodeID)))
	}
	return nodes, nil
}
