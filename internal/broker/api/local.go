package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Call handles a request that this node sends to itself, without encoding it. The answered callback runs exactly once,
// asynchronously and on an arbitrary goroutine, with the response or an error. Call does not forward requests, so it
// must not be used for requests that the controller has to handle.
func (a *API) Call(body kmsg.Request, answered func(kmsg.Response, error)) {
	a.local.Do(func() {
		row := a.rows[body.Key()]
		if row == nil {
			answered(nil, kafka.UnsupportedVersion)
			return
		}
		s := &session{api: a, records: a.Replicas.NewConnection(), principal: auth.Principal{Type: auth.NodeType}}
		if body.Key() == wire.KeyProduce {
			s.produceLocally(body, answered)
			return
		}
		row.handle(a, &request{
			session: s,
			slot:    &forwardedSlot{answered: func([]byte) { answered(nil, kafka.NetworkException) }}, // if the handler sends no response
			header:  wire.Header{Key: body.Key(), Version: body.GetVersion()}, body: body,
			intercept: func(resp kmsg.Response) { answered(resp, nil) },
		})
	})
}

// produceLocally handles a produce request from this node. It encodes the request, because session.produce works on
// the encoded form.
func (s *session) produceLocally(body kmsg.Request, answered func(kmsg.Response, error)) {
	h := wire.Header{Key: body.Key(), Version: body.GetVersion(), Body: body.AppendTo(nil)}
	err := s.produce(h, &forwardedSlot{answered: func(frame []byte) {
		resp := body.ResponseKind()
		if len(frame) < 4 || wire.ReadResponse(frame[4:], h.Correlation, resp) != nil {
			answered(nil, kafka.NetworkException)
			return
		}
		answered(resp, nil)
	}}, receipt{}, 0)
	if err != nil {
		answered(nil, err)
	}
	s.records.Flush()
}
