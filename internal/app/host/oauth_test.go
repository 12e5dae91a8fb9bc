package host_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestLoginWithToken(t *testing.T) {
	t.Parallel()
	p := oauthtest.StartProvider(t)
	d := apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: p.Settings()})
	try := func(a oauth.Auth) error {
		return apptest.Ping(t, d.Addresses()[0].String(), kgo.SASL(a.AsMechanism()))
	}
	if err := try(oauth.Auth{Token: p.Token(t, "kafka", time.Hour), Extensions: map[string]string{"traceId": "1"}}); err != nil {
		t.Error(err)
	}
	for name, a := range map[string]oauth.Auth{
		"other audience": {Token: p.Token(t, "other", time.Hour)}, "expired": {Token: p.Token(t, "kafka", -time.Hour)},
		"not a token": {Token: "x"}, "other user": {Token: p.Token(t, "kafka", time.Hour), Zid: "bob"},
	} {
		if err := try(a); err == nil {
			t.Errorf("%s: the node accepted the token", name)
		}
	}
	old := p.Token(t, "kafka", time.Hour)
	p.Rotate("second")
	if err := try(oauth.Auth{Token: p.Token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("with a new key: %v", err)
	}
	if err := try(oauth.Auth{Token: old}); err == nil {
		t.Error("the node accepted a token signed with a key that the provider has removed")
	}
	p.SetDown(true)
	if err := try(oauth.Auth{Token: p.Token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("while the provider is down: %v", err)
	}
	p.Rotate("third")
	if err := try(oauth.Auth{Token: p.Token(t, "kafka", time.Hour)}); err == nil {
		t.Error("the node accepted a token signed with an unknown key")
	}
	p.SetDown(false)
	if err := try(oauth.Auth{Token: p.Token(t, "kafka", time.Hour)}); err != nil {
		t.Errorf("when the provider is back: %v", err)
	}
}
