package diagnose

import (
	"time"
)

const (
	certificateWarning = 7 * 24 * time.Hour
	// authorityWarning is long, because every client has to get the next authority's certificate first.
	authorityWarning = 180 * 24 * time.Hour
	expiryLayout     = "2 Jan 2006, 15:04 UTC"
)

// authorityExpires returns the earliest end of an authority that has issued a node's certificate, or the zero time.
func (s *Snapshot) authorityExpires() (first time.Time) {
	for _, n := range s.Nodes {
		if c := n.Health.Certificates; c != nil && c.AuthorityExpiresMs != 0 {
			if end := time.UnixMilli(c.AuthorityExpiresMs); first.IsZero() || end.Before(first) {
				first = end
			}
		}
	}
	return first
}

// authority reports the end of the cluster's own certificate authority, once for all nodes.
func (s *Snapshot) authority() *Problem {
	end := s.authorityExpires()
	left := end.Sub(s.Time)
	if end.IsZero() || left > authorityWarning {
		return nil
	}
	severity, state := Warning, "expires in "+Duration(left)
	if left <= 0 {
		severity, state = Critical, "has expired"
	}
	p := s.problem("authority_expires", severity, Subject{"cluster", ""}, "The cluster's certificate authority ", state, "")
	p.Cause = "Neither clients nor nodes can connect after " + end.UTC().Format(expiryLayout) + "."
	p.remedy(Remedy{Text: "Rotate the CA, as docs/secure/withdraw.md describes. Every client needs the new ca.pem.",
		Command: Command("cluster", "rotate-authority")})
	return p
}

// rotation reports a replacement of the authority until it is finished, because it withdraws nothing before that.
func (s *Snapshot) rotation() *Problem {
	rotating, leaked := false, false
	for _, n := range s.Nodes {
		if c := n.Health.Certificates; c != nil {
			rotating, leaked = rotating || c.Rotating, leaked || c.Leaked
		}
	}
	if leaked && !rotating {
		return s.leakedAuthority()
	}
	if !rotating {
		return nil
	}
	severity, cause := Warning, "Nodes still accept the old key."
	if leaked {
		severity, cause = Critical, "Nodes still accept the leaked key."
	}
	p := s.problem("authority_rotation", severity, Subject{"cluster", ""}, "The replacement of the certificate authority is ", "not finished", "")
	p.Cause = cause
	p.remedy(Remedy{Text: "Ask for the next step, on a node's machine.", Command: Command("cluster", "rotate-authority", "--status")})
	return p
}

func (s *Snapshot) leakedAuthority() *Problem {
	p := s.problem("authority_leaked", Critical, Subject{"cluster", ""}, "The cluster's certificate authority ", "has leaked", "")
	p.Cause = "Its replacement was cancelled, or undone by a restore. Nodes still accept the leaked key."
	p.remedy(Remedy{Text: "Rotate the CA, as docs/secure/withdraw.md describes.",
		Command: Command("cluster", "rotate-authority", "--leaked", "--from", "new-keys")})
	return p
}

func (s *Snapshot) certificate(n *Node) *Problem {
	left := n.CertificateExpires.Sub(s.Time)
	if n.CertificateExpires.IsZero() || left > certificateWarning {
		return nil
	}
	if n.CertificateExpires.Equal(s.authorityExpires()) {
		return nil // an older node reports the end of its whole chain, which includes the authority
	}
	p := s.nodeProblem("certificate_expires", Warning, n, "has a certificate that", "expires in "+Duration(left), "")
	if left <= 0 {
		p = s.nodeProblem("certificate_expires", Critical, n, "has an", "expired certificate", "")
	}
	p.Cause = "Clients cannot connect with TLS after " + n.CertificateExpires.UTC().Format(expiryLayout) + "."
	p.remedy(Remedy{Text: "Replace the file in ssl.keystore.location. The node loads it without a restart."})
	return p
}
