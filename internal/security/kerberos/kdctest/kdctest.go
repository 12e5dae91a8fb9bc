// Package kdctest is a small KDC on loopback, for tests that need only Go. It demands pre-authentication, as Active Directory does.
// Every principal has the same password, all realms trust each other, and the realm A has the hosts that end in ".a".
package kdctest

import (
	"cmp"
	"encoding/binary"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Password is that of every principal.
const Password = "right"

const cipher = etypeID.AES256_CTS_HMAC_SHA1_96

// A KDC issues tickets for an hour, until its test ends.
type KDC struct {
	Address  string
	Requests atomic.Int64
	IsSilent atomic.Bool
	Refers   atomic.Bool // whether it answers for another realm's host with a referral

	realm    string
	version  int // of the users' keys
	listener net.Listener
}

// Start starts a KDC.
func Start(t testing.TB, realm string, keyVersion int) *KDC {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	k := &KDC{Address: listener.Addr().String(), realm: realm, version: keyVersion, listener: listener}
	t.Cleanup(k.Stop)
	go func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			go k.serve(c)
		}
	}()
	return k
}

// Stop closes the port.
func (k *KDC) Stop() { _ = k.listener.Close() }

// Realm returns a part of krb5.conf.
func Realm(name string, kdcs ...string) string {
	return "[libdefaults]\ndns_lookup_kdc = false\n[realms]\n" + name + " = {\nkdc = " + strings.Join(kdcs, "\nkdc = ") + "\n}\n"
}

// WriteKeytab writes the key of NAME@REALM.
func WriteKeytab(t testing.TB, file, principal string) {
	name, realm, _ := strings.Cut(principal, "@")
	data, err := keysOf(types.NewPrincipalName(nametype.KRB_NT_PRINCIPAL, name), realm).Marshal()
	if err := cmp.Or(err, os.WriteFile(file, data, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func keysOf(name types.PrincipalName, realm string) *keytab.Keytab {
	table := keytab.New()
	_ = table.AddEntry(name.PrincipalNameString(), realm, Password, time.Now(), 1, cipher) // the cipher is known
	return table
}

func (k *KDC) serve(c net.Conn) {
	defer c.Close()
	k.Requests.Add(1)
	var size uint32
	if k.IsSilent.Load() || binary.Read(c, binary.BigEndian, &size) != nil {
		_, _ = io.Copy(io.Discard, c)
		return
	}
	request, _ := io.ReadAll(io.LimitReader(c, int64(size))) // a short one does not parse
	if reply, err := k.answer(request); err == nil {
		_, _ = c.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(reply))), reply...))
	}
}

func (k *KDC) answer(request []byte) ([]byte, error) {
	var login messages.ASReq
	if login.Unmarshal(request) == nil {
		return k.logIn(login)
	}
	var grant messages.TGSReq
	if err := grant.Unmarshal(request); err != nil {
		return nil, err
	}
	return k.grant(grant)
}

func (k *KDC) refuse(body messages.KDCReqBody, code int32) ([]byte, error) {
	refusal := messages.NewKRBError(body.SName, k.realm, code, "")
	ciphers, _ := asn1.Marshal(types.ETypeInfo2{{EType: cipher}}) // neither can fail
	refusal.EData, _ = asn1.Marshal(types.PADataSequence{{PADataType: patype.PA_ETYPE_INFO2, PADataValue: ciphers}})
	return refusal.Marshal()
}

func (k *KDC) logIn(r messages.ASReq) ([]byte, error) {
	key := keysOf(r.ReqBody.CName, k.realm).Entries[0].Key
	var proof types.EncryptedData
	if len(r.PAData) == 0 || proof.Unmarshal(r.PAData[0].PADataValue) != nil {
		return k.refuse(r.ReqBody, errorcode.KDC_ERR_PREAUTH_REQUIRED)
	}
	if _, err := crypto.DecryptEncPart(proof, key, keyusage.AS_REQ_PA_ENC_TIMESTAMP); err != nil {
		return k.refuse(r.ReqBody, errorcode.KDC_ERR_PREAUTH_FAILED)
	}
	reply := messages.ASRep{KDCRepFields: messages.KDCRepFields{MsgType: msgtype.KRB_AS_REP, CRealm: k.realm}}
	if err := k.issue(&reply.KDCRepFields, r.ReqBody, key, keyusage.AS_REP_ENCPART); err != nil {
		return nil, err
	}
	return reply.Marshal()
}

func (k *KDC) grant(r messages.TGSReq) ([]byte, error) {
	var proof messages.APReq
	if err := proof.Unmarshal(r.PAData[0].PADataValue); err != nil {
		return nil, err
	}
	own := types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+k.realm)
	if proof.Ticket.Decrypt(keysOf(own, proof.Ticket.Realm).Entries[0].Key) != nil {
		return k.refuse(r.ReqBody, errorcode.KRB_AP_ERR_NOT_US)
	}
	tgt := proof.Ticket.DecryptedEncPart
	if proof.DecryptAuthenticator(tgt.Key) != nil || proof.Authenticator.CRealm != tgt.CRealm {
		return k.refuse(r.ReqBody, errorcode.KRB_AP_ERR_BADMATCH)
	}
	service := r.ReqBody.SName.PrincipalNameString()
	home := strings.ToUpper(service[strings.LastIndex(service, ".")+1:])
	isRealm := len(home) == 1 && home >= "A"
	if isForeign := isRealm && home != k.realm; isForeign && k.Refers.Load() {
		r.ReqBody.SName = types.NewPrincipalName(nametype.KRB_NT_SRV_INST, "krbtgt/"+home)
	} else if isForeign {
		return k.refuse(r.ReqBody, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN)
	}
	reply := messages.TGSRep{KDCRepFields: messages.KDCRepFields{MsgType: msgtype.KRB_TGS_REP, CRealm: tgt.CRealm}}
	if err := k.issue(&reply.KDCRepFields, r.ReqBody, tgt.Key, keyusage.TGS_REP_ENCPART_SESSION_KEY); err != nil {
		return nil, err
	}
	return reply.Marshal()
}

func (k *KDC) issue(reply *messages.KDCRepFields, r messages.KDCReqBody, key types.EncryptionKey, usage uint32) (err error) {
	now := time.Now().UTC()
	end := now.Add(time.Hour)
	part := messages.EncKDCRepPart{Nonce: r.Nonce, Flags: types.NewKrbFlags(), AuthTime: now, EndTime: end, SRealm: k.realm, SName: r.SName}
	reply.PVNO, reply.CName = iana.PVNO, r.CName
	reply.Ticket, part.Key, err = messages.NewTicket(r.CName, reply.CRealm, r.SName, k.realm, part.Flags,
		keysOf(r.SName, k.realm), cipher, 1, now, now, end, end)
	if err != nil {
		return err
	}
	plain, err := part.Marshal()
	if err == nil {
		reply.EncPart, err = crypto.GetEncryptedData(plain, key, usage, k.version)
	}
	return err
}
