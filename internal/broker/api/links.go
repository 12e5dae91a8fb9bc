package api

import "github.com/gregorhq/gregor/internal/protocol/wire"

func (a *API) controlLink(_ commandRequest, c wire.LinkCommand, done func(wire.Outcome, effect)) {
	onlyReads := c.Action == wire.VerifyLink || c.Action == wire.PromoteLink && c.DryRun
	if c.DryRun && !onlyReads {
		done(refusedOutcome(errNoDryRun(string(c.Action))), unchanged)
		return
	}
	a.Links.Command(c, func(o wire.Outcome) {
		if onlyReads {
			done(o, unchanged)
			return
		}
		done(o, effectOf(o))
	})
}

// linkEntry leaves out the settings, which can hold secrets.
func linkEntry(c wire.LinkCommand, _ wire.Outcome) map[string]any {
	var topics []string
	for _, topic := range c.Topics[:min(len(c.Topics), maxAuditedValues)] {
		topics = append(topics, AuditText(topic))
	}
	return map[string]any{"Link": AuditText(c.Name), "Action": AuditText(string(c.Action)), "From": AuditText(c.Spec.From),
		"Topics": topics, "Discard": c.Discard, "SkipGap": c.SkipGap, "IgnoreDifferences": c.IgnoreDifferences}
}
