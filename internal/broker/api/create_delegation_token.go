package api

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleCreateDelegationToken creates a token that lets clients log in as the token's owner (KIP-48). Given the right
// permission, a client can create tokens for other users (KIP-373).
func handleCreateDelegationToken(a *API, r *request) {
	req, resp := r.body.(*kmsg.CreateDelegationTokenRequest), kmsg.NewPtrCreateDelegationTokenResponse()
	token := metadata.DelegationToken{Owner: r.session.principal, Requester: r.session.principal}
	if req.OwnerPrincipalName != nil && *req.OwnerPrincipalName != "" {
		token.Owner = auth.Principal{Type: auth.Anonymous.Type, Name: *req.OwnerPrincipalName}
		if req.OwnerPrincipalType != nil {
			token.Owner.Type = *req.OwnerPrincipalType
		}
	}
	for _, one := range req.Renewers {
		token.Renewers = append(token.Renewers, auth.Principal{Type: one.PrincipalType, Name: one.PrincipalName})
	}
	answer := func(t *metadata.DelegationToken, code kafka.ErrorCode) {
		resp.ErrorCode = code.Code()
		resp.PrincipalType, resp.PrincipalName = t.Owner.Type, t.Owner.Name
		resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = t.Requester.Type, t.Requester.Name
		if code == kafka.None {
			resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.Issued, t.End, t.MaxEnd
			resp.TokenID, resp.HMAC = auth.FormatTokenID(t.ID), a.TokenSecret.Password(t.ID)
		}
		r.replyApplied(resp)
	}
	if token.Owner != token.Requester && !r.may(auth.CreateTokens, auth.User, token.Owner.String()) {
		answer(&token, kafka.DelegationTokenAuthorizationFailed)
		return
	}
	a.Controller.CreateToken(token, period(req.MaxLifetimeMillis), answer)
}

// period converts a client-supplied number of milliseconds to a duration, capped at a century to avoid overflow. All
// negative values are equivalent and become -1 ms.
func period(ms int64) time.Duration {
	const century = 100 * 365 * 24 * time.Hour
	return time.Duration(min(max(ms, -1), century.Milliseconds())) * time.Millisecond
}

// mayUseTokens reports whether the client may use the delegation token APIs: it must have authenticated, but not with a
// delegation token. For a forwarded request, the forwarding node has already made this check.
func (s *session) mayUseTokens() bool {
	return s.forwarded || s.peer.User != "" && (s.login == nil || s.login.proved.Load().token == "")
}
