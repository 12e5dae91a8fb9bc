package kerberos

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"
)

// Login says how a client gets its tickets: with a keytab, or else from a ticket cache.
type Login struct {
	Service     string `json:"service"`
	Principal   string `json:"principal,omitempty"`
	Keytab      string `json:"keytab,omitempty"`
	TicketCache string `json:"ticket_cache,omitempty"` // empty for the user's default
	RealmsFile  string `json:"-"`                      // a node's krb5.conf, which goes before the machine's
}

// Mechanism checks the files. They are read again for each login, so they can be replaced.
func (l Login) Mechanism() (sasl.Mechanism, error) {
	_, err := l.read()
	return mechanism{l}, err
}

// held is a ticket with what its owner knows about it.
type held struct {
	ticket messages.Ticket
	key    types.EncryptionKey
	name   types.PrincipalName
	realm  string
	at     time.Time // when a KDC was last asked for it
	end    time.Time
}

type mechanism struct{ Login }

func (mechanism) Name() string { return Mechanism }

func (m mechanism) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	id, err := m.read()
	if err != nil {
		return nil, nil, err
	}
	host, _, _ := net.SplitHostPort(address) // the client has dialled it
	service := m.Service + "/" + strings.ToLower(strings.TrimSuffix(host, "."))
	var h held
	err = guarded(func() (err error) {
		h, err = id.ticketFor(ctx, service)
		return err
	})
	if err != nil {
		return nil, nil, fmt.Errorf("get a Kerberos ticket for %s: %w", service, err)
	}
	proof, err := h.authenticator()
	if err != nil {
		return nil, nil, err
	}
	token, err := h.request(proof)
	return session{h.key, proof.SeqNumber}, token, err
}

func (h held) authenticator() (types.Authenticator, error) {
	const bindingsSize = 16
	proof, err := types.NewAuthenticator(h.realm, h.name)
	checksum := [checksumSize]byte{0: bindingsSize, flagsAt: integrityFlag}
	proof.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: checksum[:]}
	return proof, err
}

func (h held) request(proof types.Authenticator) ([]byte, error) {
	request, err := messages.NewAPReq(h.ticket, h.key, proof)
	if err != nil {
		return nil, err
	}
	message, err := request.Marshal()
	return frame(requestPrefix, message), err
}

type session struct {
	key      types.EncryptionKey
	sequence int64
}

func (s session) Challenge(offer []byte) (done bool, choice []byte, err error) {
	if err := acceptor.verify(s.key, offer); err != nil {
		return false, nil, fmt.Errorf("the broker's answer to the ticket: %w", err)
	}
	choice, err = initiator.sign(s.key, s.sequence)
	return true, choice, err
}
