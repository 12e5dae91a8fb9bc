package oauth

import (
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

// Clients that send tokens signed with unknown keys must not make the node flood the provider with requests.
func TestUnknownKeysCauseFewFetches(t *testing.T) {
	p := oauthtest.StartProvider(t)
	static := p.Settings()
	static["sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"] = "3600000"
	issuers, err := NewIssuers(static, auth.ReservedNames{})
	if err != nil {
		t.Fatal(err)
	}
	closing := make(chan struct{})
	defer close(closing)
	go issuers[0].Watch(closing, slog.New(slog.DiscardHandler))
	if _, err := issuers.Check(p.Token(t, "kafka", time.Hour)); err != nil {
		t.Fatal(err)
	}
	p.Rotate("unknown")
	token := p.Token(t, "kafka", time.Hour)
	var logins sync.WaitGroup
	for range 2000 {
		logins.Go(func() {
			if _, err := issuers.Check(token); err == nil {
				t.Error("accepted a token signed with an unknown key")
			}
		})
	}
	logins.Wait()
	if fetches, atOnce := p.Fetches(); fetches != 1 || atOnce != 1 {
		t.Errorf("got %d fetches, up to %d at a time; want a single fetch", fetches, atOnce)
	}
}
