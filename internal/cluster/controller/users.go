package controller

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// maxUserName limits the length of user names, so that they fit in the authentication messages.
const maxUserName = 1024

// maxUsers bounds the memory that user credentials take up on every node.
const maxUsers = 100_000

// AlterUserScramCredentials sets and deletes user credentials (KIP-554). The response has one result for each user. If
// one change to a user is invalid, none of that user's credentials change. Unlike in Kafka, a request may change a
// user's credentials for both SCRAM mechanisms.
func (c *Controller) AlterUserScramCredentials(
	req *kmsg.AlterUserSCRAMCredentialsRequest, reply func(*kmsg.AlterUserSCRAMCredentialsResponse),
) {
	edits := make([]metadata.UserCredential, 0, len(req.Deletions)+len(req.Upsertions))
	invalid := map[int]error{} // by index in edits
	for _, d := range req.Deletions {
		edits = append(edits, metadata.UserCredential{User: d.Name, Mechanism: d.Mechanism})
	}
	for _, u := range req.Upsertions {
		credential, err := auth.SaltedCredential(auth.Mechanism(u.Mechanism), u.SaltedPassword, u.Salt, int(u.Iterations))
		if err != nil {
			invalid[len(edits)] = err
		}
		edits = append(edits, metadata.UserCredential{
			User: u.Name, Mechanism: u.Mechanism, Iterations: u.Iterations, Salt: metadata.Secret(credential.Salt),
			StoredKey: metadata.Secret(credential.StoredKey), ServerKey: metadata.Secret(credential.ServerKey),
		})
	}
	failed := map[string]*kafka.Error{} // by user
	c.decide(func(m *machine) (records []metadata.Record) {
		type key struct {
			user      string
			mechanism int8
		}
		seen := map[key]bool{}
		for n := range edits {
			e := &edits[n]
			apiErr := m.checkCredential(e, invalid[n])
			if id := (key{e.User, e.Mechanism}); seen[id] {
				apiErr = kafka.Errorf(kafka.DuplicateResource, "the request changes a credential of user %q more than once", e.User)
			} else {
				seen[id] = true
			}
			if len(edits) > maxRecords {
				apiErr = kafka.Errorf(kafka.PolicyViolation, "the request makes more than %d changes; split it into smaller requests", maxRecords)
			}
			if failed[e.User] == nil {
				failed[e.User] = apiErr
			}
		}
		for n := range edits {
			if failed[edits[n].User] == nil {
				records = append(records, &edits[n])
			}
		}
		records = append(records, m.tokensOfDeletedUsers(records)...)
		if len(records) > 0 && m.image().LoginSecret() == "" {
			var secret [32]byte
			for n := range secret {
				secret[n] = byte(m.options.Runtime.Rand().Uint32())
			}
			records = append(records, &metadata.LoginSecret{Secret: metadata.Secret(secret[:])})
		}
		return records
	}, func(err error) {
		resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
		resp.Version = req.Version
		answered := map[string]bool{}
		for _, e := range edits {
			if answered[e.User] {
				continue
			}
			answered[e.User] = true
			result := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
			result.User = e.User
			if err != nil {
				failed[e.User] = toAPIError(err)
			}
			failed[e.User].SetOn(&result.ErrorCode, &result.ErrorMessage)
			resp.Results = append(resp.Results, result)
		}
		reply(resp)
	})
}

// tokensOfDeletedUsers returns the records that remove the delegation tokens of every user whose last credential is
// being deleted. This includes other users' tokens that a deleted user requested or could renew, because the deleted
// user may know the passwords of those tokens.
func (m *machine) tokensOfDeletedUsers(changes []metadata.Record) []metadata.Record {
	left := map[string]int{} // number of remaining credentials, by user
	for _, r := range changes {
		e := r.(*metadata.UserCredential)
		old := m.image().Credentials(e.User)
		if _, known := left[e.User]; !known {
			left[e.User] = len(old)
		}
		exists := slices.ContainsFunc(old, func(c *metadata.UserCredential) bool { return c.Mechanism == e.Mechanism })
		if e.Iterations == 0 {
			left[e.User]--
		} else if !exists {
			left[e.User]++
		}
	}
	deleted := func(p auth.Principal) bool {
		credentials, changed := left[p.Name]
		return changed && credentials == 0
	}
	return m.tokenRemovals(func(t *metadata.DelegationToken) bool {
		return deleted(t.Owner) || deleted(t.Requester) || slices.ContainsFunc(t.Renewers, deleted)
	})
}

// checkCredential returns an error if the change cannot be applied. invalid is the error from validating the new
// password, or nil.
func (m *machine) checkCredential(e *metadata.UserCredential, invalid error) *kafka.Error {
	same := func(other *metadata.UserCredential) bool { return other.Mechanism == e.Mechanism }
	switch mechanism := auth.Mechanism(e.Mechanism); {
	case e.User == "" || len(e.User) > maxUserName || strings.ContainsRune(e.User, 0):
		return kafka.Errorf(kafka.UnacceptableCredential, "a user name must be 1 to %d bytes, with no NUL bytes", maxUserName)
	case mechanism != auth.ScramSHA256 && mechanism != auth.ScramSHA512:
		return kafka.Errorf(kafka.UnsupportedSaslMechanism, "unknown SCRAM mechanism %d", mechanism)
	case invalid != nil:
		return errorFrom(kafka.AsErrorCode(invalid), invalid)
	case e.Iterations == 0 && !slices.ContainsFunc(m.image().Credentials(e.User), same):
		return kafka.Errorf(kafka.ResourceNotFound, "user %q has no %s credential", e.User, mechanism)
	case m.image().UserCount() >= maxUsers && m.image().Credentials(e.User) == nil:
		return kafka.Errorf(kafka.PolicyViolation, "the cluster already has %d users, which is the limit; delete some of them", maxUsers)
	}
	return nil
}
