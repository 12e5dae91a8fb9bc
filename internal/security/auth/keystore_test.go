package auth

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/base/textfile/textfiletest"
)

func testStore(t *testing.T, file, password, keyPassword string) Store {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", file))
	if err != nil {
		t.Fatal(err)
	}
	return Store{data, password, keyPassword}
}

// The files were generated with keytool 17 and OpenSSL 3.0. The keys in them are used only for these tests.
func TestKeyPairsInAllFormats(t *testing.T) {
	for _, c := range []struct{ file, password, keyPassword, err string }{
		{"key.p12", "changeit", "", ""}, {"key.jks", "changeit", "secret1", ""}, {"openssl.p12", "changeit", "", ""}, {"key.pem", "", "secret1", ""},
		{"key.p12", "wrong", "", "password"}, {"key.jks", "wrong", "secret1", "password"}, {"key.jks", "changeit", "", "password"},
		{"key.pem", "", "", "password"}, {"key.pem", "", "wrong", "password"},
		{"trust.p12", "changeit", "", "key"}, {"trust.jks", "changeit", "", "no private key"},
	} {
		pair, err := testStore(t, c.file, c.password, c.keyPassword).KeyPair()
		switch {
		case c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)):
			t.Errorf("%s with %q, %q: error %v, want %q", c.file, c.password, c.keyPassword, err, c.err)
		case c.err == "" && (err != nil || pair.Leaf.Subject.CommonName != "server"):
			t.Errorf("%s: %v, %v", c.file, pair.Leaf, err)
		}
	}
	if _, err := (Store{Data: []byte("text")}).KeyPair(); err != errFormat {
		t.Error(err)
	}
}

func TestTrustedCertificatesInAllFormats(t *testing.T) {
	for _, file := range []string{"trust.p12", "trust.jks", "key.pem"} {
		all, err := testStore(t, file, "changeit", "secret1").Trusted()
		if err != nil || len(all) != 1 || all[0].Subject.CommonName != "server" {
			t.Errorf("%s: %v, %v", file, all, err)
		}
	}
	for _, file := range []string{"key.p12", "key.jks"} {
		if all, err := testStore(t, file, "changeit", "secret1").Trusted(); err == nil {
			t.Errorf("%s has no CA certificate, but Trusted returned %v", file, all)
		}
	}
}

// In a properties file, the lines of PEM text may be joined into a single line.
func TestPEMOnOneLine(t *testing.T) {
	s := testStore(t, "key.pem", "", "secret1")
	text := string(s.Data)
	for _, separator := range []string{" ", ""} {
		s.Data = []byte(strings.ReplaceAll(text, "\n", separator))
		if _, err := s.KeyPair(); err != nil {
			t.Errorf("lines separated by %q: %v", separator, err)
		}
	}
}

// FuzzStore checks that damaged files cause errors, and that keys match their certificates.
func FuzzStore(f *testing.F) {
	files, err := filepath.Glob("testdata/*.*")
	if err != nil || len(files) == 0 {
		f.Fatal("no test files: ", err)
	}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data, "changeit", "secret1")
	}
	f.Fuzz(func(t *testing.T, data []byte, password, keyPassword string) {
		s := Store{data, password, keyPassword}
		if pair, err := s.KeyPair(); err == nil {
			if _, err := x509.ParseCertificate(pair.Certificate[0]); err != nil || pair.Leaf == nil {
				t.Errorf("KeyPair returned an invalid certificate: %v", err)
			}
		}
		if all, err := s.Trusted(); err == nil && len(all) == 0 {
			t.Error("Trusted returned neither a certificate nor an error")
		}
	})
}

func TestTrustStoresWithoutPasswordOrInOtherEncodings(t *testing.T) {
	jks, pem := testStore(t, "trust.jks", "", ""), testStore(t, "key.pem", "", "")
	all, err := jks.Trusted()
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	variants := textfiletest.Variants(string(pem.Data) + "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")
	variants["DER"] = all[0].Raw
	for name, data := range variants {
		if got, err := (Store{Data: data}).Trusted(); err != nil || len(got) != 1 || got[0].Subject.CommonName != "server" {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	unmarked := textfiletest.Unmarked(string(pem.Data))
	if _, err := (Store{Data: unmarked}).Trusted(); err == nil || !strings.Contains(err.Error(), "UTF-16 without") {
		t.Errorf("without a mark: %v", err)
	}
	if _, err := JoinPEM(pem.Data, unmarked); err == nil || !strings.Contains(err.Error(), "UTF-16 without") {
		t.Errorf("joined with a file without a mark: %v", err)
	}
	for size := len(jksMagic); size < len(jks.Data)-20; size++ { // without a password, the checksum at the end is not read
		if _, err := (Store{Data: jks.Data[:size]}).Trusted(); err == nil {
			t.Fatalf("the first %d bytes of a store are accepted", size)
		}
	}
}
