package auth

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/hmac"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/gregorhq/gregor/internal/base/textfile"
)

// Store is the contents of a key or certificate file in PEM, PKCS#12 or Java's JKS format. The format is detected from
// the contents.
type Store struct {
	Data        []byte
	Password    string // the store password
	KeyPassword string // the private key password; "" to use Password
}

var jksMagic = []byte{0xfe, 0xed, 0xfe, 0xed}

var (
	errFormat      = errors.New("the content is neither PEM, PKCS#12 nor JKS")
	errSeveralKeys = errors.New("found multiple private keys: keep only one")
)

// pemBlock matches a block of a PEM file. If the text comes from a properties file, it may be on a single line.
var pemBlock = regexp.MustCompile(`(-----BEGIN [A-Z0-9 ]+-----)\s*([^-]*)(-----END [A-Z0-9 ]+-----)`)

// JoinPEM returns the contents of several PEM files as those of one. The files may differ in their encodings.
func JoinPEM(files ...[]byte) (joined []byte, _ error) {
	for _, data := range files {
		text, err := textfile.DecodeLatin1(data)
		if err != nil {
			return nil, fmt.Errorf("a file is not PEM: %w", err)
		}
		joined = append(append(joined, text...), '\n')
	}
	return joined, nil
}

// KeyPair returns the private key in the store, and its certificate chain.
func (s Store) KeyPair() (tls.Certificate, error) {
	key, chain, err := s.keyAndChain()
	switch {
	case err != nil:
		return tls.Certificate{}, err
	case key == nil:
		return tls.Certificate{}, errors.New("no private key found")
	case len(chain) == 0:
		return tls.Certificate{}, errors.New("no certificate found")
	}
	pair := tls.Certificate{PrivateKey: key, Leaf: chain[0]}
	for _, c := range chain {
		pair.Certificate = append(pair.Certificate, c.Raw)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return pair, fmt.Errorf("unsupported private key type %T", key)
	}
	if public, ok := signer.Public().(interface{ Equal(crypto.PublicKey) bool }); !ok || !public.Equal(chain[0].PublicKey) {
		return pair, fmt.Errorf("the private key does not belong to the first certificate (%s)", chain[0].Subject)
	}
	return pair, nil
}

func (s Store) keyAndChain() (key any, chain []*x509.Certificate, err error) {
	keyPassword := s.KeyPassword
	if keyPassword == "" {
		keyPassword = s.Password
	}
	switch {
	case bytes.HasPrefix(s.Data, jksMagic):
		return s.jksKey(keyPassword)
	case s.isPKCS12():
		key, first, others, err := pkcs12.DecodeChain(s.Data, s.Password)
		if err != nil {
			return nil, nil, err
		}
		return key, append([]*x509.Certificate{first}, others...), nil
	}
	keys, chain, err := s.parsePEM(false)
	if err != nil || len(keys) == 0 {
		return nil, chain, err
	}
	if len(keys) > 1 {
		return nil, nil, errSeveralKeys
	}
	if key, err = parsePEMKey(keys[0], keyPassword); err != nil {
		return nil, nil, fmt.Errorf("read the private key: %w", err)
	}
	return key, chain, nil
}

// isPKCS12 reports whether the content is DER, as in a PKCS#12 file.
func (s Store) isPKCS12() bool { return len(s.Data) > 0 && s.Data[0] == 0x30 }

// parsePEM returns the private key blocks and the certificates. A bundle of authorities may have old certificates that
// Go cannot parse, and these are skipped.
func (s Store) parsePEM(bundle bool) (keys []*pem.Block, certificates []*x509.Certificate, err error) {
	text, err := textfile.DecodeLatin1(s.Data)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %w", errFormat, err)
	}
	rest := []byte(pemBlock.ReplaceAllString(text, "\n$1\n$2\n$3\n"))
	for {
		var block *pem.Block
		block, rest = pem.Decode(rest)
		switch {
		case block == nil && len(keys)+len(certificates) == 0:
			return nil, nil, cmp.Or(err, errFormat)
		case block == nil:
			return keys, certificates, nil
		case strings.HasSuffix(block.Type, "PRIVATE KEY"):
			if len(keys) == 0 || !hmac.Equal(keys[0].Bytes, block.Bytes) {
				keys = append(keys, block)
			}
		case block.Type == "CERTIFICATE":
			var c *x509.Certificate
			if c, err = x509.ParseCertificate(block.Bytes); err == nil {
				certificates = append(certificates, c)
			} else if !bundle {
				return nil, nil, err
			}
		}
	}
}

func parsePEMKey(block *pem.Block, password string) (any, error) {
	switch block.Type {
	case "RSA PRIVATE KEY":
		return x509.ParsePKCS1PrivateKey(block.Bytes)
	case "EC PRIVATE KEY":
		return x509.ParseECPrivateKey(block.Bytes)
	case "ENCRYPTED PRIVATE KEY":
		if password == "" {
			return nil, errors.New("the key is encrypted, but no password was given")
		}
		return pkcs8.ParsePKCS8PrivateKey(block.Bytes, []byte(password))
	}
	return x509.ParsePKCS8PrivateKey(block.Bytes)
}

// errDamaged is returned when the checksum of a JKS file, or of a key in it, is wrong. The password is an input to the
// checksum, so a wrong password looks the same as a damaged file.
var errDamaged = errors.New("wrong password or corrupt file")

func (s Store) loadJKS() (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases())
	if !s.hasJKSChecksum() {
		return store, errDamaged
	}
	if err := store.Load(bytes.NewReader(s.Data), []byte(s.Password)); err != nil {
		return store, fmt.Errorf("%w: %v", errDamaged, err)
	}
	return store, nil
}

// hasJKSChecksum reports whether the checksum at the end of a JKS file is correct. The library verifies the checksum
// too, but only after it has read the entries. By then, a corrupt entry length could have made it allocate more memory
// than the machine has.
func (s Store) hasJKSChecksum() bool {
	end := len(s.Data) - sha1.Size
	if end < 0 {
		return false
	}
	h := sha1.New()
	for _, b := range []byte(s.Password) {
		h.Write([]byte{0, b})
	}
	h.Write([]byte("Mighty Aphrodite")) // part of the format
	h.Write(s.Data[:end])
	return hmac.Equal(h.Sum(nil), s.Data[end:])
}

func (s Store) jksKey(password string) (key any, chain []*x509.Certificate, err error) {
	store, err := s.loadJKS()
	if err != nil {
		return nil, nil, err
	}
	for _, alias := range store.Aliases() {
		if !store.IsPrivateKeyEntry(alias) {
			continue
		}
		if key != nil {
			return nil, nil, errSeveralKeys
		}
		entry, err := store.GetPrivateKeyEntry(alias, []byte(password))
		if err != nil {
			return nil, nil, fmt.Errorf("read the private key %s: %w: %v", alias, errDamaged, err)
		}
		if key, err = x509.ParsePKCS8PrivateKey(entry.PrivateKey); err != nil {
			return nil, nil, fmt.Errorf("read the private key %s: %w", alias, err)
		}
		for _, c := range entry.CertificateChain {
			parsed, err := x509.ParseCertificate(c.Content)
			if err != nil {
				return nil, nil, err
			}
			chain = append(chain, parsed)
		}
	}
	return key, chain, nil
}

// Trusted returns the CA certificates in the store. It returns an error if there are none.
func (s Store) Trusted() (certificates []*x509.Certificate, err error) {
	switch {
	case bytes.HasPrefix(s.Data, jksMagic):
		if s.Password != "" && !s.hasJKSChecksum() {
			return nil, errDamaged
		}
		certificates, err = jksCertificates(s.Data)
	case s.isPKCS12():
		if certificates, err = pkcs12.DecodeTrustStore(s.Data, s.Password); err != nil {
			// The store may also contain a key.
			if _, _, others, keyErr := pkcs12.DecodeChain(s.Data, s.Password); keyErr == nil {
				certificates, err = others, nil
			} else if plain, derErr := x509.ParseCertificates(s.Data); derErr == nil { // a .cer file
				certificates, err = plain, nil
			}
		}
	default:
		_, certificates, err = s.parsePEM(true)
	}
	if err == nil && len(certificates) == 0 {
		err = errors.New("no CA certificate found")
	}
	return certificates, err
}
