package api

// A node applies metadata in order, and opens the logs of new partitions on the way. On a slow disk, a describe would thus wait
// for topics that it does not name. Answering without a wait could miss a change that another node has acknowledged.
//
// So a describe that is held up asks the controller for its offset, and waits only until this node has received that. The
// committed metadata then has every acknowledged change. Configs, ACLs, quotas, users and tokens are always described from
// there. Topics and partitions are not, because clients must be able to use what they see. A request that names them takes
// the shortcut only if they are the same in the applied metadata.

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// shortcutDelay is how long a request waits before it tries the shortcut, which costs a request of its own to the controller.
const shortcutDelay = 50 * time.Millisecond

// shortcut is one request's attempt to end its catchUp early.
type shortcut struct {
	asked, refused bool
	offset         atomic.Int64 // the controller's; math.MaxInt64 until it has answered
	taken          atomic.Bool
}

// takesShortcut reports whether a waiting request can be answered now.
func (a *API) takesShortcut(c *catchUp, frame []byte) bool {
	s := &c.shortcut
	if s.refused || a.Runtime.Now().Sub(c.began) < shortcutDelay {
		return false
	}
	applied, committed := a.Image(), a.Committed()
	if isApplying := applied.Offset() < committed.Offset(); isApplying && !s.asked {
		s.asked = true
		s.offset.Store(math.MaxInt64)
		a.ActiveController.AskOffset(a.CommittedOffset, s.offset.Store)
	}
	if !s.asked || committed.Offset() < s.offset.Load() {
		return false
	}
	s.refused = needsApplying(a.peek(frame), applied, committed)
	s.taken.Store(!s.refused)
	return !s.refused
}

// peek decodes a waiting describe. It returns nil for any other request, and for one that session.Request is going to reject.
func (a *API) peek(frame []byte) kmsg.Request {
	h, err := wire.ParseHeader(frame)
	row := a.rows[h.Key]
	if err != nil || row == nil || len(frame) > a.frameLimit() {
		return nil
	}
	isDescribe := row.fresh || row.key == kmsg.Metadata
	if !isDescribe || h.Version < row.oldest() || h.Version > row.max {
		return nil
	}
	request, err := a.decode(h, true)
	if err != nil {
		return nil
	}
	return request
}

// needsApplying reports whether the answer to a request may lack a committed change until the node has applied it.
func needsApplying(request kmsg.Request, applied, committed *metadata.Image) bool {
	// Images share what has not changed between them.
	isPending := func(topic string) bool {
		return applied.Topic(topic) == nil || applied.Topic(topic) != committed.Topic(topic)
	}
	brokersDiffer := !slices.Equal(slices.Collect(applied.Brokers), slices.Collect(committed.Brokers))
	switch r := request.(type) {
	case *kmsg.DescribeACLsRequest, *kmsg.DescribeClientQuotasRequest,
		*kmsg.DescribeUserSCRAMCredentialsRequest, *kmsg.DescribeDelegationTokenRequest:
		return false
	case *kmsg.DescribeConfigsRequest:
		return slices.ContainsFunc(r.Resources, func(c kmsg.DescribeConfigsRequestResource) bool {
			if c.ResourceType != kmsg.ConfigResourceTypeTopic {
				return c.ResourceType == brokerLoggerResource // it shows the level in force
			}
			t := committed.Topic(c.ResourceName)
			return t != nil && applied.TopicByID(t.ID) == nil
		})
	case *kmsg.DescribeTopicPartitionsRequest:
		waits := func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return isPending(t.Topic) }
		asksForAll := len(r.Topics) == 0
		return brokersDiffer || asksForAll || slices.ContainsFunc(r.Topics, waits)
	case *kmsg.MetadataRequest:
		// The command may go on to produce or fetch, for which the topic's configs have to be in force.
		waits := func(t kmsg.MetadataRequestTopic) bool {
			return t.Topic == nil || isPending(*t.Topic) || configsDiffer(*t.Topic, applied, committed)
		}
		asksForAll := r.Topics == nil || r.Version == 0 && len(r.Topics) == 0
		return brokersDiffer || asksForAll || slices.ContainsFunc(r.Topics, waits)
	}
	return true
}

// configsDiffer compares a topic's own configs, and the defaults of all brokers.
func configsDiffer(topic string, a, b *metadata.Image) bool {
	return a.Configs(metadata.TopicResource, topic) != b.Configs(metadata.TopicResource, topic) ||
		a.Configs(metadata.BrokerResource, "") != b.Configs(metadata.BrokerResource, "")
}
