package cli

import (
	"bytes"
	"context"
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	saslplain "github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/test/harness"
)

// TestSecretsStaySecret uses passwords, keys and tokens in many ways. It then checks that none of them appears in the
// log, the audit log, messages, configs or a metadata dump.
func TestSecretsStaySecret(t *testing.T) {
	t.Parallel()
	h := machine{t, t.TempDir()}
	inHome := func(name string) string { return filepath.Join(h.home, name) }
	write := func(name, text string) string {
		if err := os.WriteFile(inHome(name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return inHome(name)
	}
	read := func(name string) string {
		text, err := os.ReadFile(inHome(name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	node := h.start(0, "--secure", "--log-level", "debug", "--set", "audit.topic=_audit",
		"--set", "sasl.oauthbearer.expected.issuer=http://127.0.0.1", "--set", "sasl.oauthbearer.expected.audience=kafka",
		"--set", "sasl.oauthbearer.jwks.endpoint.url=file://"+write("keys.json", publicKeys), "--set", "ssl.key.password=planted-start")

	const secrets = ".local/share/gregor/secrets/"
	messages := []string{
		h.gregor("user", "create", "alice", "--password-file", write("password", "planted-password")),
		h.gregor("user", "create", "bob", "--dir", inHome("bob"), "-o", "json"),
		h.gregor("topic", "create", "words"),
		h.gregor("user", "list"), h.gregor("cluster", "describe"),
	}
	planted := []string{"planted-", h.password(secrets + "admin.properties"), h.password("bob/java.properties")}
	messages[1] = "" // a new user's password is shown once
	for _, name := range []string{"ca.key", "node.pem"} {
		key, _ := pem.Decode([]byte(read(secrets + name)))
		for line := range strings.Lines(string(pem.EncodeToMemory(&pem.Block{Type: "KEY", Bytes: key.Bytes}))) {
			if !strings.HasPrefix(line, "-----") && len(line) > 30 {
				planted = append(planted, strings.TrimSpace(line))
			}
		}
	}
	for _, arguments := range [][]string{
		{"config", "set", "--broker-defaults", "ssl.keystore.password=planted-config"},
		{"config", "set", "--broker-defaults", "listener.name.x.plain.sasl.jaas.config=planted-jaas"},
	} {
		r := h.run(arguments...)
		if r.status == 0 {
			t.Errorf("stored a secret: %v", arguments)
		}
		messages = append(messages, r.text())
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
	defer cancel()
	other, err := kit.ParseClientProperties(read(secrets + "admin.properties"))
	if err != nil {
		t.Fatal(err)
	}
	other.SASL = nil
	withoutLogin, err := other.Options()
	if err != nil {
		t.Fatal(err)
	}
	for _, login := range []sasl.Mechanism{saslplain.Auth{User: "alice", Pass: "planted-wrong"}.AsMechanism(), oauth.Auth{Token: "planted-token"}.AsMechanism()} {
		client, err := kgo.NewClient(append(withoutLogin, kgo.SASL(login), kgo.RetryTimeout(time.Second))...)
		if err != nil {
			t.Fatal(err)
		}
		if err = client.Ping(ctx); err == nil {
			t.Error("logged in with a wrong secret")
		} else {
			messages = append(messages, err.Error())
		}
		client.Close()
	}
	reader, err := kgo.NewClient(append(h.options(secrets+"admin.properties"), kgo.ConsumeTopics("_audit"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	topic := ""
	for !strings.Contains(topic, "OAUTHBEARER") {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v; read %s", err, topic)
		}
		fetches.EachRecord(func(r *kgo.Record) { topic += string(r.Value) })
	}
	messages = append(messages, h.gregor("config", "get", "--broker", "0"), h.gregor("config", "get", "--broker-defaults"))
	if err := node.Stop(harness.Patience); err != nil {
		t.Error(err)
	}
	audit := read(".local/share/gregor/audit.log")
	for name, text := range map[string]string{
		"the log": node.Log(), "the audit log": audit, "the topic": topic, "messages": strings.Join(messages, "\n"),
		"the dump": h.gregor("dump", inHome(".local/share/gregor/metadata")),
	} {
		if text == "" {
			t.Errorf("%s: empty", name)
		}
		for _, secret := range planted {
			if at := strings.Index(text, secret); at >= 0 {
				t.Errorf("%s: contains a secret: …%s…", name, text[max(0, at-100):min(len(text), at+100)])
			}
		}
	}
	for _, want := range []string{`"type":"gregor.authentication"`, `"type":"gregor.change"`, `"api":"AlterUserScramCredentials"`, `"Name":"alice"`} {
		if !strings.Contains(audit, want) || !strings.Contains(topic, want) {
			t.Errorf("the audit log lacks %s:\n%s", want, audit)
		}
	}
	if strings.Count(audit, "\n") < bytes.Count([]byte(topic), []byte("\n")) {
		t.Error("the topic has more entries than the file")
	}
}

// publicKeys is the key set of an OAuth provider. The key is from RFC 7517, appendix A.1.
const publicKeys = `{"keys":[{"kty":"EC","crv":"P-256","use":"sig","kid":"1",
	"x":"MKBCTNIcKUSDii11ySs3526iDZ8AiTo7Tu6KPAqv7D4","y":"4Etl6SRW2YiLUrN5vfvVHuhp7x8PxltmWWlbbM4IFyM"}]}`

// password returns the password in a Java properties file.
func (h machine) password(file string) string {
	text, err := os.ReadFile(filepath.Join(h.home, file))
	if err != nil {
		h.t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), `password="`)
	password, _, ok := strings.Cut(rest, `"`)
	if !ok || password == "" {
		h.t.Fatalf("%s has no password", file)
	}
	return password
}
