package daemon

import (
	"context"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// The console and the gateway make their changes with Kafka requests in the name of their client, so package api
// records them. The schema registry and the connectors have their own state, and report changes through the context.

// auditing returns a context in which the changes that an HTTP client makes are recorded in the audit log.
func (d *Daemon) auditing(ctx context.Context, client auth.Principal, host string) context.Context {
	if d.audit == nil {
		return ctx
	}
	return server.ObserveChanges(ctx, func(c server.Change) {
		details := map[string]string{}
		for name, value := range c.Details { // any order
			if value != "" {
				details[name] = api.AuditText(value)
			}
		}
		d.audit.add(api.AuditEvent{Type: api.AuditChange, Subject: c.Kind + "/" + api.AuditText(c.Name), Principal: client.String(),
			Address: host, Listener: "HTTP", API: c.Route, Granted: true, Change: details})
	})
}
