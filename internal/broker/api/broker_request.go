package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleBrokerRequest handles the requests that brokers send to the active controller: registration, heartbeats,
// producer id allocation and replica directory assignment (KIP-500). When a broker registers or sends a heartbeat, the
// session records the broker's id, so that Closed can report the broker as possibly failed when the connection ends.
func handleBrokerRequest(a *API, r *request) {
	switch req := r.body.(type) {
	case *kmsg.BrokerRegistrationRequest:
		r.session.broker = kafka.NodeID(req.BrokerID)
	case *kmsg.BrokerHeartbeatRequest:
		r.session.broker = kafka.NodeID(req.BrokerID)
		a.Liveness.Alive(r.session.broker)
	}
	a.Controller.Serve(r.body, func(resp kmsg.Response) { r.reply(resp) })
}
