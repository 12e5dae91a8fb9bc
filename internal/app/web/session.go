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
	// user, so such a session is never extended.
	byProvider
)

// cookieName returns the name of the session cookie. The name includes a hash of the cluster's id, because browsers
// send a cookie to all ports of a host, and those ports may belong to different clusters.
func (a *httpAccess) cookieName() string {
	return fmt.Sprintf("__Host-gregor-%x", sha256.Sum256([]byte(a.node.ClusterID())))[:22]
}

// sign returns the value of a session cookie, or "" if the user cannot log in with the method that o specifies.
func (a *httpAccess) sign(user string, end int64, o origin) string {
	image := a.node.Image()
	var secrets []string
	if o == byProvider && a.providerSecret != "" {
		secrets = []string{"provider", a.providerSecret}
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

// session returns the user named in a request's session cookie, or "" if the request has no valid cookie. An
// Authorization header takes precedence over the cookie.
func (a *httpAccess) session(r *http.Request) (user string, end time.Time, o origin) {
	cookie, err := r.Cookie(a.cookieName())
	if err != nil || r.Header.Get("Authorization") != "" {
		return "", end, o
	}
	encoded, rest, _ := strings.Cut(cookie.Value, ".")
	expiry, _, _ := strings.Cut(rest, ".")
	name, _ := base64.RawURLEncoding.DecodeString(encoded) // after an error, the signature does not match
	seconds, _ := strconv.ParseInt(expiry, 10, 64)
	for _, o := range []origin{byPassword, byProvider} {
		want := a.sign(string(name), seconds, o)
		if want != "" && seconds > time.Now().Unix() && hmac.Equal([]byte(want), []byte(cookie.Value)) {
			return string(name), time.Unix(seconds, 0), o
		}
	}
	return "", end, o
}

// setCookie starts a session, or ends it if user is empty.
func (a *httpAccess) setCookie(w http.ResponseWriter, user string, o origin) *http.Cookie {
	cookie := &http.Cookie{Name: a.cookieName(), Path: "/", MaxAge: -1, Secure: true, HttpOnly: true,
		SameSite: http.SameSiteLaxMode}
	if user != "" {
		cookie.Value, cookie.MaxAge = a.sign(user, time.Now().Add(sessionLifetime).Unix(), o), int(sessionLifetime.Seconds())
	}
	http.SetCookie(w, cookie)
	return cookie
}

// renewSession extends a session that was started or last extended over an hour ago. It reports whether the request has
// a session.
func (a *httpAccess) renewSession(w http.ResponseWriter, r *http.Request) bool {
	user, end, o := a.session(r)
	if user != "" && o == byPassword && time.Until(end) < sessionLifetime-time.Hour {
		a.setCookie(w, user, o)
	}
	return user != ""
}

// changeSession handles the requests that log in and out, and leaves all others alone. After a login, it returns the
// request with the new cookie. If it returns false, it has already written the response.
func (a *httpAccess) changeSession(w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	switch {
	case r.URL.Path != apiPath+"session" || !secure || !a.SASL:
	case r.Method == http.MethodDelete:
		a.setCookie(w, "", byPassword)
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
		r.AddCookie(a.setCookie(w, login.User, byPassword))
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
		return func() bool { user, _, _ := a.session(r); return user != "" }
	case c.login == nil: // the request has a token
		end := c.tokenEnd
		return func() bool { return time.Now().Before(end) }
	}
	login := c.login // a later request on this connection may replace c.login
	return func() bool { return !login.Revoked() }
}
