package kerberos

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/client"
	"github.com/jcmturner/gokrb5/v8/credentials"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/krberror"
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
}

// reuseTime is how long a client uses a ticket before it asks for a new one. While the KDC is down, it goes on with the old one.
const reuseTime = time.Minute

// Mechanism checks the files. They are read again for each new ticket, so they can be replaced.
func (l Login) Mechanism() (sasl.Mechanism, error) {
	_, err := l.newClient()
	return &mechanism{Login: l, tickets: map[string]held{}}, err
}

func (l Login) newClient() (*client.Client, error) {
	r, err := readRealms("")
	if err != nil {
		return nil, err
	}
	name, realm, _ := strings.Cut(l.Principal, "@")
	realm = cmp.Or(realm, r.standard)
	if l.Keytab == "" {
		return l.fromCache(r, name+"@"+realm)
	}
	table, settings := keytab.New(), r.config()
	if err := readFile("keytab", l.Keytab, table.Unmarshal); err != nil {
		return nil, err
	}
	var ciphers []int32
	for i, e := range table.Entries {
		table.Entries[i].Timestamp = time.Unix(int64(e.KVNO), 0) // the library prefers the latest, and not the highest version
		if e.Principal.String() == name+"@"+realm && slices.Contains(aes, e.Key.KeyType) {
			ciphers = append(ciphers, e.Key.KeyType)
		}
	}
	if ciphers == nil {
		return nil, fmt.Errorf("the keytab %s has no AES key for %s@%s", l.Keytab, name, realm)
	}
	settings.LibDefaults.DefaultTktEnctypeIDs = append(ciphers, aes...) // the session key may need another
	return client.NewWithKeytab(name, realm, table, settings, client.DisablePAFXFAST(true)), nil
}

func (l Login) fromCache(r *realms, wanted string) (*client.Client, error) {
	const remedy = "set KRB5CCNAME=FILE:PATH, and run kinit"
	usual := strings.ReplaceAll(cmp.Or(r.cache, "/tmp/krb5cc_%{uid}"), "%{uid}", strconv.Itoa(os.Getuid()))
	file := cmp.Or(l.TicketCache, strings.TrimPrefix(cmp.Or(os.Getenv("KRB5CCNAME"), usual), "FILE:"))
	cache := new(credentials.CCache)
	if err := readFile("ticket cache", file, cache.Unmarshal); err != nil {
		return nil, fmt.Errorf("%w; only caches in files work: %s", err, remedy)
	}
	if owner := cache.GetClientPrincipalName().PrincipalNameString() + "@" + cache.GetClientRealm(); l.Principal != "" && owner != wanted {
		return nil, fmt.Errorf("the ticket cache %s is that of %q, and not of %s", file, owner, wanted)
	}
	cache.Credentials = slices.DeleteFunc(cache.Credentials, func(c *credentials.Credential) bool { return time.Now().After(c.EndTime) })
	c, err := client.NewFromCCache(cache, r.config(), client.DisablePAFXFAST(true))
	if err != nil {
		return nil, fmt.Errorf("the ticket cache %s has no valid ticket: run kinit", file)
	}
	return c, nil
}

// held is a ticket with what its owner knows about it.
type held struct {
	ticket messages.Ticket
	key    types.EncryptionKey
	name   types.PrincipalName
	realm  string
	at     time.Time
}

type mechanism struct {
	Login
	mu      sync.Mutex
	tickets map[string]held // by service principal
}

func (*mechanism) Name() string { return Mechanism }

func (m *mechanism) ticketFor(principal string) (held, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	earlier, hasEarlier := m.tickets[principal]
	if time.Since(earlier.at) < reuseTime {
		return earlier, nil
	}
	c, err := m.newClient()
	if err != nil {
		return held{}, err
	}
	defer c.Destroy()
	h := held{name: c.Credentials.CName(), realm: c.Credentials.Realm()}
	err = guarded(func() (err error) {
		h.ticket, h.key, err = c.GetServiceTicket(principal)
		return err
	})
	if isKDCDown := err != nil && strings.Contains(err.Error(), krberror.NetworkingError); isKDCDown && hasEarlier {
		h = earlier
	} else if isKDCDown {
		return held{}, fmt.Errorf("no KDC answers, so there is no Kerberos ticket for %s: %w", principal, err)
	} else if err != nil {
		return held{}, fmt.Errorf("get a Kerberos ticket for %s: %w", principal, err)
	}
	h.at = time.Now()
	m.tickets[principal] = h
	return h, nil
}

func (m *mechanism) Authenticate(_ context.Context, address string) (sasl.Session, []byte, error) {
	host, _, _ := net.SplitHostPort(address) // the client has dialled it
	h, err := m.ticketFor(m.Service + "/" + strings.ToLower(strings.TrimSuffix(host, ".")))
	if err != nil {
		return nil, nil, err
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
