package diagnose

import (
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxFailingClients is how many clients the evidence of a problem lists.
const maxFailingClients = 10

// failedAuthentications returns at most two problems, however many clients fail. Those that name an existing user have their
// own, so that guessed names do not hide them.
func (s *Snapshot) failedAuthentications(all []wire.Loss) (problems []*Problem) {
	var known, unknown []wire.Loss
	for _, l := range all {
		if l.User == "" {
			unknown = append(unknown, l)
		} else {
			known = append(known, l)
		}
	}
	if len(known) > 0 {
		const cause = "The password is wrong or outdated, or the user has none for the client's mechanism."
		problems = append(problems, s.failedAuthentication(known, "password", cause))
	}
	if len(unknown) > 0 {
		const cause = "The user does not exist, a token or ticket is invalid, or the SASL settings do not fit the listener."
		problems = append(problems, s.failedAuthentication(unknown, "other", cause))
	}
	return problems
}

func (s *Snapshot) failedAuthentication(all []wire.Loss, id, cause string) *Problem {
	sum := sumLosses(all)
	before := "The authentication of " + losingClients(all) + " "
	p := s.problem("authentication_failing", Warning, Subject{"cluster", ""}, before, "keeps failing", "")
	p.ID = p.Kind + "/" + id
	p.Since = time.UnixMilli(sum.FirstMs).UTC()
	p.Cause = cause
	if sum.Detail != "" {
		p.Cause += " For example: " + sentence(sum.Detail)
	}
	if sum.Crowded {
		p.Cause += " More clients fail than the nodes keep track of."
	}
	p.Cause += " The warning ends two minutes after the last failure."
	for i, l := range all[:min(len(all), maxFailingClients)] {
		p.fact("A node has counted %s of %s.", Count(l.Count, "failure"), losingClients(all[i:i+1]))
	}
	p.remedy(Remedy{Text: "Correct the client's credentials or settings, or stop it. If it is not yours, block its address."})
	return p
}
