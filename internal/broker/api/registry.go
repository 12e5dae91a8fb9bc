package api

import (
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// handleRegistry passes a request to this node's schema registry.
func handleRegistry(a *API, r *request) {
	if a.Registry == nil {
		r.reply(&wire.RegistryResponse{ErrorCode: kafka.UnsupportedVersion.Code()})
		return
	}
	a.Registry(r.body.(*wire.RegistryRequest), func(response *wire.RegistryResponse) { r.reply(response) })
}
