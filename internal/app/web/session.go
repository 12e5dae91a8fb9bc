package web

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/console"
)

// A browser logs in once and gets a cookie with the user's name, an expiry time and a signature. Nodes store nothing,
// so any node accepts the cookie, even after a restart. The signature covers the user's stored credentials: a new
// password, or deleting the user, ends all of the user's sessions.

// sessionLifetime is roughly how long a session lasts after its last use.
const sessionLifetime = 12 * time.Hour

// origin is how a session began.
type origin int

const (
	byPassword origin = iota
	// byProvider is a login through an external identity provider. The node is not notified when the provider removes a
	// user, so such a session is never extended. If it has groups, it ends with the provider's token.
	byProvider
)

// cookieName returns the name of the session cookie. The name includes a hash of the cluster's id, because browsers
// send a cookie to all ports of a host, and those ports may belong to different clusters.
func (a *httpAccess) cookieName() string {
	return fmt.Sprintf("__Host-gregor-%x", sha256.Sum256([]byte(a.node.ClusterID())))[:22]
}

// sign returns the value of a session cookie, or "" if the user cannot log in with the method that o specifies. groups
// is the result of packGroups.
func (a *httpAccess) sign(user string, end int64, o origin, groups string) string {
	image := a.node.Image()
	var secrets []string
	if p := a.providers.of(user); o == byProvider && p != nil {
		secrets = []string{"provider", p.secret}
		// A session that began without the claim would escape the denials of the user's groups. So would a session with
		// groups on a node that ignores them.
		if claim := p.issuer.Rules.GroupClaim.String(); claim != "" || groups != "" {
			secrets = append(secrets, "\x00"+claim+"\x00"+groups)
		}
	} else if o == byPassword {
		for _, c := range image.Credentials(user) {
			secrets = append(secrets, string(c.ServerKey))
		}
	}
	if secrets == nil {
		return ""
	}
	// In a secure cluster, the key includes the token secret, so a copy of the metadata is not enough to forge a
	// cookie.
	key := []byte(image.LoginSecret())
	if secret := a.node.API.TokenSecret; secret != nil {
		key = append(key, secret()...)
	}
	code := hmac.New(sha256.New, key)
	claim := base64.RawURLEncoding.EncodeToString([]byte(user)) + "." + strconv.FormatInt(end, 10)
	code.Write([]byte("console session " + claim))
	code.Write([]byte(strings.Join(secrets, "")))
	return claim + "." + base64.RawURLEncoding.EncodeToString(code.Sum(nil))
}

// session returns the user named in a request's session cookie. The name is "" if the request has no valid cookie. An
// Authorization header takes precedence over the cookie.
func (a *httpAccess) session(r *http.Request) (user auth.Bearer, o origin) {
	cookie, err := r.Cookie(a.cookieName())
	if err != nil || r.Header.Get("Authorization") != "" {
		return user, o
	}
	encoded, rest, _ := strings.Cut(cookie.Value, ".")
	expiry, _, _ := strings.Cut(rest, ".")
	name, _ := base64.RawURLEncoding.DecodeString(encoded) // after an error, the signature does not match
	seconds, _ := strconv.ParseInt(expiry, 10, 64)
	for _, o := range []origin{byPassword, byProvider} {
		packed := ""
		if o == byProvider {
			packed = a.groupCookies(r)
		}
		want := a.sign(string(name), seconds, o, packed)
		if want != "" && seconds > time.Now().Unix() && hmac.Equal([]byte(want), []byte(cookie.Value)) {
			if groups, err := unpackGroups(packed); err == nil {
				return auth.Bearer{User: string(name), Groups: groups, End: time.Unix(seconds, 0)}, o
			}
		}
	}
	return user, o
}

func newCookie(name, value string, seconds int) *http.Cookie {
	return &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
}

// setCookie starts a session.
func (a *httpAccess) setCookie(w http.ResponseWriter, user auth.Bearer, o origin) *http.Cookie {
	now := time.Now()
	end := now.Add(sessionLifetime)
	if user.Groups != "" && user.End.Before(end) {
		end = user.End
	}
	packed, seconds := packGroups(user.Groups), max(int(end.Unix()-now.Unix()), 1)
	cookie := newCookie(a.cookieName(), a.sign(user.User, end.Unix(), o, packed), seconds)
	http.SetCookie(w, cookie)
	a.setGroupCookies(w, packed, seconds)
	return cookie
}

// renewSession extends a session that was started or last extended over an hour ago. It reports whether the request has
// a session.
func (a *httpAccess) renewSession(w http.ResponseWriter, r *http.Request) bool {
	user, o := a.session(r)
	if user.User != "" && o == byPassword && time.Until(user.End) < sessionLifetime-time.Hour {
		a.setCookie(w, user, o)
	}
	return user.User != ""
}

// changeSession handles the requests that log in and out, and leaves all others alone. After a login, it returns the
// request with the new cookie. If it returns false, it has already written the response.
func (a *httpAccess) changeSession(w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	switch {
	case r.URL.Path != apiPath+"session" || !secure || !a.SASL:
	case r.Method == http.MethodDelete:
		http.SetCookie(w, newCookie(a.cookieName(), "", -1))
		a.deleteGroupCookies(w, r)
		w.WriteHeader(http.StatusNoContent)
		return nil, false
	case r.Method == http.MethodPost:
		login, refused := console.ReadLogin(w, r)
		if refused != nil {
			console.WriteError(w, refused)
			return nil, false
		} else if !a.checkPassword(w, r, c, login.User, login.Password) {
			return nil, false
		}
		r = r.Clone(r.Context())
		r.Header.Del("Authorization")
		r.Header.Del("Cookie")
		r.AddCookie(a.setCookie(w, auth.Bearer{User: login.User}, byPassword))
	}
	return r, true
}

// stillValid returns a function that reports whether the login of an authenticated request is still valid. The receiver
// may be nil.
func (a *httpAccess) stillValid(r *http.Request) func() bool {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	switch {
	case a == nil:
		return func() bool { return true }
	case !secure:
		return a.Open
	case !a.SASL || c.peer.Type != "":
		return func() bool { return true }
	case r.Header.Get("Authorization") == "":
		if user, o := a.session(r); o == byProvider { // only time ends it, so each check need not unpack the groups
			return func() bool { return time.Now().Before(user.End) }
		}
		return func() bool { user, _ := a.session(r); return user.User != "" }
	case c.login == nil: // the request has a token
		end := c.tokenEnd
		return func() bool { return time.Now().Before(end) }
	}
	login := c.login // a later request on this connection may replace c.login
	return func() bool { return !login.Revoked() }
}
