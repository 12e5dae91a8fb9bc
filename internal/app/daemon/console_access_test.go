package daemon

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"maps"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/service/console"
)

// TestOtherSitesCannotUseTheConsole checks the protection against CSRF and DNS rebinding.
func TestOtherSitesCannotUseTheConsole(t *testing.T) {
	b := startConsole(t, "console.hosts=kafka.example.org")
	for _, other := range []*browser{b.with("Sec-Fetch-Site", "cross-site"), b.with("Sec-Fetch-Site", "same-site"),
		b.with("Origin", "http://evil.example")} {
		other.want("POST /v1/topics", `{"name":"t"}`, "403")
		other.want("GET /v1/topics", "", "403")
	}
	b.with("Content-Type", "text/plain").want("POST /v1/topics", `{"name":"t"}`, "415") // a form in an old browser
	b.with("Host", "rebound.example", "Sec-Fetch-Site", "same-origin").want("GET /v1/topics", "", "421", "console.hosts")
	for _, path := range []string{"/v1/topics", "/registry/subjects"} {
		b.with("Host", "kafka.example.org:9464", "Sec-Fetch-Site", "same-origin").want("GET "+path, "", "200")
	}
	b.want("GET /v1/topics", "", `"total":0`)
}

// logIn logs in, and returns a browser that sends the session cookie.
func (b *browser) logIn(user, password string) *browser {
	b.t.Helper()
	response := b.open("POST /v1/session", fmt.Sprintf(`{"user":%q,"password":%q}`, user, password))
	cookies := response.Cookies()
	if response.StatusCode != http.StatusOK || len(cookies) != 1 {
		b.t.Fatalf("log in as %s: %s", user, response.Status)
	}
	if c := cookies[0]; !c.HttpOnly || !c.Secure || c.SameSite != http.SameSiteLaxMode ||
		!strings.HasPrefix(c.Name, "__Host-") {
		b.t.Errorf("cookie %v", c)
	}
	return b.with("Cookie", cookies[0].Name+"="+cookies[0].Value)
}

// startSecureConsole returns a browser without a login, and one that is logged in as the admin. The user ann has the
// password "secret".
func startSecureConsole(t *testing.T) (stranger, admin *browser) {
	c := secure(t, "")
	c.Static["connection.failed.authentication.delay.ms"] = "0"
	d := startHTTP(t, c)
	password, err := d.secrets.adminPassword()
	if err != nil {
		t.Fatal(err)
	}
	stranger = &browser{t: t, d: d, web: webClient(t, d)}
	admin = stranger.logIn(AdminUser, password)
	admin.want("POST /v1/users", `{"name":"ann","password":"secret"}`, "200", "java.properties", "BEGIN CERTIFICATE")
	return stranger, admin
}

func TestSessions(t *testing.T) {
	stranger, admin := startSecureConsole(t)
	stranger.want("GET /v1/topics", "", "401", "login_required")
	stranger.want("POST /v1/session", `{"user":"ann","password":"Secret"}`, "401")
	stranger.with("Sec-Fetch-Site", "cross-site").want("POST /v1/session", `{"user":"ann","password":"secret"}`, "403")
	page := stranger.with("X-Requested-With", "console")
	if page.open("GET /registry/subjects", "").Header.Get("WWW-Authenticate") != "" {
		t.Error("the response has a WWW-Authenticate header, so the browser would show its own login dialog")
	}
	ann := stranger.logIn("ann", "secret")
	ann.want("GET /v1/session", "", `"user":"ann"`, `"can_log_out":true`, `"may":[]`)
	ann.want("GET /registry/subjects", "", "200")
	stranger.want("GET /v1/session", "", "401") // on a connection that ann has used
	admin.want("GET /v1/audit", "", "A login from 127.0.0.1 failed", "admin created the user ann")

	access, encode := stranger.d.http.access, base64.RawURLEncoding.EncodeToString
	name, value, _ := strings.Cut(ann.header[1], "=")
	parts := strings.Split(value, ".")
	for what, forged := range map[string]string{
		"another user":   encode([]byte(AdminUser)) + "." + parts[1] + "." + parts[2],
		"a later expiry": parts[0] + ".9" + parts[1] + "." + parts[2], "no signature": parts[0] + "." + parts[1] + ".",
		"an unknown user": encode([]byte("eve")) + "." + parts[1] + ".", "nothing": "",
		"a past expiry": access.sign("ann", time.Now().Unix()-1, byPassword),
	} {
		if got := stranger.with("Cookie", name+"="+forged).text("GET /v1/session", ""); !strings.HasPrefix(got, "401") {
			t.Errorf("a cookie with %s: %s", what, got)
		}
	}
	old := stranger.with("Cookie", name+"="+access.sign("ann", time.Now().Unix()+60, byPassword))
	if cookies := old.open("GET /v1/session", "").Cookies(); len(cookies) != 1 || cookies[0].MaxAge < 3600 {
		t.Errorf("an old session was not renewed: %v", cookies)
	}
	if cookies := ann.open("DELETE /v1/session", "").Cookies(); len(cookies) != 1 || cookies[0].MaxAge >= 0 {
		t.Errorf("logging out did not delete the cookie: %v", cookies)
	}

	admin.want("POST /v1/topics", `{"name":"t"}`, "200")
	admin.want("POST /v1/access/allow", `{"principal":"User:ann","consume":["t"]}`, "200")
	live, last := bufio.NewScanner(ann.open("GET /v1/topics/t/records?order=live", "").Body), ""
	admin.want("POST /v1/users", `{"name":"ann","password":"secret","replace":true}`, "200")
	for live.Scan() {
		last = live.Text()
	}
	if !strings.Contains(last, "login_required") {
		t.Errorf("after a password change, the stream ended with %s", last)
	}
	ann.want("GET /v1/session", "", "401")
}

func TestConsoleFollowsACLs(t *testing.T) {
	stranger, admin := startSecureConsole(t)
	for _, topic := range []string{"orders", "salaries"} {
		admin.want("POST /v1/topics", `{"name":"`+topic+`"}`, "200")
		admin.want("POST /v1/topics/"+topic+"/records", `{"value":{"text":"x"}}`, "200")
	}
	admin.want("POST /registry/subjects/salaries-value/versions", `{"schema":"\"int\""}`, "200")
	admin.until("GET /v1/find?q=salaries", "salaries-value")
	admin.want("POST /v1/roles", `{"name":"sales"}`, "200")
	admin.want("PUT /v1/roles/sales/members/ann", "", "200")
	admin.want("POST /v1/access/allow", `{"principal":"Role:sales","consume":["ord*"]}`,
		"gregor role allow sales --consume 'ord*'")
	ann := stranger.logIn("ann", "secret")
	for _, path := range []string{"topics", "find", "changes", "nodes", "problems", "cluster"} {
		if got := ann.want("GET /v1/"+path, "", "200"); strings.Contains(got, "salaries") ||
			strings.Contains(got, "604800000") {
			t.Errorf("%s shows too much: %s", path, got)
		}
	}
	ann.want("GET /v1/topics/orders/records", "", `"text":"x"`)
	for _, request := range []string{"GET topics/salaries", "GET topics/salaries/records",
		"GET topics/salaries/records/0/0",
		"GET topics/salaries/download", "GET topics/salaries/histogram", "GET series?name=records_in&topic=salaries",
		"GET topics/orders/config", "GET groups/g", "GET series?name=cpu", "GET clients", "GET users", "GET acls",
		"GET audit",
		"DELETE topics/orders", "DELETE topics/orders/records?before=end", "POST topics/orders/records",
		"POST topics/orders/replay", "PUT roles/admin/members/ann", "DELETE users/admin", "POST leaders/elect"} {
		ann.want(strings.Replace(request, " ", " /v1/", 1), "{}", "403")
	}
	ann.want("POST /v1/access/allow", `{"principal":"User:ann","consume":["*"]}`, "403")
	ann.want("GET /v1/topics/salaries/records", "", "you may not read the topic salaries",
		"gregor user allow ann --consume salaries")

	admin.want("GET /v1/users/ann", "", `"roles":["sales"]`, `"right":"read=salaries"`)
	admin.want("GET /v1/access/explain?user=ann&right=read=orders", "",
		"because Role:sales may read any topic that starts with ord")
	admin.want("GET /v1/access/explain?user=ann&right=write=orders", "", "no ACL allows it",
		"gregor user allow ann --produce orders")
	admin.want("POST /v1/access/deny", `{"principal":"User:ann","consume":["orders"]}`, "200")
	admin.want("GET /v1/access/explain?user=ann&right=read=orders", "", `"allowed":false`,
		"gregor user revoke ann --right read=orders")
	ann.want("GET /v1/topics/orders/records", "", "403")
	admin.want("POST /v1/access/revoke", `{"principal":"User:ann"}`, "400", "missing rights")
	admin.want("POST /v1/access/revoke", `{"principal":"User:ann","rights":["read=orders"]}`, "200")
	ann.want("GET /v1/topics/orders/records", "", "200")
	admin.want("GET /v1/audit?by=admin&on=salaries", "", "admin created salaries")
	fetch[console.List[console.Role]](admin, "GET /v1/roles", "")
	if !fetch[console.UserDetail](admin, "GET /v1/users/admin", "").Super {
		t.Error("the admin is not shown as a super user")
	}
}

func TestLoginThroughProvider(t *testing.T) {
	p, c, secret := startProvider(t), secure(t, ""), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("hush\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	settings := p.settings()
	delete(settings, "listeners")
	maps.Copy(c.Static, settings)
	c.Static["console.oidc.client.id"], c.Static["console.oidc.client.secret.file"] = "console", secret
	d := startHTTP(t, c)
	newBrowser := func() *browser {
		b := &browser{t: t, d: d, web: webClient(t, d)}
		b.web.Jar, _ = cookiejar.New(nil)
		return b
	}
	alice := newBrowser()
	alice.want("GET /v1/session", "", "401")
	if page := alice.open("GET /login/start?page=/topics%3Fq=a", "").Request.URL.RequestURI(); page != "/topics?q=a" {
		t.Errorf("the login ended at %s", page)
	}
	alice.want("GET /v1/session", "", `"user":"alice"`, `"can_log_out":true`, `"may":[]`)
	alice.want("DELETE /v1/session", "", "204")
	alice.want("GET /v1/session", "", "401")

	// An attacker must not be able to complete a login in the victim's browser (login CSRF), or to complete one with
	// an authorization code that was issued for a different login.
	attacker, victim := newBrowser(), newBrowser()
	attacker.web.CheckRedirect = func(r *http.Request, _ []*http.Request) error {
		if r.URL.Path == "/login/callback" {
			return http.ErrUseLastResponse
		}
		return nil
	}
	callback := "GET " + strings.TrimPrefix(attacker.open("GET /login/start", "").Header.Get("Location"), d.HTTPURL())
	victim.want(callback, "", "400", "log in again")
	attacker.want(strings.Replace(callback, "code=", "code=x", 1), "", "403")
	attacker.want("GET /v1/session", "", "401")

	victim.with("Authorization", "Bearer "+p.token(t, "kafka", time.Minute)).want("GET /v1/session", "", `"user":"alice"`)
	victim.with("Authorization", "Bearer "+p.token(t, "console", time.Minute)).want("GET /v1/session", "", "401")
}

func TestMaskedFieldsStayHidden(t *testing.T) {
	b := startConsole(t, "console.mask=payments:value.card,*:headers.token")
	b.want("POST /v1/topics", `{"name":"payments","partitions":1}`, "200")
	b.want("POST /registry/subjects/payments-value/versions",
		`{"schema":"{\"type\":\"record\",\"name\":\"P\",\"fields\":[{\"name\":\"card\",\"type\":\"string\"}]}"}`, "200")
	for _, format := range []string{"json", "schema"} {
		b.want("POST /v1/topics/payments/records", `{"value":{"format":"`+format+`","text":"{\"card\":\"secret\"}"},`+
			`"headers":[{"key":"token","value":"secret"}]}`, "200")
	}
	const gzipped = "H4sIAAAAAAACA6tWSk4sSlGyUipOTS5KLVGqBQADkyAWEQAAAA==" // the same JSON
	b.want("POST /v1/topics/payments/records", `{"value":{"format":"base64","text":"`+gzipped+`"}}`, "200")
	for _, path := range []string{"records?columns=value.card,headers.token", "records/0/1", "records/0/2",
		"records/0/0/value", "download", "download?format=csv"} {
		if got := b.want("GET /v1/topics/payments/"+path, "", "•••"); strings.Contains(got, "secret") {
			t.Errorf("%s: %s", path, got)
		}
	}
	for _, q := range []string{"secret", `value.card.startsWith("s")`, `headers["token"]=="secret"`} {
		b.want("GET /v1/topics/payments/records?q="+url.QueryEscape(q), "", `"matches":0`, `"done":"end"`)
	}
	b.want("POST /v1/topics/payments/replay", `{}`, "409", "unmasked")
}
