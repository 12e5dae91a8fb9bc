package auth

import (
	"errors"
	"strings"
	"unicode/utf8"
)

// maxMessage limits the size of a message from a client that has not logged in yet.
const maxMessage = 4096

// ErrCredentials is returned for both a wrong password and an unknown user. All other PLAIN and SCRAM errors mean that
// a message is invalid or not supported.
var ErrCredentials = errors.New("wrong user name or password")

// ErrOtherUser is returned when a client logs in as one user but asks to act as another.
var ErrOtherUser = errors.New("the client asked to act as another user, which is not supported")

// ParsePlain returns the user name and the password in a PLAIN message (RFC 4616). The caller verifies them with
// Credential.Matches.
func ParsePlain(message []byte) (user, password string, err error) {
	if len(message) > maxMessage || !utf8.Valid(message) {
		return "", "", errors.New("invalid PLAIN message: too large or not valid UTF-8")
	}
	parts := strings.Split(string(message), "\x00")
	switch {
	case len(parts) != 3 || parts[1] == "" || parts[2] == "":
		return "", "", errors.New("invalid PLAIN message: expected one user name and one password")
	case parts[0] != "" && parts[0] != parts[1]:
		return "", "", ErrOtherUser
	}
	return parts[1], parts[2], nil
}
