package pki

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/security/auth"
)

const requestBlock = "CERTIFICATE REQUEST"

// JoiningKey returns a new node's private key and certificate request. Both are persisted, so they stay the same if the
// node is stopped before it has joined. Otherwise, the cluster would mistake the restarted node for a second node using
// the same invitation.
func JoiningKey(file string, hosts []string) (key *ecdsa.PrivateKey, request []byte, err error) {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	if err == nil {
		pair, rest := pem.Decode(text)
		if saved, _ := pem.Decode(rest); pair != nil && saved != nil && saved.Type == requestBlock {
			if parsed, err := x509.ParsePKCS8PrivateKey(pair.Bytes); err == nil {
				key, _ = parsed.(*ecdsa.PrivateKey)
			}
			if key != nil {
				return key, saved.Bytes, nil
			}
		}
		return nil, nil, fmt.Errorf("%s is corrupt: delete it and use a new invitation", file)
	}
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	template := &x509.CertificateRequest{}
	template.DNSNames, template.IPAddresses = splitHosts(hosts)
	if request, err = x509.CreateCertificateRequest(rand.Reader, template, key); err != nil {
		return nil, nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err == nil {
		err = vfs.MkdirAllSync(vfs.OS(false), filepath.Dir(file))
	}
	if err == nil {
		err = WriteSecret(file, append(PrivateKeyPEM(private), pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: request})...))
	}
	return key, request, err
}

// CheckAuthority returns an error unless the peer's certificate identifies a node and was issued by the authority whose
// public key has the given hash.
func CheckAuthority(state tls.ConnectionState, hash [sha256.Size]byte) error {
	roots := x509.NewCertPool()
	for _, c := range state.PeerCertificates {
		if sha256.Sum256(c.RawSubjectPublicKeyInfo) == hash {
			roots.AddCert(c)
		}
	}
	if _, ok := auth.CertifiedNode(state.PeerCertificates[0]); !ok {
		return errors.New("its certificate does not name a node")
	}
	return verifyChain(state, x509.VerifyOptions{Roots: roots})
}
