// Package daemon runs a node with its HTTP port as a process: it handles signals, tunes the Go runtime and reports to
// systemd. If the node fails, Run returns an error that tells the operator what to do.
package daemon

import (
	"context"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/app/web"
)

// Daemon is a running node with its HTTP port. Close stops both.
type Daemon struct {
	*host.Host
	Web *web.Server
}

// Start is like host.Start, but attaches the HTTP port.
func Start(ctx context.Context, c host.Config, w web.Config) (*Daemon, error) {
	s, err := web.New(w, c.Static)
	if err != nil {
		return nil, err
	}
	c.Attach, c.AttachedAddress = s.Attach, w.Address
	h, err := host.Start(ctx, c)
	if err != nil {
		return nil, err
	}
	return &Daemon{h, s}, nil
}
