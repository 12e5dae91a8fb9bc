package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/route"
)

// The first node of a new cluster serves a moment before the others. A topic from that moment would keep a single replica.

const (
	formingWait  = 10 * time.Second
	formingPause = 50 * time.Millisecond
	// formingTime is how long after its creation a cluster may still be forming. After it, an absent node is simply down.
	formingTime = time.Minute
)

// forming is what the node that has created a cluster expects of it.
type forming struct {
	nodes int
	end   time.Time
	loop  loop.Loop
}

// AwaitNodes makes the creation of topics wait until a new cluster has that many nodes in service.
func (a *API) AwaitNodes(count int) {
	if count > 1 {
		a.forming.Store(&forming{count, a.Runtime.Now().Add(formingTime), a.Runtime.Loop("forming")})
	}
}

// whenFormed calls create, on any goroutine, once the cluster has formed or patience is used up.
func (a *API) whenFormed(patience time.Duration, create func()) {
	if f := a.forming.Load(); f != nil && patience > 0 && a.Runtime.Now().Before(f.end) && len(route.Running(a.Image())) < f.nodes {
		f.loop.After(formingPause, func() { a.whenFormed(patience-formingPause, create) })
		return
	}
	a.forming.Store(nil)
	create()
}

// createTopics is Controller.CreateTopicsOnce for a cluster that may be forming.
func (a *API) createTopics(token [16]byte, req *kmsg.CreateTopicsRequest, reply func(*kmsg.CreateTopicsResponse)) {
	a.whenFormed(formingWait, func() { a.Controller.CreateTopicsOnce(token, req, reply) })
}
