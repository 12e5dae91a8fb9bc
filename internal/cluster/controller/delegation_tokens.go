package controller

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/clock"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// TokenOptions are the limits for delegation tokens.
type TokenOptions struct {
	MaxLifetime   time.Duration   // how long a token can be renewed for (delegation.token.max.lifetime.ms)
	Lifetime      time.Duration   // how long a token lasts unless it is renewed (delegation.token.expiry.time.ms)
	CheckInterval time.Duration   // how often to remove expired tokens (delegation.token.expiry.check.interval.ms)
	Clock         *clock.Majority // nil for the node's own clock
}

// maxTokens limits the number of delegation tokens, because every node keeps all of them in memory. A user can request
// at most maxTokensPerUser tokens, so that one user cannot exhaust the limit. maxTokenText limits the total length of a
// token's principal names, in bytes.
const (
	maxTokens        = maxRecords // so that one batch of records can remove all tokens
	maxTokensPerUser = maxTokens / 4
	maxTokenText     = 2048
)

// CreateToken creates a delegation token for the owner, requester and renewers in t. The token cannot be renewed beyond
// the given lifetime; 0 selects the maximum. For a token with groups, t.MaxEnd is when they stop counting, and the token
// ends by then.
func (c *Controller) CreateToken(t metadata.DelegationToken, lifetime time.Duration, reply func(*metadata.DelegationToken, kafka.ErrorCode)) {
	code := kafka.None
	c.decide(func(m *machine) []metadata.Record {
		if code = m.checkToken(&t); code != kafka.None {
			return nil
		}
		var id [auth.TokenIDSize]byte
		for n := range id {
			id[n] = byte(m.options.Runtime.Rand().Uint32())
		}
		options := m.options.Tokens
		if lifetime <= 0 || lifetime > options.MaxLifetime {
			lifetime = options.MaxLifetime
		}
		now := time.UnixMilli(options.Clock.Stamp(m.options.Runtime.Now()))
		latest := now.Add(lifetime).UnixMilli()
		if t.Groups != "" {
			latest = min(latest, t.MaxEnd)
			if latest <= now.UnixMilli() {
				code = kafka.DelegationTokenRequestNotAllowed
				return nil
			}
		}
		t.ID, t.Issued, t.MaxEnd = string(id[:]), now.UnixMilli(), latest
		t.End = min(t.MaxEnd, now.Add(options.Lifetime).UnixMilli())
		return []metadata.Record{&t}
	}, func(err error) {
		if err != nil {
			code = toAPIError(err).Code
		}
		reply(&t, code)
	})
}

func (m *machine) checkToken(t *metadata.DelegationToken) kafka.ErrorCode {
	text := len(t.Owner.String()) + len(t.Requester.String())
	for _, p := range t.Renewers {
		text += len(p.String())
		if p.Type != auth.Anonymous.Type {
			return kafka.InvalidPrincipalType
		}
	}
	all, requested := m.tokenWeights(t.Requester)
	switch {
	case t.Owner.Type != auth.Anonymous.Type:
		return kafka.InvalidPrincipalType
	case t.Owner.Name == "" || text > maxTokenText:
		return kafka.InvalidRequest
	case all+tokenWeight(t) > maxTokens, requested+tokenWeight(t) > maxTokensPerUser:
		return kafka.PolicyViolation
	}
	return kafka.None
}

// tokenWeight returns how much a token counts towards the limits. One with many groups takes the memory of several.
func tokenWeight(t *metadata.DelegationToken) int { return 1 + len(t.Groups)/maxTokenText }

// tokenWeights returns the weight of all delegation tokens, and of those that a user has requested.
func (m *machine) tokenWeights(user auth.Principal) (all, requested int) {
	m.image().Tokens(func(t *metadata.DelegationToken) bool {
		all += tokenWeight(t)
		if t.Requester == user {
			requested += tokenWeight(t)
		}
		return true
	})
	return all, requested
}

// RenewToken makes a delegation token expire after a period, or at the end of its maximum lifetime if that is earlier.
// A period of 0 selects the maximum. RenewToken replies with the new expiry time in Unix milliseconds.
func (c *Controller) RenewToken(id string, by auth.Principal, period time.Duration, reply func(end int64, code kafka.ErrorCode)) {
	if most := c.options.Tokens.Lifetime; period <= 0 || period > most {
		period = most
	}
	c.ExpireToken(id, by, period, reply)
}

// ExpireToken makes a delegation token expire after a period, or at the end of its maximum lifetime if that is earlier.
// Unlike RenewToken, it does not cap the period at TokenOptions.Lifetime. With a period of 0, the token expires
// immediately. With a negative period, the token is removed. ExpireToken replies with the new expiry time in Unix
// milliseconds.
func (c *Controller) ExpireToken(id string, by auth.Principal, period time.Duration, reply func(end int64, code kafka.ErrorCode)) {
	end, code := int64(0), kafka.None
	c.decide(func(m *machine) []metadata.Record {
		old, now := m.image().Token(id), time.UnixMilli(m.options.Tokens.Clock.Stamp(m.options.Runtime.Now()))
		switch {
		case old == nil:
			code = kafka.DelegationTokenNotFound
		case old.End <= now.UnixMilli():
			code = kafka.DelegationTokenExpired
		case !old.ManagedBy(by):
			code = kafka.DelegationTokenOwnerMismatch
		default:
			t := *old
			if t.End = min(t.MaxEnd, now.Add(period).UnixMilli()); period < 0 {
				t.End = 0
			}
			end = max(t.End, now.UnixMilli())
			return []metadata.Record{&t}
		}
		return nil
	}, func(err error) {
		if err != nil {
			code = toAPIError(err).Code
		}
		reply(end, code)
	})
}

// removeTokens removes the expired delegation tokens.
func (m *machine) removeTokens() []metadata.Record {
	now := m.options.Tokens.Clock.Confirmed(m.options.Runtime.Now())
	return m.tokenRemovals(func(t *metadata.DelegationToken) bool { return t.End <= now })
}

// tokenRemovals returns up to maxRecords records that remove the delegation tokens matching the remove predicate.
func (m *machine) tokenRemovals(remove func(*metadata.DelegationToken) bool) (records []metadata.Record) {
	m.image().Tokens(func(t *metadata.DelegationToken) bool {
		if remove(t) {
			records = append(records, &metadata.DelegationToken{ID: t.ID})
		}
		return len(records) < maxRecords
	})
	return records
}
