package oauth

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

const account = "system:serviceaccount:shop:web"

// apiServer shows its issuer and its keys only to the holder of one token, like kube-apiserver. test/e2e/packages runs the
// real one.
type apiServer struct {
	url, directory string
	elsewhere      string // a host that must never get a request

	mu            sync.Mutex
	issuer, token string
	keys          []byte
	redirects     bool
}

func startAPIServer(t *testing.T, keys []byte) *apiServer {
	s := &apiServer{directory: t.TempDir(), keys: keys}
	s.elsewhere, _ = startTLS(t, func(_ http.ResponseWriter, r *http.Request) { t.Errorf("another host got a request for %s", r.URL) })
	s.issuer = s.elsewhere + "/id/1"
	var certificate []byte
	s.url, certificate = startTLS(t, s.serve)
	writeFile(t, filepath.Join(s.directory, "ca.crt"), certificate)
	s.rotateToken(t, "first.node.token")
	return s
}

func (s *apiServer) serve(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case r.Header.Get("Authorization") != "Bearer "+s.token:
		w.WriteHeader(http.StatusUnauthorized)
	case s.redirects:
		http.Redirect(w, r, s.elsewhere+r.URL.Path, http.StatusFound)
	case r.URL.Path == discoveryPath:
		_ = json.NewEncoder(w).Encode(URLs{Issuer: s.issuer, KeysURL: s.elsewhere + "/keys"})
	case r.URL.Path == "/openid/v1/jwks":
		_, _ = w.Write(s.keys)
	}
}

func (s *apiServer) change(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *apiServer) rotateToken(t *testing.T, token string) {
	s.change(func() { s.token = token })
	writeFile(t, filepath.Join(s.directory, "token"), []byte(token))
}

func (s *apiServer) settings() config.Static {
	return config.Static{kubernetesKey: "gregor", serverKey: s.url, directoryKey: s.directory}
}

func TestServiceAccounts(t *testing.T) {
	t.Parallel()
	company, cluster := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	s := startAPIServer(t, cluster.Keys())
	all := watch(t, company.Settings(), s.settings())
	token := func(subject, audience string) string {
		cluster.SetClaims(map[string]any{"iss": s.issuer, "sub": subject})
		return cluster.Token(t, audience, time.Hour)
	}
	wantLogin(t, all, token(account, "gregor"), account)
	wantLogin(t, all, company.Token(t, "kafka", time.Hour), "alice")
	wantRefusal(t, all, token(account, s.issuer), "audience") // a pod's usual token
	wantRefusal(t, all, token(account, "kafka"), "audience")
	wantRefusal(t, all, token("admin", "gregor"), "the token's issuer is")
	company.SetClaims(map[string]any{"sub": account})
	wantRefusal(t, all, company.Token(t, "kafka", time.Hour), "reserved")

	s.rotateToken(t, "second.node.token")
	cluster.Rotate("second")
	s.change(func() { s.keys = cluster.Keys() })
	old := token(account, "gregor")
	awaitLogin(t, all, old, account)

	s.change(func() { s.issuer = s.elsewhere + "/id/2" })
	awaitLogin(t, all, token(account, "gregor"), account)
	wantRefusal(t, all, old, "the token's issuer is")
}

func TestAPIServerFailuresNameTheCause(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*apiServer){
		"302 Found":               func(s *apiServer) { s.redirects = true },
		"must be a current token": func(s *apiServer) { s.token = "newer" },
		"names no issuer":         func(s *apiServer) { s.issuer = "" },
	} {
		s := startAPIServer(t, oauthtest.StartProvider(t).Keys())
		s.change(func() { change(s) })
		if hasKeys, err := watch(t, s.settings())[0].State(); hasKeys || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestPodFindsItsAPIServer(t *testing.T) {
	s := startAPIServer(t, oauthtest.StartProvider(t).Keys())
	settings := config.Static{kubernetesKey: "gregor", directoryKey: s.directory}
	host, port, _ := net.SplitHostPort(strings.TrimPrefix(s.url, "https://"))
	t.Setenv("KUBERNETES_SERVICE_HOST", host)
	t.Setenv("KUBERNETES_SERVICE_PORT", port)
	if hasKeys, err := watch(t, settings)[0].State(); !hasKeys {
		t.Error(err)
	}
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	if _, err := load(settings); err == nil || !strings.Contains(err.Error(), "not in a pod") {
		t.Errorf("outside a pod: got %v", err)
	}
}
