package api

import (
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// logging is the state that follows from the configs of the node's log.
type logging struct {
	client atomic.Pointer[wire.UsageKey] // selects the requests to log; nil if no client is chosen
	limit  lineLimit

	atStart    slog.Level
	configured string // the last value of log.level
}

// ApplyLogConfigs puts log.level and log.requests.* into effect. Calls must not overlap.
func (a *API) ApplyLogConfigs(image *metadata.Image) {
	layers := a.Layers(image, "")
	a.applyLogLevel(strings.ToUpper(strings.TrimSpace(layers.String(config.LogLevel))))

	client := wire.UsageKey{
		User:     usage.Name(layers.String(config.LoggedUser)),
		ClientID: usage.Name(layers.String(config.LoggedClientID)),
		Address:  layers.String(config.LoggedAddress),
	}
	if address, err := netip.ParseAddr(client.Address); err == nil {
		client.Address = address.Unmap().String()
	}
	if client == (wire.UsageKey{}) {
		a.logging.client.Store(nil)
	} else if old := a.logging.client.Swap(&client); old == nil || *old != client {
		a.Logger.Info("logging a client's requests", "user", client.User, "client_id", client.ClientID, "address", client.Address)
	}
}

// applyLogLevel acts only if the config has changed, so that other metadata does not undo a change of the root logger.
func (a *API) applyLogLevel(name string) {
	if a.LogLevel == nil || name == a.logging.configured {
		return
	}
	a.logging.configured = name
	level := a.logging.atStart
	if i := slices.Index(levelNames, name); i >= 0 {
		level = levelTrace + slog.Level(4*i)
	}
	a.setLogLevel(level)
}

func (a *API) setLogLevel(level slog.Level) {
	a.LogLevel.Set(level)
	a.Logger.Info("log level changed", "to", a.levelName())
}

// markFixedLogLevel documents log.level as ignored if this node cannot change its level.
func (a *API) markFixedLogLevel(configs describedConfigs) {
	for i, c := range configs {
		if a.LogLevel == nil && c.Name == config.LogLevel && c.Documentation != nil {
			configs[i].Documentation = new("Ignored: the program that embeds this node controls its log level.")
		}
	}
}
