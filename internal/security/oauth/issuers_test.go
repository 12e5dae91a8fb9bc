package oauth

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"log"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

// load returns the issuers of a listener with all these settings.
func load(settings ...config.Static) (Issuers, error) {
	all := config.Static{"sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": "1", "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": "5"}
	for _, s := range settings {
		maps.Copy(all, s)
	}
	if _, err := all.Check(); err != nil {
		return nil, err
	}
	return NewIssuers(all, auth.ReservedNames{Issuers: len(all.Issuers()) > 0, ServiceAccounts: TrustsKubernetes(all)})
}

// watch is like load, but keeps the keys current. It returns once each issuer has answered or failed.
func watch(t *testing.T, settings ...config.Static) Issuers {
	t.Helper()
	all, err := load(settings...)
	if err != nil {
		t.Fatal(err)
	}
	for _, issuer := range all {
		first := issuer.fetched
		go issuer.Watch(t.Context().Done(), slog.New(slog.DiscardHandler))
		<-first
	}
	return all
}

func named(name, issuer string) config.Static {
	return config.Static{config.IssuerKey(name, issuerKey): issuer, config.IssuerKey(name, audienceKey): "kafka"}
}

// login returns the user and the groups of a token, or the reason for its refusal.
func login(all Issuers, token string) string {
	bearer, err := all.Check(token)
	if err != nil {
		return "refused: " + err.Error()
	}
	return strings.Join(append([]string{bearer.User}, bearer.Groups.Names()...), " ")
}

func wantLogin(t *testing.T, all Issuers, token, want string) {
	t.Helper()
	if got := login(all, token); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func wantRefusal(t *testing.T, all Issuers, token, reason string) {
	t.Helper()
	if got := login(all, token); !strings.HasPrefix(got, "refused") || !strings.Contains(got, reason) {
		t.Errorf("got %s, want a refusal with %q", got, reason)
	}
}

// awaitLogin repeats a login, like a client, until it has the wanted result.
func awaitLogin(t *testing.T, all Issuers, token, want string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); login(all, token) != want && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
	wantLogin(t, all, token, want)
}

func writeFile(t *testing.T, name string, data []byte) string {
	t.Helper()
	if err := os.WriteFile(name+".new", data, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(name+".new", name); err != nil {
		t.Fatal(err)
	}
	return name
}

// startTLS starts a server whose certificate the system does not trust, and returns that certificate.
func startTLS(t *testing.T, handler http.HandlerFunc) (url string, certificate []byte) {
	server := httptest.NewUnstartedServer(handler)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	return server.URL, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
}

func TestIssuersCannotProveEachOthersNames(t *testing.T) {
	t.Parallel()
	company, partner, stranger := oauthtest.StartProvider(t), oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	all := watch(t, company.Settings(), named("partner", partner.URL), config.Static{
		groupsKey: "groups", "issuer.partner." + groupsKey: "teams", "issuer.partner." + audienceKey: "events"})
	type claims = map[string]any
	ours := func(c claims) string { company.SetClaims(c); return company.Token(t, "kafka", time.Hour) }
	theirs := func(c claims) string { partner.SetClaims(c); return partner.Token(t, "events", time.Hour) }

	wantLogin(t, all, ours(claims{"groups": []string{"ops"}}), "alice ops")
	wantLogin(t, all, theirs(claims{"teams": []string{"ops"}, "groups": []string{"other"}}), "issuer:partner:alice issuer:partner:ops")
	wantLogin(t, all, theirs(claims{"sub": "issuer:other:bob"}), "issuer:partner:issuer:other:bob")
	for _, name := range []string{"partner:alice", "issuer:alice", "system:serviceaccount:shop:web"} {
		wantLogin(t, all, ours(claims{"sub": name}), name)
	}
	wantRefusal(t, all, ours(claims{"sub": "issuer:partner:alice"}), "reserved")
	wantRefusal(t, all, ours(claims{"sub": "ANONYMOUS"}), "reserved")
	wantRefusal(t, all, ours(claims{"sub": "issuer:removed:alice"}), "reserved")
	wantRefusal(t, all, ours(claims{"groups": []string{"issuer:partner:ops"}}), "reserved")
	wantRefusal(t, all, theirs(claims{"aud": "kafka"}), "audience")
	wantRefusal(t, all, stranger.Token(t, "kafka", time.Hour), "the token's issuer is")
	wantRefusal(t, all, theirs(claims{"iss": company.URL, "aud": "kafka"}), "not signed with a key")
}

func TestNamedIssuerInheritsNoClaims(t *testing.T) {
	t.Parallel()
	company, partner := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	all := watch(t, company.Settings(), named("partner", partner.URL),
		config.Static{groupsKey: "groups", "sasl.oauthbearer.sub.claim.name": "email", keysKey: company.URL + "/keys"})
	partner.SetClaims(map[string]any{"groups": []string{"ops"}, "email": "a@example.com"})
	wantLogin(t, all, partner.Token(t, "kafka", time.Hour), "issuer:partner:alice")
}

func TestIssuersWithTheSameClaimHaveTheirOwnKeys(t *testing.T) {
	t.Parallel()
	const shared = "https://kubernetes.default.svc.cluster.local"
	east, west := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	all := watch(t, named("east", shared), named("west", shared),
		config.Static{"issuer.east." + keysKey: east.URL + "/keys", "issuer.west." + keysKey: west.URL + "/keys"})
	east.SetClaims(map[string]any{"iss": shared})
	west.SetClaims(map[string]any{"iss": shared})
	wantLogin(t, all, east.Token(t, "kafka", time.Hour), "issuer:east:alice")
	wantLogin(t, all, west.Token(t, "kafka", time.Hour), "issuer:west:alice")
	west.Rotate("second")
	awaitLogin(t, all, west.Token(t, "kafka", time.Hour), "issuer:west:alice")
}

func TestOutageAffectsOneIssuer(t *testing.T) {
	t.Parallel()
	company, partner := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	partner.SetDown(true)
	all := watch(t, company.Settings(), named("partner", partner.URL))
	company.Rotate("second")
	awaitLogin(t, all, company.Token(t, "kafka", time.Hour), "alice")
	old := partner.Token(t, "kafka", time.Hour)
	wantRefusal(t, all, old, "503 Service Unavailable")
	partner.SetDown(false)
	awaitLogin(t, all, old, "issuer:partner:alice")
	partner.Rotate("second")
	awaitLogin(t, all, partner.Token(t, "kafka", time.Hour), "issuer:partner:alice")
	wantRefusal(t, all, old, "not signed with a key")
}

// The issuer ends with a slash, like that of Entra ID's v1 tokens.
func TestIssuerWithPrivateCA(t *testing.T) {
	t.Parallel()
	p := oauthtest.StartProvider(t)
	url, certificate := startTLS(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/tenant" + discoveryPath:
			_ = json.NewEncoder(w).Encode(URLs{Issuer: "https://" + r.Host + "/tenant/", KeysURL: "https://" + r.Host + "/keys"})
		case "/keys":
			_, _ = w.Write(p.Keys())
		}
	})
	ca := writeFile(t, filepath.Join(t.TempDir(), "ca.pem"), certificate)
	all := watch(t, named("", url+"/tenant/"), named("other", url+"/other"), config.Static{caKey: ca})
	p.SetClaims(map[string]any{"iss": url + "/tenant/"})
	wantLogin(t, all, p.Token(t, "kafka", time.Hour), "alice")
	if _, err := all[1].State(); err == nil || !strings.Contains(err.Error(), "put that CA in issuer.other."+caKey) {
		t.Errorf("an issuer without a CA file: got %v", err)
	}
}

func TestIssuerSettings(t *testing.T) {
	t.Parallel()
	const url = "https://127.0.0.1:1"
	dir := t.TempDir()
	for _, c := range []struct {
		settings config.Static
		want     string
	}{
		{nil, "issuer.a"},
		{named("", url+"/b"), "default issuer.a"},
		{config.Static{"issuer.b." + issuerKey: url + "/b", "issuer.b." + audienceKey: "x", namesKey: "b"}, "issuer.b"},
		{config.Static{namesKey: "b"}, `names the issuer "b"`},
		{config.Static{"issuer.b." + issuerKey: url}, "needs issuer.b." + issuerKey + " and issuer.b." + audienceKey},
		{config.Static{groupsKey: "groups"}, "needs " + issuerKey},
		{named("b", url), "accept the same tokens"},
		{named("b", "example.com"), "issuer.b." + issuerKey + `: "example.com" is not an https:// URL`},
		{named("a:b", url), "invalid issuer name"},
		{config.Static{"issuer.a.sasl.oauthbearer.ca.fil": "x"}, "issuer.a." + caKey},
		{config.Static{"issuer.a.sasl.oauthbearer.clock.skew.seconds": "1"}, "cannot be set for one issuer"},
		{config.Static{"issuer.a." + groupsKey: "$."}, "invalid groups claim"},
		{config.Static{"issuer.a." + caKey: dir + "/missing"}, "no such file"},
		{config.Static{"issuer.a." + caKey: writeFile(t, dir+"/text", []byte("text"))}, "neither PEM"},
		{config.Static{kubernetesKey: "gregor", serverKey: "http://127.0.0.1:1", directoryKey: dir}, "must be an https:// URL"},
		{config.Static{kubernetesKey: "gregor", serverKey: url, directoryKey: dir}, "mount it in the pod"},
	} {
		all, err := load(named("a", url), c.settings)
		var labels []string
		for _, issuer := range all {
			labels = append(labels, issuer.Label())
		}
		if err == nil && strings.Join(labels, " ") != c.want || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v: got %v, %v; want %s", c.settings, labels, err, c.want)
		}
	}
}
