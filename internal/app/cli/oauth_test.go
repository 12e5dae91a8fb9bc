package cli

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/security/oauth/oauthtest"
)

func TestCommandsLogInWithATokenFile(t *testing.T) {
	t.Parallel()
	company, partner := oauthtest.StartProvider(t), oauthtest.StartProvider(t)
	c := apptest.Secure(t, "")
	settings := company.Settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["issuer.partner.sasl.oauthbearer.expected.issuer"] = partner.URL
	c.Static["issuer.partner.sasl.oauthbearer.expected.audience"] = "kafka"
	partner.SetDown(true)
	d := apptest.StartHTTP(t, c)
	login := apptest.AdminLogin(t, d)
	admin, user := newShell(t), newShell(t)
	admin.set("GREGOR_CLIENT", d.AdminSettings())
	user.set("GREGOR_REGISTRY", d.Web.URL()+"/registry")
	admin.want("topic create orders -p 1", 0)
	admin.want("user allow alice --produce orders", 0)
	admin.want("user create issuer:partner:alice --password-file "+d.AdminSettings(), 1, "reserved")

	file := filepath.Join(t.TempDir(), "token")
	create := "context create pod -b " + login.Bootstrap[0] + " --ca " + login.TLS.CA + " --token-file " + file
	user.want(create, 2, "no such file")
	apptest.WriteFile(t, file, "password\n")
	user.want(create, 2, "must contain one JWT")
	apptest.WriteFile(t, file, "\ufeff"+company.Token(t, "kafka", time.Hour)+"\r\n")
	user.want(create+" --user bob --password-env X", 2, "either --user or --token-file")
	user.want(create, 0)
	user.want("produce orders one", 0)
	user.want("schema list", 0)

	const outage = "cannot fetch the keys of the token issuer "
	reports := func(wanted bool) {
		admin.within(time.Minute, func(r result) bool { return strings.Contains(r.stdout, outage+partner.URL) == wanted }, "status", "-o", "json")
	}
	reports(true)
	_, page := apptest.Get(t, apptest.WebClient(t, d), d.Web.URL()+"/metrics", host.AdminUser, login.SASL.Password)
	contains(t, page, `gregor_token_issuer_up{issuer="default",listener="SASL_SSL"} 1`,
		`gregor_token_issuer_up{issuer="issuer.partner",listener="SASL_SSL"} 0`)
	partner.SetDown(false)
	reports(false)

	apptest.WriteFile(t, file, partner.Token(t, "kafka", time.Hour))
	user.want("produce orders two", 1, "TOPIC_AUTHORIZATION_FAILED")
	admin.want("user allow issuer:partner:alice --produce orders", 0)
	user.want("produce orders two", 0)
	partner.SetClaims(map[string]any{"sub": host.AdminUser})
	apptest.WriteFile(t, file, partner.Token(t, "kafka", time.Hour))
	user.want("topic create mine", 1)
	apptest.WriteFile(t, file, company.Token(t, "kafka", -time.Hour))
	user.want("topic list", 1, "the token has expired")
	user.want("schema list", 1)
}
