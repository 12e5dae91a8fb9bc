package controller

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// AwaitDecisions runs f when this node has applied all that the active controller had decided at the time of the call, even if
// that was not committed yet. If that takes longer than the patience, f gets false, but only once the node has applied what it
// knows to be committed.
func (c *Client) AwaitDecisions(patience time.Duration, f func(known bool)) {
	w := c.wait(func(_ kmsg.Response, err error) {
		c.o.AfterApplied(func() { f(err == nil) })
	})
	w.after(patience, func() { w.finish(nil, kafka.RequestTimedOut) })
	c.confirmOffset(patience, nil, func(response kmsg.Response, err error) {
		switch remote, _ := response.(*wire.ForwardResponse); {
		case err != nil:
			w.finish(nil, err)
		case remote == nil: // a remote controller answers after its earlier decisions, but confirmOffset skips that for this node's
			c.o.Controller.Edit(func(*Editor) error { return nil }, func(_ int64, err error) { w.finish(nil, err) })
		case errorCode(remote) != kafka.None:
			w.finish(nil, errorCode(remote))
		default:
			w.finish(nil, nil)
		}
	})
}
