package pki

import (
	"cmp"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"slices"
)

// Trust is the authorities that a node trusts. There are two while one replaces the other, and otherwise one.
type Trust struct {
	Issuer   *Authority `json:"issuer"`             // of the node's certificates, and of invitations
	Next     *Authority `json:"next,omitempty"`     // is going to replace Issuer
	Previous *Authority `json:"previous,omitempty"` // has been replaced by Issuer; nil if Next is set
	// Rotation and Leaked describe the replacement, as in metadata.Rotation.
	Rotation int  `json:"rotation,omitempty"`
	Leaked   bool `json:"leaked,omitempty"`
}

// ParseTrust parses the result of Trust.JSON.
func ParseTrust(text []byte) (t Trust, err error) {
	if err = json.Unmarshal(text, &t); err == nil && t.Issuer == nil {
		err = errors.New("there is no issuer")
	}
	return t, err
}

// JSON encodes the authorities with their keys.
func (t Trust) JSON() []byte {
	text, _ := json.Marshal(t) // no field can fail
	return text
}

// Rotating reports whether there are two authorities.
func (t Trust) Rotating() bool { return t.Next != nil || t.Previous != nil }

// Oldest returns the authority that the node has trusted for longest.
func (t Trust) Oldest() *Authority { return cmp.Or(t.Previous, t.Issuer) }

// All returns the authorities, beginning with the issuer.
func (t Trust) All() []*Authority {
	if !t.Rotating() {
		return []*Authority{t.Issuer}
	}
	return []*Authority{t.Issuer, cmp.Or(t.Next, t.Previous)}
}

// Find returns the authority with a fingerprint, or nil.
func (t Trust) Find(fingerprint string) *Authority {
	for _, a := range t.All() {
		if a.Fingerprint() == fingerprint {
			return a
		}
	}
	return nil
}

// Issued reports whether one of the authorities has signed a certificate.
func (t Trust) Issued(c *x509.Certificate) bool {
	return slices.ContainsFunc(t.All(), func(a *Authority) bool { return a.Issued(c) })
}

// Bundle returns the certificates that clients must trust, as PEM.
func (t Trust) Bundle() (text []byte) {
	for _, a := range t.All() {
		text = append(text, CertificatePEM(a.Certificate.Raw)...)
	}
	return text
}

// Seal encrypts an authority's successor for those who have the authority's key. TLS is not enough for that, because
// super users can make the same requests as nodes.
func (a *Authority) Seal(successor *Authority) ([]byte, error) {
	box, err := a.successorCipher()
	if err != nil {
		return nil, err
	}
	return box.Seal(nil, nil, successor.PEM(), nil), nil
}

// Unseal undoes Seal.
func (a *Authority) Unseal(sealed []byte) (*Authority, error) {
	box, err := a.successorCipher()
	if err != nil {
		return nil, err
	}
	text, err := box.Open(nil, nil, sealed, nil)
	if err != nil {
		return nil, err
	}
	return ParseAuthority(text)
}

func (a *Authority) successorCipher() (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, a.KeyBytes, nil, "successor", 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
