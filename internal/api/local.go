package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/auth"
	"github.com/gregorhq/gregor/internal/kafka"
	"github.com/gregorhq/gregor/internal/wire"
)

// Call handles a request that this node sends to itself, without encoding it. The answered callback runs exactly once,
// asynchronously and on an arbitrary goroutine, with the response or an error. Call does not forward requests, so it
// must not be used for controller requests.
func (a *API) Call(body kmsg.Request, answered func(kmsg.Response, error)) {
	a.local.Do(func() {
		row := a.rows[body.Key()]
		if row == nil {
			answered(nil, kafka.UnsupportedVersion)
			return
		}
		row.handle(a, &request{
			session: &session{api: a, records: a.Replicas.NewConnection(), principal: auth.Principal{Type: auth.NodeType}},
			slot:    &forwardedSlot{answered: func([]byte) { answered(nil, kafka.NetworkException) }}, // if the handler sends no response
			header:  wire.Header{Key: body.Key(), Version: body.GetVersion()}, body: body,
			intercept: func(resp kmsg.Response) { answered(resp, nil) },
		})
	})
}
