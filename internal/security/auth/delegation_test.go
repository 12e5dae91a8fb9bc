package auth

import (
	"encoding/base64"
	"testing"
)

func TestDelegationTokenPasswords(t *testing.T) {
	secret, id := TokenSecret("secret"), "0123456789abcdef"
	password := secret.Password(id)
	if got, ok := secret.Verify(password); !ok || got != id || len(password) != 64 {
		t.Errorf("%q, %v, %d bytes", got, ok, len(password))
	}
	for name, wrong := range map[string][]byte{"empty": nil, "id only": []byte(id), "shorter": password[:63], "longer": append(password[:64:64], 0), "other secret": TokenSecret("other").Password(id)} {
		if _, ok := secret.Verify(wrong); ok {
			t.Errorf("accepted the password: %s", name)
		}
	}
	for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
		c := secret.Credential(m, id)
		if !c.Matches(base64.StdEncoding.EncodeToString(password)) || c.Matches("") {
			t.Errorf("%v: the credential does not match the password", m)
		}
	}
	if ParseTokenID(FormatTokenID(id)) != id || ParseTokenID("x") != "" || ParseTokenID("") != "" {
		t.Error("ids are not parsed correctly")
	}
}
