package auth

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"math/big"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestInvitation(t *testing.T) {
	authority, key := &x509.Certificate{RawSubjectPublicKeyInfo: []byte("public")}, []byte("private")
	i := NewInvitation(1<<63+7, time.Unix(1_800_000_000, 5), authority, key)
	parsed, err := ParseInvitation(i.String())
	if err != nil || parsed != i {
		t.Errorf("%v parses as %v: %v", i, parsed, err)
	}
	for _, text := range []string{"", invitationPrefix, i.String()[:40], i.String() + "A", i.String()[1:], strings.Replace(i.String(), "AAA", "ABA", 1)} {
		if _, err := ParseInvitation(text); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
	certificate := func(i Invitation) *x509.Certificate {
		pair, err := i.Certificate()
		if err != nil {
			t.Fatal(err)
		}
		c, err := x509.ParseCertificate(pair.Certificate[0])
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	if found, ok := Invited(certificate(parsed), authority, key); !ok || found != i {
		t.Errorf("the certificate of %v belongs to %v", i, found)
	}
	if _, ok := Invited(certificate(i), authority, []byte("another")); ok {
		t.Error("another cluster accepted the invitation")
	}
	for _, change := range []func(*Invitation){
		func(i *Invitation) { i.RaftID++ }, func(i *Invitation) { i.Expires = i.Expires.Add(time.Second) }, func(i *Invitation) { i.secret[0]++ },
	} {
		forged := i
		change(&forged)
		if _, ok := Invited(certificate(forged), authority, key); ok {
			t.Errorf("the forged invitation %v was accepted", forged)
		}
	}
}

// FuzzClientCertificate checks that no forged certificate is accepted as an invitation, and that a node's identity is
// the one in its certificate.
func FuzzClientCertificate(f *testing.F) {
	authority := &x509.Certificate{RawSubjectPublicKeyInfo: []byte("public")}
	forged, err := NewInvitation(7, time.Unix(1_800_000_000, 0), authority, []byte("another")).Certificate()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(forged.Certificate[0])
	_, key, _ := ed25519.GenerateKey(rand.Reader)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), URIs: []*url.URL{NodeIdentity{"cluster", 1}.URI()}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(der)
	f.Fuzz(func(t *testing.T, der []byte) {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return
		}
		if i, ok := Invited(c, authority, []byte("private")); ok {
			t.Errorf("the certificate was accepted as invitation %v", i)
		}
		if n, ok := CertifiedNode(c); ok && !slices.ContainsFunc(c.URIs, func(u *url.URL) bool { return u.Host == n.Cluster && strings.Contains(u.Path, n.Name()) }) {
			t.Errorf("got %+v from %v", n, c.URIs)
		}
		_, _ = DistinguishedName(c.RawSubject)
	})
}
