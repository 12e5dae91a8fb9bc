// Package kerberos has both sides of the SASL mechanism GSSAPI (RFC 4752 and 4121), without a security layer.
//
//  1. The client sends a ticket, which the KDC has encrypted with the service's key, and an authenticator. That is a name and a time
//     under the session key in the ticket, and proves that the ticket is the sender's.
//  2. Only if the client asks for it, the node returns that time under the session key, and gets an empty answer.
//  3. The node signs its offer of no security layer.
//  4. The client signs its choice.
//
// A node never talks to the KDC. It adds no randomness either, so only its memory of authenticators stops a replay.
//
// The ciphers and the messages come from gokrb5. Its verifier is not used, because it takes the client's realm from the
// authenticator, which the client writes. Its parsers can panic, and their errors can quote keys.
package kerberos

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/asn1tools"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Mechanism is the name in SASL.
const Mechanism = "GSSAPI"

const (
	// requestPrefix and replyPrefix are the object identifier of Kerberos 5, and the kind of message.
	requestPrefix = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x01\x00"
	replyPrefix   = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02\x02\x00"

	// An authenticator's checksum holds channel bindings, and then the flags that the client asks for.
	checksumSize, flagsAt     = 24, 20
	mutualFlag, integrityFlag = 2, 32

	noSecurityLayer = 1
)

// aes has the supported ciphers.
var aes = []int32{etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192,
	etypeID.AES128_CTS_HMAC_SHA256_128}

var errMalformed = errors.New("the data is corrupt, or is not for Kerberos")

// guarded turns a panic of the library into an error.
func guarded(f func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = errMalformed
		}
	}()
	return f()
}

func checkCipher(id int32) error {
	switch {
	case slices.Contains(aes, id):
		return nil
	case id == etypeID.RC4_HMAC:
		return errors.New("the ticket uses RC4, which is not supported: enable AES for the service's account")
	}
	return fmt.Errorf("the ticket uses the encryption type %d, but only AES is supported", id)
}

func frame(prefix string, message []byte) []byte {
	return asn1tools.AddASNAppTag(append([]byte(prefix), message...), 0)
}

func unframe(token []byte) ([]byte, error) {
	var outer asn1.RawValue
	_, err := asn1.Unmarshal(token, &outer)
	message, isRequest := bytes.CutPrefix(outer.Bytes, []byte(requestPrefix))
	if err != nil || !isRequest || outer.Class != asn1.ClassApplication || outer.Tag != 0 {
		return nil, errMalformed
	}
	return message, nil
}

// side is the sender of a signed token.
type side struct {
	flags byte
	usage uint32
}

var initiator, acceptor = side{0, keyusage.GSSAPI_INITIATOR_SEAL}, side{1, keyusage.GSSAPI_ACCEPTOR_SEAL}

// sign returns the offer, or the choice, of no security layer. Clients in Go can read it only if it is neither sealed nor rotated.
func (s side) sign(key types.EncryptionKey, sequence int64) ([]byte, error) {
	t := gssapi.WrapToken{Flags: s.flags, SndSeqNum: uint64(uint32(sequence)), Payload: []byte{noSecurityLayer, 0, 0, 0}}
	if err := t.SetCheckSum(key, s.usage); err != nil {
		return nil, err
	}
	t.EC = uint16(len(t.CheckSum))
	return t.Marshal()
}

// verify checks what the other end has signed. Like Kafka, it ignores the authorization id.
func (s side) verify(key types.EncryptionKey, token []byte) error {
	if len(token) <= gssapi.HdrLen {
		return errMalformed
	}
	header, body := token[:gssapi.HdrLen], token[gssapi.HdrLen:]
	rotation := int(binary.BigEndian.Uint16(header[6:])) % len(body)
	var t gssapi.WrapToken
	if t.Unmarshal(slices.Concat(header, body[rotation:], body[:rotation]), s == acceptor) != nil {
		return errMalformed
	}
	if isSigned, _ := t.Verify(key, s.usage); !isSigned { // the error has the right checksum
		return errors.New("the last message is not signed with the session's key")
	}
	if len(t.Payload) < 4 || t.Payload[0]&noSecurityLayer == 0 {
		return errors.New("the other side demands a security layer, which Kafka does not have: use SASL_SSL")
	}
	return nil
}

// seal encodes and encrypts a part of a message.
func seal(part any, tag int, key types.EncryptionKey, usage uint32) (types.EncryptedData, error) {
	plain, err := asn1.Marshal(part)
	if err != nil {
		return types.EncryptedData{}, err
	}
	return crypto.GetEncryptedData(asn1tools.AddASNAppTag(plain, tag), key, usage, 0)
}
