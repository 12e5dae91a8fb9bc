package web

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/browse"
	"github.com/gregorhq/gregor/internal/service/console"
	"github.com/gregorhq/gregor/internal/service/monitor"
	"github.com/gregorhq/gregor/internal/sql/continuous"
)

// masksOf returns the rules for a request to the gateway. It returns nil for a program with its own login.
func (c *webConsole) masksOf(r *http.Request, client *server.Peer) ([]browse.MaskRule, error) {
	switch {
	case !c.isFromConsole(r):
		return nil, nil
	case c.options.HideMessages:
		return browse.AddMaskRules(nil, "*", browse.WholeRecord), nil
	}
	return c.options.MaskRules(r.Context(), console.Client{Principal: principalOf(client), Groups: auth.Groups(client.Groups)})
}

// maskCopies implements console.Options.MaskCopies. It asks the worker, because the monitor's snapshot may lack a new query.
func (c *webConsole) maskCopies(ctx context.Context, rules []browse.MaskRule) ([]browse.MaskRule, error) {
	if c.connectors == nil || c.connectors.idle() {
		return rules, nil
	}
	status, body := getFrom(ctx, "/connectors?expand=info", func(w http.ResponseWriter, r *http.Request) {
		c.connectors.serve(w, r, func(auth.Operation) bool { return true })
	})
	if status != http.StatusOK || !c.connectors.isReady() {
		return nil, errWorkerStarting
	}
	var stored map[string]struct {
		Info struct{ Config map[string]string }
	}
	connectors, err := monitor.ParseConnectors(body)
	if err == nil {
		err = json.Unmarshal(body, &stored)
	}
	if err != nil {
		return nil, fmt.Errorf("read the list of connectors: %w", err)
	}
	for range connectors { // a copy can be copied again, but no chain is longer
		known := len(rules)
		for _, one := range connectors {
			rules = continuous.MaskOutput(ctx, rules, stored[one.Name].Info.Config)
			rules = c.maskLetters(rules, &one)
		}
		if len(rules) == known {
			break
		}
	}
	return rules, nil
}

// maskLetters adds the rules for the dead letters of a connector, if that is a sink. By default, they do not name their origin.
func (c *webConsole) maskLetters(rules []browse.MaskRule, sink *diagnose.Connector) []browse.MaskRule {
	reads := sink.Reads()
	if reads == nil || sink.DeadLetters == "" {
		return rules
	}
	for t := range c.node.Image().Topics {
		if reads(t.Name) {
			rules = browse.AddMaskRules(rules, sink.DeadLetters, browse.MaskedFields(rules, t.Name))
		}
	}
	return rules
}
