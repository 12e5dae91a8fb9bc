package controller

// A node applies the metadata some time after the quorum has committed it, and much later if its disk is slow. Whoever
// changes something through one node and reads it through another could therefore get the old value.
//
// Barrier prevents that for producers and consumers, but gives up too soon for a slow disk. A longer timeout alone would not
// do: an operator needs answers most when the quorum is lost, and each request of a command would wait for it in vain. So
// the patience of CatchUp runs from the moment when the node began to catch up, not only from the call. Once it is used up,
// callers do not wait until the attempt has ended, or the quorum has another leader.
//
// If the controller has answered and the disk does not hang, the node knows that it is behind, and that it is going to catch
// up. A caller that insists then goes on waiting, because a timeout is better than an answer that lacks some topics.

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

const (
	// catchUpPatience limits the wait of a caller that does not insist. It is shorter than the time after which a command
	// takes a silent node for unreachable. While no leader is known, the wait is that of a barrier.
	catchUpPatience = 2500 * time.Millisecond
	// catchUpTimeout is how long one attempt lasts. Clients give up sooner.
	catchUpTimeout = time.Minute
	patiencePoll   = 50 * time.Millisecond
)

// catchUp is the state of Client.CatchUp. It is used on the client's loop only.
type catchUp struct {
	// next has the callers that need another attempt, because the running one may miss the changes just before their call.
	next    []*wait
	running bool
	// applying is set once the controller has answered the running attempt.
	applying bool
	// since is when the running attempt began, or when it was first seen with this leader.
	since  time.Time
	leader kafka.NodeID
}

// CatchUp is like Barrier, for the reads of administrators. It also waits for a node whose disk is slow.
func (c *Client) CatchUp(insist bool, f func(upToDate bool)) {
	if c.o.Leader == nil || !c.o.Clustered() {
		f(true)
		return
	}
	called := c.o.Runtime.Now()
	caller := c.wait(func(_ kmsg.Response, err error) { f(err == nil) })
	var checkPatience func()
	checkPatience = func() {
		hasWaitedEnough := !insist && c.o.Runtime.Now().Sub(called) >= catchUpPatience
		if c.isOutOfPatience(insist) || hasWaitedEnough {
			caller.finish(nil, kafka.RequestTimedOut)
			return
		}
		caller.after(patiencePoll, checkPatience)
	}
	c.loop.Do(func() {
		if c.isOutOfPatience(insist) {
			caller.finish(nil, kafka.RequestTimedOut)
			return
		}
		c.catchUp.next = append(c.catchUp.next, caller)
		if !c.catchUp.running {
			c.attemptCatchUp()
		}
		caller.after(patiencePoll, checkPatience)
	})
}

// AskOffset calls f with an offset that includes every change acknowledged before the call, and does not wait until this node
// has applied it. If the active controller is on this node, own supplies the offset. If none answers, f is not called.
func (c *Client) AskOffset(own func() int64, f func(offset int64)) {
	c.confirmOffset(catchUpPatience, f, func(response kmsg.Response, err error) {
		if isLocal := response == nil && err == nil; isLocal {
			f(own())
		}
	})
}

// isOutOfPatience reports whether waiting for the running attempt is of no use.
func (c *Client) isOutOfPatience(insist bool) bool {
	if c.o.Withdrawn != nil && c.o.Withdrawn() {
		return true
	}
	state, now := &c.catchUp, c.o.Runtime.Now()
	if !state.running {
		return false
	}
	if leader, _ := c.o.Leader(); leader != state.leader {
		state.leader, state.since = leader, now
	}
	if state.leader == kafka.NoNode {
		return now.Sub(state.since) >= c.barrierLimit()
	}
	if insist && state.applying && !c.o.Stuck() {
		return false
	}
	return now.Sub(state.since) >= catchUpPatience
}

// attemptCatchUp makes one attempt for all callers that still wait.
func (c *Client) attemptCatchUp() {
	callers := slices.DeleteFunc(c.catchUp.next, func(w *wait) bool { return w.done })
	leader, _ := c.o.Leader()
	c.catchUp = catchUp{running: len(callers) > 0, since: c.o.Runtime.Now(), leader: leader}
	if !c.catchUp.running {
		return
	}
	attempt := c.wait(func(_ kmsg.Response, err error) {
		c.attemptCatchUp()
		for _, caller := range callers {
			caller.finish(nil, err)
		}
	})
	attempt.after(catchUpTimeout, func() { attempt.finish(nil, kafka.RequestTimedOut) })
	applying := func() {
		c.loop.Do(func() {
			if !attempt.done {
				c.catchUp.applying = true
			}
		})
	}
	c.confirmOffset(catchUpTimeout, func(int64) { applying() }, func(response kmsg.Response, err error) {
		// The broker on the controller's own node can be behind too.
		if isLocal := response == nil && err == nil; isLocal {
			applying()
			c.o.AfterApplied(func() { attempt.finish(nil, nil) })
			return
		}
		attempt.finish(nil, err)
	})
}
