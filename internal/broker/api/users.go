package api

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// handleDescribeUserScramCredentials lists users and the mechanisms they can log in with (KIP-554).
func handleDescribeUserScramCredentials(a *API, r *request) {
	req, image := r.body.(*kmsg.DescribeUserSCRAMCredentialsRequest), a.Committed()
	size := describedUsersSize(req, image)
	if r.reserve(size) {
		a.build(size, func() { r.reply(describeUsers(req, image)) })
	}
}

// describedUserBytes is the estimated memory per user in a response, assuming that the user's entry holds two
// credentials or an error message. It covers both the response struct and its encoding.
const describedUserBytes = 600

// describedUsersSize estimates the size of the response. A request that names no users asks for all of them.
func describedUsersSize(req *kmsg.DescribeUserSCRAMCredentialsRequest, image *metadata.Image) (bytes int64) {
	for _, u := range req.Users {
		bytes += describedUserBytes + 4*int64(len(u.Name))
	}
	if len(req.Users) == 0 {
		image.Users(func(name string, _ []*metadata.UserCredential) bool {
			bytes += describedUserBytes + int64(len(name))
			return true
		})
	}
	return bytes
}

func describeUsers(req *kmsg.DescribeUserSCRAMCredentialsRequest, image *metadata.Image) *kmsg.DescribeUserSCRAMCredentialsResponse {
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	add := func(name string, credentials []*metadata.UserCredential) *kmsg.DescribeUserSCRAMCredentialsResponseResult {
		result := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		result.User = name
		for _, c := range credentials {
			info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			info.Mechanism, info.Iterations = c.Mechanism, c.Iterations
			result.CredentialInfos = append(result.CredentialInfos, info)
		}
		resp.Results = append(resp.Results, result)
		return &resp.Results[len(resp.Results)-1]
	}
	if len(req.Users) == 0 {
		image.Users(func(name string, credentials []*metadata.UserCredential) bool {
			add(name, credentials)
			return true
		})
	}
	times := map[string]int{}
	for _, u := range req.Users {
		times[u.Name]++
	}
	for _, u := range req.Users {
		switch credentials := image.Credentials(u.Name); {
		case times[u.Name] == 0: // a duplicate, whose error is already in the response
		case times[u.Name] > 1:
			result := add(u.Name, nil)
			result.ErrorCode, result.ErrorMessage = kafka.DuplicateResource.Code(), message(fmt.Sprintf("Cannot describe SCRAM credentials for the same user twice in a single request: %s", u.Name))
		case credentials == nil:
			result := add(u.Name, nil)
			result.ErrorCode, result.ErrorMessage = kafka.ResourceNotFound.Code(), message(fmt.Sprintf("Attempt to describe a user credential that does not exist: %s", u.Name))
		default:
			add(u.Name, credentials)
		}
		times[u.Name] = 0
	}
	return resp
}

// handleAlterUserScramCredentials creates and deletes users, and changes their passwords (KIP-554).
func handleAlterUserScramCredentials(a *API, r *request) {
	req := *r.body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	refused := a.takeReservedUsers(&req)
	replaced := replacedPasswords(&req)
	a.Controller.AlterUserScramCredentials(&req, func(resp *kmsg.AlterUserSCRAMCredentialsResponse) {
		for _, result := range resp.Results {
			if result.ErrorCode != 0 {
				delete(replaced, result.User)
			}
		}
		a.revokeTokens(replaced, func(code kafka.ErrorCode) {
			for n := range resp.Results {
				if result := &resp.Results[n]; code != kafka.None && replaced[result.User] {
					result.ErrorCode = code.Code()
					result.ErrorMessage = message("the password has changed, but not all delegation tokens are revoked; set it again")
				}
			}
			resp.Results = append(resp.Results, refused...)
			r.replyApplied(resp)
		})
	})
}

// replacedPasswords returns the users for whom a request sets both SCRAM credentials. These users lose their delegation
// tokens. Kafka rejects such a request, so its own tools change passwords as they do there, and the tokens stay.
func replacedPasswords(req *kmsg.AlterUserSCRAMCredentialsRequest) map[string]bool {
	seen, replaced := map[string]bool{}, map[string]bool{}
	for _, u := range req.Upsertions {
		if seen[u.Name] {
			replaced[u.Name] = true
		}
		seen[u.Name] = true
	}
	return replaced
}

// takeReservedUsers removes the users who could never log in with their new password, and returns their results.
func (a *API) takeReservedUsers(req *kmsg.AlterUserSCRAMCredentialsRequest) (refused []kmsg.AlterUserSCRAMCredentialsResponseResult) {
	taken := map[string]bool{}
	for _, u := range req.Upsertions {
		if err := a.Reserved.Check(u.Name); err != nil && !taken[u.Name] {
			taken[u.Name] = true
			refused = append(refused, kmsg.AlterUserSCRAMCredentialsResponseResult{
				User: u.Name, ErrorCode: kafka.UnacceptableCredential.Code(), ErrorMessage: new(err.Error())})
		}
	}
	req.Upsertions = slices.DeleteFunc(slices.Clone(req.Upsertions),
		func(u kmsg.AlterUserSCRAMCredentialsRequestUpsertion) bool { return taken[u.Name] })
	req.Deletions = slices.DeleteFunc(slices.Clone(req.Deletions),
		func(d kmsg.AlterUserSCRAMCredentialsRequestDeletion) bool { return taken[d.Name] })
	return refused
}
