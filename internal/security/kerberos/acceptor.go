package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// maxSkew is how far the clocks of a client, a node and the KDC may differ.
const maxSkew = 5 * time.Minute

// Acceptor checks the tickets for a listener. It is safe for concurrent use.
type Acceptor struct {
	*Keys
	Rules   auth.KerberosRules
	Replays *Replays
}

// Exchange is one client's login.
type Exchange struct {
	*Acceptor
	user     string // set once the ticket is accepted
	key      types.EncryptionKey
	sequence int64
	offered  bool
}

// Begin starts a login.
func (a *Acceptor) Begin() *Exchange { return &Exchange{Acceptor: a} }

// Step handles the client's next message. It returns a user when the login is complete. An error ends the exchange.
func (e *Exchange) Step(token []byte) (response []byte, user string, err error) {
	err = guarded(func() (err error) {
		switch {
		case e.user == "":
			response, err = e.accept(token, time.Now())
		case !e.offered:
			response, err = e.offer()
		default:
			user, err = e.user, initiator.verify(e.key, token)
		}
		return err
	})
	if err != nil {
		return nil, "", err
	}
	return response, user, nil
}

func (e *Exchange) offer() ([]byte, error) {
	e.offered = true
	return acceptor.sign(e.key, e.sequence)
}

func (e *Exchange) accept(token []byte, now time.Time) ([]byte, error) {
	var request messages.APReq
	if message, err := unframe(token); err != nil || request.Unmarshal(message) != nil {
		return nil, errMalformed
	}
	ticket, err := e.open(request.Ticket)
	if err != nil {
		return nil, err
	}
	principal := ticket.CName.PrincipalNameString() + "@" + ticket.CRealm
	proof, err := authenticate(ticket, request.EncryptedAuthenticator, now)
	if err == nil {
		err = e.Replays.add(principal, request.EncryptedAuthenticator.Cipher, proof.CTime, now)
	}
	if err == nil {
		e.user, err = e.Rules.Apply(ticket.CName.NameString, ticket.CRealm)
	}
	if err != nil {
		return nil, fmt.Errorf("%.200q: %w", principal, err)
	}
	e.key, e.sequence = signingKey(ticket, proof), int64(uint32(proof.SeqNumber))
	if isMutual := proof.Cksum.Checksum[flagsAt]&mutualFlag != 0; !isMutual {
		return e.offer()
	}
	e.sequence = 1
	return reply(ticket.Key, messages.EncAPRepPart{CTime: proof.CTime, Cusec: proof.Cusec, SequenceNumber: e.sequence})
}

func signingKey(ticket messages.EncTicketPart, proof types.Authenticator) types.EncryptionKey {
	if len(proof.SubKey.KeyValue) > 0 {
		return proof.SubKey
	}
	return ticket.Key
}

// authenticate returns the authenticator if it belongs to the ticket, and both are valid now.
func authenticate(ticket messages.EncTicketPart, sealed types.EncryptedData, now time.Time) (proof types.Authenticator, _ error) {
	if err := checkCipher(ticket.Key.KeyType); err != nil {
		return proof, err
	}
	plain, err := crypto.DecryptEncPart(sealed, ticket.Key, keyusage.AP_REQ_AUTHENTICATOR)
	switch {
	case err != nil || proof.Unmarshal(plain) != nil:
		return proof, errors.New("the client does not have the ticket's session key, or its message is corrupt")
	case !proof.CName.Equal(ticket.CName) || proof.CRealm != ticket.CRealm:
		return proof, errors.New("the client claims another name or realm than its ticket has")
	case proof.Cksum.CksumType != chksumtype.GSSAPI || len(proof.Cksum.Checksum) < checksumSize:
		return proof, errMalformed
	case now.Sub(proof.CTime).Abs() > maxSkew:
		return proof, fmt.Errorf("the client's clock differs from the node's by %v", now.Sub(proof.CTime).Abs().Round(time.Second))
	case now.Sub(ticket.EndTime) > maxSkew:
		return proof, fmt.Errorf("the ticket expired at %s", ticket.EndTime.Format(time.RFC3339))
	case ticket.Flags.At(flags.Invalid) != 0 || cmp.Or(ticket.StartTime, ticket.AuthTime).Sub(now) > maxSkew:
		return proof, errors.New("the ticket is not valid yet")
	}
	return proof, checkCipher(signingKey(ticket, proof).KeyType)
}

func reply(key types.EncryptionKey, part messages.EncAPRepPart) ([]byte, error) {
	sealed, err := seal(part, asnAppTag.EncAPRepPart, key, keyusage.AP_REP_ENCPART)
	if err != nil {
		return nil, err
	}
	message, err := asn1.Marshal(messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP, EncPart: sealed})
	return frame(replyPrefix, asn1tools.AddASNAppTag(message, asnAppTag.APREP)), err
}
