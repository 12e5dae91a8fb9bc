package api

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/security/auth"
)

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
	a.Image().Tokens(func(t *metadata.DelegationToken) bool {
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
		d.TokenID, d.HMAC = auth.FormatTokenID(t.ID), a.TokenSecret.Password(t.ID)
		for _, p := range t.Renewers {
			d.Renewers = append(d.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: p.Type, PrincipalName: p.Name})
		}
		resp.TokenDetails = append(resp.TokenDetails, d)
	}
	return resp
}
