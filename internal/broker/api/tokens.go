package api

import (
	"slices"
	"sync/atomic"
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
			resp.TokenID, resp.HMAC = auth.FormatTokenID(t.ID), a.TokenSecret().Password(t.ID)
		}
		r.replyApplied(resp)
	}
	if token.Owner != token.Requester && !r.may(auth.CreateTokens, auth.User, token.Owner.String()) {
		answer(&token, kafka.DelegationTokenAuthorizationFailed)
		return
	}
	if caller := r.session.caller(); caller.Groups != "" && token.Owner == caller.Principal {
		token.Groups, token.MaxEnd = caller.Groups, caller.GroupsEnd.UnixMilli()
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
// delegation token, nor with a password that has changed since. For a forwarded request, the forwarding node has already made
// this check.
func (s *session) mayUseTokens() bool {
	return s.forwarded || s.peer.User != "" && (s.login == nil || s.login.proved.Load().token == "" && !s.login.Revoked())
}

// handleRenewDelegationToken postpones a delegation token's expiry, up to its maximum lifetime.
func handleRenewDelegationToken(a *API, r *request) {
	req, resp := r.body.(*kmsg.RenewDelegationTokenRequest), kmsg.NewPtrRenewDelegationTokenResponse()
	answer := func(end int64, code kafka.ErrorCode) {
		resp.ExpiryTimestamp, resp.ErrorCode = end, code.Code()
		r.replyApplied(resp)
	}
	if id, ok := a.TokenSecret().Verify(req.HMAC); ok {
		a.Controller.RenewToken(id, r.session.principal, period(req.RenewTimeMillis), answer)
	} else {
		answer(0, kafka.DelegationTokenNotFound)
	}
}

// handleExpireDelegationToken changes a delegation token's expiry time or removes the token.
func handleExpireDelegationToken(a *API, r *request) {
	req, resp := r.body.(*kmsg.ExpireDelegationTokenRequest), kmsg.NewPtrExpireDelegationTokenResponse()
	answer := func(end int64, code kafka.ErrorCode) {
		resp.ExpiryTimestamp, resp.ErrorCode = end, code.Code()
		r.replyApplied(resp)
	}
	if id, ok := a.TokenSecret().Verify(req.HMAC); ok {
		a.Controller.ExpireToken(id, r.session.principal, period(req.ExpiryPeriodMillis), answer)
	} else {
		answer(0, kafka.DelegationTokenNotFound)
	}
}

// revokeTokens removes the delegation tokens whose passwords any of the users may know, and then calls done. It must run on
// the active controller's node.
func (a *API) revokeTokens(users map[string]bool, done func(kafka.ErrorCode)) {
	var tokens []*metadata.DelegationToken
	isOne := func(p auth.Principal) bool { return users[p.Name] }
	if len(users) > 0 {
		a.Committed().Tokens(func(t *metadata.DelegationToken) bool {
			if isOne(t.Owner) || isOne(t.Requester) || slices.ContainsFunc(t.Renewers, isOne) {
				tokens = append(tokens, t)
			}
			return true
		})
	}
	if len(tokens) == 0 {
		done(kafka.None)
		return
	}
	var pending, failure atomic.Int32
	pending.Store(int32(len(tokens)))
	for _, t := range tokens {
		a.Controller.ExpireToken(t.ID, t.Owner, period(-1), func(_ int64, code kafka.ErrorCode) {
			if code != kafka.None && code != kafka.DelegationTokenNotFound && code != kafka.DelegationTokenExpired {
				failure.Store(int32(code))
			}
			if pending.Add(-1) == 0 {
				done(kafka.ErrorCode(failure.Load()))
			}
		})
	}
}

// describedTokenBytes is the estimated memory per delegation token, excluding its principal names. It covers both the
// response struct and its encoding.
const describedTokenBytes = 600

// handleDescribeDelegationToken lists the delegation tokens that the client may see, including their passwords.
func handleDescribeDelegationToken(a *API, r *request) {
	req := r.body.(*kmsg.DescribeDelegationTokenRequest)
	owners := map[auth.Principal]bool{}
	for _, o := range req.Owners {
		owners[auth.Principal{Type: o.PrincipalType, Name: o.PrincipalName}] = true
	}
	now, size := a.Runtime.Now().UnixMilli(), int64(0)
	var tokens []*metadata.DelegationToken
	a.Committed().Tokens(func(t *metadata.DelegationToken) bool {
		wanted := req.Owners == nil || owners[t.Owner] || owners[t.Requester] || slices.ContainsFunc(t.Renewers, func(p auth.Principal) bool { return owners[p] })
		if !wanted || t.End <= now || !t.ManagedBy(r.session.principal) &&
			!r.session.allowed(auth.Describe, auth.DelegationToken, auth.FormatTokenID(t.ID)) && !r.session.allowed(auth.DescribeTokens, auth.User, t.Owner.String()) {
			return true
		}
		tokens = append(tokens, t)
		size += describedTokenBytes + 2*int64(len(t.Owner.Name)+len(t.Requester.Name))
		for _, p := range t.Renewers {
			size += 100 + 2*int64(len(p.Name))
		}
		return true
	})
	if r.reserve(size) {
		a.build(size, func() { r.reply(a.describeTokens(tokens)) })
	}
}

func (a *API) describeTokens(tokens []*metadata.DelegationToken) *kmsg.DescribeDelegationTokenResponse {
	resp := kmsg.NewPtrDescribeDelegationTokenResponse()
	for _, t := range tokens {
		d := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
		d.PrincipalType, d.PrincipalName = t.Owner.Type, t.Owner.Name
		d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName = t.Requester.Type, t.Requester.Name
		d.IssueTimestamp, d.ExpiryTimestamp, d.MaxTimestamp = t.Issued, t.End, t.MaxEnd
		d.TokenID, d.HMAC = auth.FormatTokenID(t.ID), a.TokenSecret().Password(t.ID)
		for _, p := range t.Renewers {
			d.Renewers = append(d.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: p.Type, PrincipalName: p.Name})
		}
		resp.TokenDetails = append(resp.TokenDetails, d)
	}
	return resp
}
