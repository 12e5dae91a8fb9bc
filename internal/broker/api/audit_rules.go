package api

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// Some APIs serve both the routine work of clients and changes by an operator. The functions in this file, which are
// the values of row.changesIf, tell the two apart.

// commitsAsNoMember reports whether offsets come from outside the group. That is how a tool moves them, and how a
// consumer commits that chooses its own partitions.
func commitsAsNoMember(r *request) bool {
	if r.session.principal.Type == auth.NodeType { // a connector, whose creation is in the audit log
		return false
	}
	if req, ok := r.body.(*kmsg.TxnOffsetCommitRequest); ok {
		return req.Generation < 0
	}
	return r.body.(*kmsg.OffsetCommitRequest).Generation < 0
}

// removesOthers reports whether a LeaveGroup request is for other clients. A member's id starts with its client id.
func removesOthers(r *request) bool {
	req, own := r.body.(*kmsg.LeaveGroupRequest), string(r.header.ClientID)+"-"
	if req.Version < 3 {
		return !strings.HasPrefix(req.MemberID, own)
	}
	return slices.ContainsFunc(req.Members, func(m kmsg.LeaveGroupRequestMember) bool { return !strings.HasPrefix(m.MemberID, own) })
}

// notFromNode reports whether the sender is a client, although the API is mainly for nodes.
func notFromNode(r *request) bool {
	return r.session.principal.Type != auth.NodeType && (string(r.header.ClientID) != wire.NodeClientID || !r.session.mayActAsNode())
}

// auditSource returns the value of AuditEvent.Recurs for a request.
func auditSource(req kmsg.Request) string {
	switch req := req.(type) {
	case *kmsg.OffsetCommitRequest:
		return "Group/" + AuditText(req.Group)
	case *kmsg.TxnOffsetCommitRequest:
		return "Group/" + AuditText(req.Group)
	}
	return ""
}

// newUsers returns the users that a request creates, given the metadata from before the request.
func newUsers(before *metadata.Image, req kmsg.Request) (names []string) {
	if req, ok := req.(*kmsg.AlterUserSCRAMCredentialsRequest); ok {
		for _, u := range req.Upsertions[:min(len(req.Upsertions), maxAuditedValues)] {
			if name := AuditText(u.Name); len(before.Credentials(u.Name)) == 0 && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}
