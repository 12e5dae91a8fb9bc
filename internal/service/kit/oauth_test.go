package kit

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEachLoginReadsTheTokenFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "my token")
	write := func(token string) {
		if err := os.WriteFile(file, []byte(token+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("a.first.token")
	c, err := ParseClientProperties(`security.protocol=SASL_SSL
sasl.mechanism=OAUTHBEARER
sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;
sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler
sasl.oauthbearer.token.endpoint.url=file://` + strings.ReplaceAll(file, " ", "%20"))
	if err != nil {
		t.Fatal(err)
	}
	mechanism, err := c.SASL.Login()
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{"a.first.token", "a.second.token"} {
		write(token)
		if _, message, err := mechanism.Authenticate(t.Context(), ""); !strings.Contains(string(message), "Bearer "+token+"\x01") {
			t.Errorf("got %q, %v; want %s", message, err, token)
		}
	}
	write("root:x:0:0")
	if _, _, err := mechanism.Authenticate(t.Context(), ""); err == nil || strings.Contains(err.Error(), "root:") {
		t.Errorf("a file without a token: got %v", err)
	}
}
