package metrics

import (
	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxUsageSeries limits the users, and the client ids, that have series of their own.
	maxUsageSeries = 100
	otherClients   = "(other)"
)

// usage reports the traffic of the heaviest users and client ids.
func (c *collector) usage(e *emitter) {
	limit := min(maxUsageSeries, c.Node.API.Layers(c.Node.Image(), "").Int("metrics.series.max"))
	users, clientIDs := c.Node.API.Usage.Totals(int(limit))
	e.totals("user", "user", wire.ByUser, users)
	e.totals("client", "client_id", wire.ByClientID, clientIDs)
	e.count("topic_clients_forgotten_total", "Writers and readers of topics that the node has dropped for lack of room.",
		c.Node.API.Usage.Forgotten())
}

func (e *emitter) totals(prefix, label string, by wire.Dimension, totals usage.Totals) {
	emit := func(name string, u wire.Usage) {
		e.count(prefix+"_bytes_in_total", "Bytes of clients' requests.", u.BytesIn, label, name)
		e.count(prefix+"_bytes_out_total", "Bytes of the responses to clients.", u.BytesOut, label, name)
		e.count(prefix+"_requests_total", "Requests of clients.", u.Requests, label, name)
		e.count(prefix+"_errors_total", "Responses with an error.", u.Errors, label, name)
		e.count(prefix+"_throttles_total", "Responses with a throttle time.", u.Throttled, label, name)
	}
	for _, row := range totals.Rows {
		if name := *row.Key.Field(by); name != otherClients {
			emit(name, row.Usage)
		} else { // a duplicate series would fail the whole scrape
			totals.Rest.Add(row.Usage)
		}
	}
	emit(otherClients, totals.Rest)
}
