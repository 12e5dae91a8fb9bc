package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"unicode/utf8"
)

// NonceSize is the number of random bytes that a SCRAM login needs.
const NonceSize = 18

// ScramLogin is the server side of a SCRAM login (RFC 5802). The client sends two messages, and the server responds to
// both:
//
//	login, err := StartScram(firstMessage)
//	response := login.Challenge(credential, nonce) // the credential of login.User
//	response, err = login.Finish(lastMessage)
//
// Any error means that the login has failed.
type ScramLogin struct {
	// User is the user name that the client claims. It is not verified until Finish succeeds.
	User string
	// Token reports whether the client uses a delegation token (KIP-48). If so, User is the token id.
	Token bool

	header      string // the first message up to the user name
	first       string // the rest of the first message
	clientNonce string
	nonce       string // the client's nonce, followed by the server's
	challenge   string
	credential  Credential
}

var errScram = errors.New("invalid SCRAM message")

// StartScram parses the client's first message.
func StartScram(message []byte) (*ScramLogin, error) {
	if len(message) > maxMessage || !utf8.Valid(message) || bytes.IndexByte(message, 0) >= 0 {
		return nil, errScram
	}
	fields := strings.Split(string(message), ",")
	if strings.HasPrefix(fields[0], "p=") {
		return nil, errors.New("the client requires channel binding, which is not supported")
	}
	if len(fields) < 4 || fields[0] != "n" && fields[0] != "y" {
		return nil, errScram
	}
	user, hasUser := scramName(fields[2], "n=")
	nonce, hasNonce := strings.CutPrefix(fields[3], "r=")
	if !hasUser || !hasNonce || nonce == "" || strings.ContainsFunc(nonce, func(c rune) bool { return c <= ' ' || c > '~' }) {
		return nil, errScram
	}
	if identity, ok := scramName(fields[1], "a="); fields[1] != "" && (!ok || identity != user) {
		return nil, ErrOtherUser
	}
	token, err := parseExtensions(fields[4:])
	if err != nil {
		return nil, err
	}
	header := fields[0] + "," + fields[1] + ","
	return &ScramLogin{User: user, Token: token, header: header, first: string(message[len(header):]), clientNonce: nonce}, nil
}

// scramName returns the name in a field that starts with prefix. In names, "=2C" stands for a comma and "=3D" for an
// equals sign.
func scramName(field, prefix string) (name string, ok bool) {
	name, ok = strings.CutPrefix(field, prefix)
	ok = ok && name != "" && strings.Count(name, "=") == strings.Count(name, "=2C")+strings.Count(name, "=3D")
	return strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name), ok
}

// parseExtensions reports whether the client uses a delegation token. It ignores other extensions, but returns an error
// for the "m" field, which denotes a mandatory extension.
func parseExtensions(fields []string) (token bool, err error) {
	for _, field := range fields {
		name, value, ok := strings.Cut(field, "=")
		if !ok || name == "m" {
			return false, errors.New("the client requires an unsupported SCRAM extension")
		}
		token = token || name == "tokenauth" && value == "true"
	}
	return token, nil
}

// Challenge returns the response to the first message. If the user does not exist, pass the credential that UnknownUser
// returns. The nonce must be random.
func (l *ScramLogin) Challenge(c Credential, nonce [NonceSize]byte) []byte {
	l.credential = c
	l.nonce = l.clientNonce + base64.StdEncoding.EncodeToString(nonce[:])
	l.challenge = "r=" + l.nonce + ",s=" + base64.StdEncoding.EncodeToString(c.Salt) + ",i=" + strconv.Itoa(c.Iterations)
	return []byte(l.challenge)
}

// Finish checks the client's final message. It returns the response, or ErrCredentials if the password is wrong.
func (l *ScramLogin) Finish(message []byte) ([]byte, error) {
	signed, encoded, ok := strings.Cut(string(message), ",p=")
	proof, err := base64.StdEncoding.DecodeString(encoded)
	fields := strings.Split(signed, ",")
	if len(message) > maxMessage || !ok || err != nil || len(fields) < 2 {
		return nil, errScram
	}
	// The client repeats the header of its first message, so that the server can detect whether an attacker has changed
	// it. franz-go leaves out the header's second field. Accepting that is safe, because the field can only contain the
	// user name.
	binding := func(header string) string { return "c=" + base64.StdEncoding.EncodeToString([]byte(header)) }
	if fields[0] != binding(l.header) && fields[0] != binding(l.header[:2]+",") {
		return nil, errScram
	}
	// librdkafka before 2.6.1 sends its own nonce twice. Accepting that is safe: the message still contains the
	// server's nonce, and the proof covers the message exactly as the client sent it.
	if fields[1] != "r="+l.nonce && fields[1] != "r="+l.clientNonce+l.nonce {
		return nil, errScram
	}
	if _, err := parseExtensions(fields[2:]); err != nil {
		return nil, err
	}
	c, text := l.credential, l.first+","+l.challenge+","+signed
	signature := c.Mechanism.hmac(c.StoredKey, text)
	if len(proof) != len(signature) {
		return nil, errScram
	}
	subtle.XORBytes(proof, proof, signature) // proof now holds the client key
	if !hmac.Equal(c.Mechanism.hash(proof), c.StoredKey) {
		return nil, ErrCredentials
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(c.Mechanism.hmac(c.ServerKey, text))), nil
}
