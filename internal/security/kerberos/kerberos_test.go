package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/iana/asnAppTag"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/gregorhq/gregor/internal/security/auth"
)

// attempt is a login before it is encrypted. The test plays the KDC.
type attempt struct {
	service string
	cipher  int32
	content messages.EncTicketPart
	claim   func(*types.Authenticator)
}

type fixture struct {
	testing.TB
	*Acceptor
	table *keytab.Keytab
}

func (f fixture) check(err error) {
	if f.Helper(); err != nil {
		f.Fatal(err)
	}
}

func newFixture(t testing.TB) fixture {
	f := fixture{t, &Acceptor{Keys: &Keys{File: t.TempDir() + "/keytab", Service: "kafka"}, Replays: new(Replays)}, keytab.New()}
	for _, cipher := range []int32{aes[0], aes[1], aes[3], etypeID.RC4_HMAC} {
		f.check(f.table.AddEntry("kafka/node", "R", "a", time.Now(), 1, cipher))
	}
	f.check(f.table.AddEntry("http/node", "R", "b", time.Now(), 1, aes[0]))
	data, err := f.table.Marshal()
	f.check(cmp.Or(err, os.WriteFile(f.File, data, 0o600), f.Load()))
	f.Rules, err = auth.ParseKerberosRules([]string{"DEFAULT"}, "R")
	f.check(err)
	return f
}

func (f fixture) token(change func(*attempt)) ([]byte, session) {
	now := time.Now().UTC()
	a := attempt{"kafka/node", aes[0], messages.EncTicketPart{Flags: types.NewKrbFlags(), CRealm: "R", AuthTime: now, EndTime: now.Add(time.Hour),
		CName: types.NewPrincipalName(1, "alice"), Key: types.EncryptionKey{KeyType: aes[0], KeyValue: make([]byte, 32)}}, nil}
	change(&a)
	h := held{key: a.content.Key, name: a.content.CName, realm: a.content.CRealm}
	h.ticket = messages.Ticket{TktVNO: 5, Realm: "R", SName: types.NewPrincipalName(1, a.service)}
	key, _, err := f.table.GetEncryptionKey(h.ticket.SName, "R", 0, a.cipher)
	f.check(err)
	h.ticket.EncPart, err = seal(a.content, asnAppTag.EncTicketPart, key, keyusage.KDC_REP_TICKET)
	f.check(err)
	proof, err := h.authenticator()
	if f.check(err); a.claim != nil {
		a.claim(&proof)
	}
	token, err := h.request(proof)
	f.check(err)
	return token, session{key: h.key}
}

// logIn returns the user, or the error. It rotates its last token, as Windows does.
func (f fixture) logIn(token []byte, s session) string {
	e := f.Begin()
	offer, _, err := e.Step(token)
	if err != nil {
		return err.Error()
	}
	_, choice, err := s.Challenge(offer)
	f.check(err)
	choice[7] = 12
	_, user, err := e.Step(slices.Concat(choice[:16], choice[20:], choice[16:20]))
	f.check(err)
	return "user " + user
}

func unchanged(*attempt) {}

func TestOnlyValidTicketsLogIn(t *testing.T) {
	f := newFixture(t)
	claim := func(change func(*types.Authenticator)) func(*attempt) { return func(a *attempt) { a.claim = change } }
	for i, test := range []struct {
		want   string
		change func(*attempt)
	}{
		{"user alice", unchanged},
		{"user alice", func(a *attempt) { a.cipher = aes[1] }},
		{"user alice", func(a *attempt) { a.cipher = aes[3] }},
		{"user alice", func(a *attempt) {
			a.content.AuthorizationData = types.AuthorizationData{{ADType: 1, ADData: make([]byte, 60_000)}}
		}},
		{"RC4", func(a *attempt) { a.cipher = etypeID.RC4_HMAC }},
		{"expired", func(a *attempt) { a.content.EndTime = a.content.AuthTime.Add(-time.Hour) }},
		{"not valid yet", func(a *attempt) { a.content.StartTime = a.content.EndTime }},
		{"not valid yet", func(a *attempt) { types.SetFlag(&a.content.Flags, flags.Invalid) }},
		{"no principal of the service", func(a *attempt) { a.service = "http/node" }},
		{"no rule", func(a *attempt) { a.content.CRealm = "OTHER" }},
		{"another name or realm", func(a *attempt) { a.content.CRealm, a.claim = "OTHER", func(p *types.Authenticator) { p.CRealm = "R" } }},
		{"another name or realm", claim(func(p *types.Authenticator) { p.CName.NameString = []string{"bob"} })},
		{"clock", claim(func(p *types.Authenticator) { p.CTime = p.CTime.Add(-time.Hour) })},
		{"not for Kerberos", claim(func(p *types.Authenticator) { p.Cksum.CksumType = 1 })},
		{"built-in admin", func(a *attempt) { a.content.CName.NameString = []string{"admin", "host"} }},
	} {
		if got := f.logIn(f.token(test.change)); !strings.Contains(got, test.want) {
			t.Errorf("case %d: got %q, want %q", i, got, test.want)
		}
	}
}

func TestNoChangeToARecordedLoginPasses(t *testing.T) {
	f := newFixture(t)
	token, s := f.token(unchanged)
	if got := f.logIn(token, s) + "; " + f.logIn(token, s); got != `user alice; "alice@R": `+errReplay.Error() {
		t.Fatal(got)
	}
	for i := range token {
		token[i] ^= 1
		if _, _, err := f.Begin().Step(token); err == nil {
			t.Errorf("accepted with another byte %d", i)
		}
		token[i] ^= 1
	}
	token, _ = f.token(unchanged)
	e := f.Begin()
	offer, _, err := e.Step(token)
	f.check(err)
	offer[2] = initiator.flags
	if _, user, _ := e.Step(offer); user != "" {
		t.Error("the node's own offer has completed the login")
	}
}

func TestFloodAdmitsNoReplayAndLocksNobodyOut(t *testing.T) {
	r, now := new(Replays), time.Now()
	for i := range 2*maxRemembered + 1 {
		_ = r.add("busy", fmt.Append(nil, i), now, now)
	}
	if replayed, other := r.add("busy", []byte("0"), now, now), r.add("other", nil, now, now); replayed == nil || other != nil {
		t.Errorf("a replay gets %v, and another user %v", replayed, other)
	}
}

func TestDamagedKeytabLeavesTheKeys(t *testing.T) {
	f := newFixture(t)
	f.check(os.Truncate(f.File, 40))
	if err, got := f.Load(), f.logIn(f.token(unchanged)); err == nil || got != "user alice" {
		t.Errorf("got %v, and %q", err, got)
	}
}

func TestRealmsFollowIncludes(t *testing.T) {
	f, dir := fixture{TB: t}, t.TempDir()
	f.check(os.WriteFile(dir+"/a.conf", []byte("[realms]\nR={\n x = {\n kdc = no\n }\n kdc=one\n}\n"), 0o600))
	main := "\ufeffincludedir " + dir + "\r\n[libdefaults]\r\n dns_canonicalize_hostname = fallback\r\n#default_realm = X\r\n default_realm = R"
	f.check(os.WriteFile(dir+"/main.txt", []byte(main), 0o600))
	r, err := readRealms(dir + "/main.txt")
	if f.check(err); fmt.Sprint(r.standard, r.kdcs) != "Rmap[R:[one:88]]" {
		t.Errorf("got %+v", r)
	}
}

func FuzzAcceptor(f *testing.F) {
	node := newFixture(f)
	token, s := node.token(unchanged)
	f.Add(token, []byte("\x05\x04\x00\xff\x00\x0c\x00\x0c________\x01\x00\x00\x00____________"))
	f.Fuzz(func(t *testing.T, first, last []byte) {
		node.Replays = new(Replays)
		for _, e := range []*Exchange{node.Begin(), {user: "alice", key: s.key}} {
			for _, token := range [][]byte{first, last} {
				if _, user, _ := e.Step(token); user != "" {
					t.Fatal("a client without the session key has logged in")
				}
			}
		}
	})
}
