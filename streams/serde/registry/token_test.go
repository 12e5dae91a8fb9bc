package registry_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/gregorhq/gregor/streams/serde/registry"
)

func TestClientFileSuppliesAToken(t *testing.T) {
	_, forward := startRegistry(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer a.new.token" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	defer server.Close()
	dir := t.TempDir()
	settings := "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\nsasl.oauthbearer.token.endpoint.url=file://" + dir + "/token"
	check(t, os.WriteFile(dir+"/java.properties", []byte(settings), 0o600))
	check(t, os.WriteFile(dir+"/token", []byte("an.old.token"), 0o600))
	c := registry.Config{URL: server.URL, ClientFile: dir + "/java.properties"}
	expectUnavailable(t, numbers(t.Context(), t, c), "401")
	serde := numbers(t.Context(), t, c)
	check(t, os.WriteFile(dir+"/token", []byte("a.new.token"), 0o600))
	expectWorks(t, serde)
}
