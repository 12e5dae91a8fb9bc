package api

import "github.com/twmb/franz-go/pkg/kmsg"

// handleAlterUserScramCredentials creates and deletes users, and changes their passwords (KIP-554).
func handleAlterUserScramCredentials(a *API, r *request) {
	a.Controller.AlterUserScramCredentials(r.body.(*kmsg.AlterUserSCRAMCredentialsRequest), func(resp *kmsg.AlterUserSCRAMCredentialsResponse) {
		r.replyApplied(resp)
	})
}
