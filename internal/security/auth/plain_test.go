package auth

import (
	"strings"
	"testing"
)

func TestParsePlain(t *testing.T) {
	for message, want := range map[string]string{ // the user name and the password, or empty if the message is invalid
		"\x00bob\x00secret": "bob secret", "bob\x00bob\x00ü": "bob ü",
		"": "", "bob": "", "bob\x00secret": "", "\x00bob\x00": "", "\x00\x00secret": "", "eve\x00bob\x00secret": "", "\x00bob\x00secret\x00": "",
		"\x00b\xff\x00secret": "", "\x00bob\x00" + strings.Repeat("x", maxMessage): "",
	} {
		user, password, err := ParsePlain([]byte(message))
		if err == nil && user+" "+password != want || (err == nil) != (want != "") {
			t.Errorf("%.40q: got %q, %q, %v", message, user, password, err)
		}
	}
}

func FuzzPlain(f *testing.F) {
	f.Add([]byte("\x00bob\x00secret"))
	f.Add([]byte("bob\x00bob\x00ü"))
	f.Fuzz(func(t *testing.T, message []byte) {
		user, password, err := ParsePlain(message)
		if err == nil && (user == "" || password == "" || !strings.HasSuffix(string(message), "\x00"+user+"\x00"+password)) {
			t.Errorf("%q: got %q, %q", message, user, password)
		}
	})
}
