package auth

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
	"time"
)

// InvitationType is the principal type of new nodes that join a cluster with an invitation. The principal's name is the
// raft id that the node must use.
const InvitationType = "Invitation"

// Invitation lets one new node join a secure cluster.
//
// The secret is derived from the key of the cluster's certificate authority, so nodes recognize invitations without
// storing them. The new node never sends the secret. Instead, it uses the secret to derive the private key of its
// client certificate. The invitation is used up once a broker registers with the invitation's raft id.
type Invitation struct {
	RaftID    uint64
	Expires   time.Time // in whole seconds
	secret    [16]byte
	Authority [sha256.Size]byte // the hash of the authority's public key
}

// invitationPrefix starts every invitation. A future format will use a different number.
const invitationPrefix = "gregor1-"

const (
	invitationSize = 8 + 8 + 16 + sha256.Size + checksumSize
	checksumSize   = 4 // covers the preceding bytes, to detect typos
)

// NewInvitation returns an invitation. key is the certificate authority's private key. All callers must encode it the
// same way, because the secret is derived from its bytes.
func NewInvitation(raftID uint64, expires time.Time, authority *x509.Certificate, key []byte) Invitation {
	i := Invitation{RaftID: raftID, Expires: time.Unix(expires.Unix(), 0), Authority: sha256.Sum256(authority.RawSubjectPublicKeyInfo)}
	mac := hmac.New(sha256.New, key)
	_, _ = fmt.Fprintf(mac, "invitation %d %d", raftID, expires.Unix())
	copy(i.secret[:], mac.Sum(nil))
	return i
}

// String returns the invitation as text, which contains the secret.
func (i Invitation) String() string {
	b := binary.BigEndian.AppendUint64(nil, i.RaftID)
	b = binary.BigEndian.AppendUint64(b, uint64(i.Expires.Unix()))
	b = append(append(b, i.secret[:]...), i.Authority[:]...)
	sum := sha256.Sum256(b)
	b = append(b, sum[:checksumSize]...)
	return invitationPrefix + base64.RawURLEncoding.EncodeToString(b)
}

// IsInvitation reports whether text looks like an invitation.
func IsInvitation(text string) bool { return strings.HasPrefix(text, invitationPrefix) }

// ParseInvitation parses the output of String.
func ParseInvitation(text string) (i Invitation, err error) {
	b, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(text, invitationPrefix))
	invalid := errors.New("the invitation is incomplete or has a typo: copy the whole text")
	if err != nil || len(b) != invitationSize || !IsInvitation(text) {
		return i, invalid
	}
	if sum := sha256.Sum256(b[:invitationSize-checksumSize]); string(sum[:checksumSize]) != string(b[invitationSize-checksumSize:]) {
		return i, invalid
	}
	i.RaftID, i.Expires = binary.BigEndian.Uint64(b), time.Unix(int64(binary.BigEndian.Uint64(b[8:])), 0)
	copy(i.secret[:], b[16:])
	copy(i.Authority[:], b[32:])
	return i, nil
}

func (i Invitation) key() ed25519.PrivateKey {
	seed := sha256.Sum256(i.secret[:])
	return ed25519.NewKeyFromSeed(seed[:])
}

// Certificate returns the client certificate that the new node connects with.
func (i Invitation) Certificate() (tls.Certificate, error) {
	template := &x509.Certificate{SerialNumber: new(big.Int).SetUint64(i.RaftID), Subject: pkix.Name{CommonName: invitationPrefix}, NotAfter: i.Expires}
	der, err := x509.CreateCertificate(nil, template, template, i.key().Public(), i.key())
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: i.key()}, err
}

// Invited returns the invitation to which a client certificate belongs. ok is false if the certificate does not belong
// to an invitation, or if another cluster issued the invitation. The caller must check whether the invitation has
// expired.
func Invited(c *x509.Certificate, authority *x509.Certificate, key []byte) (i Invitation, ok bool) {
	if c.Subject.CommonName != invitationPrefix || !c.SerialNumber.IsUint64() {
		return i, false
	}
	i = NewInvitation(c.SerialNumber.Uint64(), c.NotAfter, authority, key)
	public, ok := c.PublicKey.(ed25519.PublicKey)
	return i, ok && public.Equal(i.key().Public())
}

// Name returns the name of the new node's principal.
func (i Invitation) Name() string { return strconv.FormatUint(i.RaftID, 10) }
