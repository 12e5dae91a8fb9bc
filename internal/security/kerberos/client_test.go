package kerberos

import (
	"cmp"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jcmturner/gokrb5/v8/keytab"

	"github.com/gregorhq/gregor/internal/security/kerberos/kdctest"
)

// alice returns a login whose keytab has one version for each password, from 1.
func alice(t *testing.T, realms string, passwords ...string) Login {
	f, dir, table := fixture{TB: t}, t.TempDir(), keytab.New()
	for i, password := range passwords {
		f.check(table.AddEntry("alice", "A", password, time.Now(), uint8(i+1), aes[0]))
	}
	data, err := table.Marshal()
	f.check(cmp.Or(err, os.WriteFile(dir+"/keytab", data, 0o600), os.WriteFile(dir+"/krb5.conf", []byte(realms), 0o600)))
	t.Setenv("KRB5_CONFIG", dir+"/krb5.conf")
	return Login{Service: "kafka", Principal: "alice@A", Keytab: dir + "/keytab"}
}

// getTicket uses a new mechanism, as a link does after each failure.
func getTicket(t *testing.T, l Login, host string) error {
	m, err := l.Mechanism()
	if err == nil {
		_, _, err = m.Authenticate(t.Context(), host+":9092")
	}
	return err
}

func TestGrowthTicketsAreKept(t *testing.T) {
	kdc := kdctest.Start(t, "A", 1)
	l := alice(t, kdctest.Realm("A", kdc.Address), kdctest.Password)
	for i := range 20 {
		fixture{TB: t}.check(getTicket(t, l, fmt.Sprint("node", i%4, ".a")))
	}
	if got := kdc.Requests.Load(); got != 2+4 {
		t.Errorf("%d requests, want two for the login and one for each of four brokers", got)
	}
}

func TestLastGoodKDCIsAskedFirst(t *testing.T) {
	silent, good := kdctest.Start(t, "A", 1), kdctest.Start(t, "A", 1)
	silent.IsSilent.Store(true)
	l := alice(t, kdctest.Realm("A", silent.Address, good.Address), kdctest.Password)
	fixture{TB: t}.check(getTicket(t, l, "node.a"))
	if got := lastGood.first("A", []string{silent.Address, good.Address}); got[0] != good.Address {
		t.Errorf("the next request goes to %v, want %s first", got, good.Address)
	}
	silent.IsSilent.Store(false)
	good.IsSilent.Store(true)
	fixture{TB: t}.check(getTicket(t, l, "other.a"))
}

func TestValidTicketOutlastsItsKDC(t *testing.T) {
	kdc := kdctest.Start(t, "A", 1)
	l := alice(t, kdctest.Realm("A", kdc.Address), kdctest.Password)
	fixture{TB: t}.check(getTicket(t, l, "node.a"))
	kdc.Stop()
	age := func(by time.Duration) {
		for name, h := range wallet.tickets {
			h.at, h.end = h.at.Add(-by), h.end.Add(-by)
			wallet.tickets[name] = h
		}
	}
	age(2 * reuseTime)
	fixture{TB: t}.check(getTicket(t, l, "node.a"))
	age(time.Hour)
	if err := getTicket(t, l, "node.a"); err == nil || !strings.Contains(err.Error(), kdc.Address) {
		t.Errorf("with an expired ticket: got %v, want the KDC's address", err)
	}
}

func TestKeyWorksWhateverItsVersion(t *testing.T) {
	realms := kdctest.Realm("A", kdctest.Start(t, "A", 7).Address)
	for _, passwords := range [][]string{{kdctest.Password}, {kdctest.Password, "wrong"}, {"wrong", kdctest.Password}} {
		if err := getTicket(t, alice(t, realms, passwords...), "node.a"); err != nil {
			t.Errorf("%q: %v", passwords, err)
		}
	}
	if err := getTicket(t, alice(t, realms, "wrong"), "node.a"); err == nil || !strings.Contains(err.Error(), "PREAUTH_FAILED") {
		t.Errorf("with a wrong key: got %v", err)
	}
}

func TestHostsFindTheirRealm(t *testing.T) {
	a := kdctest.Start(t, "A", 1)
	realms := kdctest.Realm("A", a.Address) + kdctest.Realm("B", kdctest.Start(t, "B", 1).Address) + "[domain_realm]\n"
	for domains, works := range map[string]bool{
		"data.b = B": true, ".data.b = B": true, "node.data.b = B": true, ".b = A\nDATA.B = B": true, "data.b = A\n.data.b = B": true,
		"": false, "ata.b = B": false,
	} {
		if err := getTicket(t, alice(t, realms+domains, kdctest.Password), "node.data.b"); (err == nil) != works {
			t.Errorf("%q: got %v", domains, err)
		}
	}
	a.Refers.Store(true)
	fixture{TB: t}.check(getTicket(t, alice(t, realms, kdctest.Password), "node.data.b"))
}

func TestLoginCrossesTwoTrusts(t *testing.T) {
	realms := "[domain_realm]\n.c = B\n"
	for _, name := range []string{"A", "B", "C"} {
		kdc := kdctest.Start(t, name, 1)
		kdc.Refers.Store(true)
		realms += kdctest.Realm(name, kdc.Address)
	}
	fixture{TB: t}.check(getTicket(t, alice(t, realms, kdctest.Password), "node.c"))
}

func TestStaleKeytabMakesFewGuesses(t *testing.T) {
	kdc := kdctest.Start(t, "A", 6)
	l := alice(t, kdctest.Realm("A", kdc.Address), "1", "2", "3", "4", "5")
	const logins = 10
	for range logins {
		if err := getTicket(t, l, "node.a"); err == nil || !strings.Contains(err.Error(), l.Keytab) {
			t.Fatalf("got %v, want the keytab's name", err)
		}
	}
	if guesses := kdc.Requests.Load() - logins; guesses != maxGuesses {
		t.Errorf("%d guesses, want %d", guesses, maxGuesses)
	}
}
