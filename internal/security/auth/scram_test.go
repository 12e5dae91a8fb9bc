package auth

import (
	"crypto/pbkdf2"
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func newCredential(t testing.TB, m Mechanism, password string) Credential {
	c, err := NewCredential(m, password, []byte("salt of 16 bytes"), MinIterations)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// The test logs in with franz-go's SCRAM client, which also verifies the server's proof.
func TestScramWithClient(t *testing.T) {
	for _, m := range []Mechanism{ScramSHA256, ScramSHA512} {
		known := newCredential(t, m, "pässword")
		for _, test := range []struct {
			name       string
			credential Credential
			auth       scram.Auth
			want       error
		}{
			{"user", known, scram.Auth{User: "a=b,ü", Pass: "pässword"}, nil},
			{"token", known, scram.Auth{User: "token", Pass: "pässword", IsToken: true}, nil},
			{"identity", known, scram.Auth{Zid: "bob", User: "bob", Pass: "pässword"}, nil},
			{"wrong password", known, scram.Auth{User: "bob", Pass: "password"}, ErrCredentials},
			{"unknown user", UnknownUser(m, []byte("secret"), "bob", SaltSize, MinIterations), scram.Auth{User: "bob", Pass: "pässword"}, ErrCredentials},
		} {
			t.Run(m.String()+" "+test.name, func(t *testing.T) {
				client := test.auth.AsSha256Mechanism()
				if m == ScramSHA512 {
					client = test.auth.AsSha512Mechanism()
				}
				session, first, err := client.Authenticate(t.Context(), "")
				if err != nil {
					t.Fatal(err)
				}
				login, err := StartScram(first)
				if err != nil || login.User != test.auth.User || login.Token != test.auth.IsToken {
					t.Fatalf("%+v, %v", login, err)
				}
				_, last, err := session.Challenge(login.Challenge(test.credential, [NonceSize]byte{1}))
				if err != nil {
					t.Fatal(err)
				}
				response, err := login.Finish(last)
				if !errors.Is(err, test.want) {
					t.Fatalf("got %v, want %v", err, test.want)
				}
				if err == nil {
					if done, _, err := session.Challenge(response); !done || err != nil {
						t.Error(done, err)
					}
				}
			})
		}
	}
}

// The messages are the example from RFC 7677.
func TestScramExample(t *testing.T) {
	salt, _ := base64.StdEncoding.DecodeString("W22ZaJ0SNY7soEsUEjb6gQ==")
	c, err := NewCredential(ScramSHA256, "pencil", salt, 4096)
	if err != nil {
		t.Fatal(err)
	}
	login, err := StartScram([]byte("n,,n=user,r=rOprNGfwEbeRWgbNEkqO"))
	if err != nil {
		t.Fatal(err)
	}
	challenge := string(login.Challenge(c, [NonceSize]byte{}))
	const nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	login.challenge, login.nonce = strings.Replace(challenge, login.nonce, nonce, 1), nonce
	if want := "r=" + nonce + ",s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"; login.challenge != want {
		t.Errorf("got challenge %s, want %s", login.challenge, want)
	}
	response, err := login.Finish([]byte("c=biws,r=" + nonce + ",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="))
	if want := "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="; string(response) != want || err != nil {
		t.Errorf("got %s, %v, want %s", response, err, want)
	}
}

func TestFirstScramMessage(t *testing.T) {
	for message, want := range map[string]string{ // the user name, or empty if the message is invalid
		"n,,n=bob,r=x": "bob", "y,,n=bob,r=x": "bob", "n,a=bob,n=bob,r=x": "bob", "n,,n=a=2Cb=3D,r=x": "a,b=", "n,,n=bob,r=x,k=v": "bob",
		"": "", "n": "", "n,,": "", "n,,n=bob": "", "n,,n=,r=x": "", "n,,n=bob,r=": "", "n,,r=x,n=bob": "", "n,,n=bob,r=x y": "", "n,,n=bob,r=é": "",
		"p=tls-unique,,n=bob,r=x": "", "x,,n=bob,r=x": "", "n,a=eve,n=bob,r=x": "", "n,a=,n=bob,r=x": "", "n,bob,n=bob,r=x": "",
		"n,,n=a=b,r=x": "", "n,,n=a=2c,r=x": "", "n,,n=a=,r=x": "", "n,,n=a\x00,r=x": "", "n,,n=\xff,r=x": "",
		"n,,m=k,n=bob,r=x": "", "n,,n=bob,r=x,m=k": "", "n,,n=bob,r=x,k": "", "n,,n=" + strings.Repeat("a", maxMessage) + ",r=x": "",
	} {
		login, err := StartScram([]byte(message))
		if err == nil && login.User != want || (err == nil) != (want != "") {
			t.Errorf("%.40q: got %+v, %v", message, login, err)
		}
	}
}

// prove returns the SCRAM client proof for a password. text is the message to sign (the AuthMessage of RFC 5802).
func prove(t testing.TB, c Credential, password, text string) string {
	salted, err := pbkdf2.Key(c.Mechanism.newHash, password, c.Salt, c.Iterations, c.Mechanism.newHash().Size())
	if err != nil {
		t.Fatal(err)
	}
	proof := c.Mechanism.hmac(salted, "Client Key")
	subtle.XORBytes(proof, proof, c.Mechanism.hmac(c.StoredKey, text))
	return base64.StdEncoding.EncodeToString(proof)
}

func TestLastScramMessage(t *testing.T) {
	c := newCredential(t, ScramSHA256, "secret")
	for _, test := range []struct {
		name, message string // N stands for the nonce in the server's message, and P for the correct proof
		want          error
	}{
		{"correct", "c=biws,r=N,p=P", nil},
		{"extension", "c=biws,r=N,k=v,p=P", nil},
		{"doubled nonce from librdkafka before 2.6.1", "c=biws,r=clientN,p=P", nil},
		{"other nonce", "c=biws,r=client,p=P", errScram},
		{"tripled nonce", "c=biws,r=clientclientN,p=P", errScram},
		{"other binding", "c=eSws,r=N,p=P", errScram},
		{"no binding", "r=N,p=P", errScram},
		{"no proof", "c=biws,r=N", errScram},
		{"short proof", "c=biws,r=N,p=AAAA", errScram},
		{"invalid proof", "c=biws,r=N,p=P!", errScram},
		{"wrong proof", "c=biws,r=N,p=" + base64.StdEncoding.EncodeToString(make([]byte, 32)), ErrCredentials},
		{"too large", "c=biws,r=N,k=" + strings.Repeat("v", maxMessage) + ",p=P", errScram},
		{"empty", "", errScram},
	} {
		login, err := StartScram([]byte("n,,n=bob,r=client"))
		if err != nil {
			t.Fatal(err)
		}
		login.Challenge(c, [NonceSize]byte{})
		message := strings.Replace(test.message, "N", login.nonce, 1)
		signed, _, _ := strings.Cut(message, ",p=")
		proof := prove(t, c, "secret", login.first+","+login.challenge+","+signed)
		_, err = login.Finish([]byte(strings.Replace(message, "p=P", "p="+proof, 1)))
		if !errors.Is(err, test.want) {
			t.Errorf("%s: got %v, want %v", test.name, err, test.want)
		}
	}
}

func FuzzScram(f *testing.F) {
	f.Add([]byte("n,,n=bob,r=x"), []byte("c=biws,r=xAAAAAAAAAAAAAAAAAAAAAAAA,p=AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="))
	f.Add([]byte("y,a=a=2C,n=a=2C,r=x,tokenauth=true"), []byte("c=eSxhPWE9MkMs,r=xxAAAAAAAAAAAAAAAAAAAAAAAA,k=v,p=AAAA"))
	f.Fuzz(func(t *testing.T, first, last []byte) {
		login, err := StartScram(first)
		if err != nil {
			return
		}
		if login.User == "" || !utf8.ValidString(login.User) {
			t.Errorf("user %q", login.User)
		}
		login.Challenge(UnknownUser(ScramSHA256, nil, login.User, SaltSize, MinIterations), [NonceSize]byte{})
		if response, err := login.Finish(last); err == nil {
			t.Errorf("the login succeeded: %s", response)
		}
	})
}
