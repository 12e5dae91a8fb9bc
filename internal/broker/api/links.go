package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// controlLink answers an AlterReplicaLogDirs request that holds a wire.LinkCommand.
func (a *API) controlLink(r *request, command wire.LinkCommand) {
	a.Links.Command(command, func(outcome wire.Outcome) { r.replyTagged(wire.LinkTag, outcome) })
}

// auditedLink describes a command for the audit log, without its secrets.
func auditedLink(c wire.LinkCommand, response kmsg.Response) (change any, changed bool) {
	var outcome wire.Outcome
	resp, is := response.(*kmsg.AlterReplicaLogDirsResponse)
	changed = is && wire.Tag(&resp.UnknownTags, wire.LinkTag, &outcome) && outcome.Error == "" && !outcome.Again && !c.DryRun && c.Action != wire.VerifyLink
	return map[string]any{"Link": c.Name, "Action": c.Action, "From": c.Spec.From, "Topics": c.Topics[:min(len(c.Topics), maxAuditedValues)],
		"Discard": c.Discard, "SkipGap": c.SkipGap}, changed
}
