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

// A browser logs in once and gets a cookie with the user's name, an expiry time, the session's id and a signature. Nodes
// store only the logouts, so any node accepts the cookie, even after a restart. The signature covers the user's stored
// credentials: a new password, or deleting the user, ends all of the user's sessions.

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

// sessionID tells a user's sessions apart, and stays the same when a cookie is renewed. It is the time of the login in Unix
// microseconds, or 0 for a cookie from version 0.9.
type sessionID int64

func newSessionID() sessionID { return sessionID(time.Now().UnixMicro()) }

func (id sessionID) String() string { return strconv.FormatInt(int64(id), 36) }

func parseSessionID(text string) sessionID {
	id, _ := strconv.ParseInt(text, 36, 64)
	return sessionID(id)
}

// session is what a valid cookie proves. The zero value stands for none.
type session struct {
	auth.Bearer
	origin origin
	id     sessionID
}

// cookieName returns the name of the session cookie. The name includes a hash of the cluster's id, because browsers
// send a cookie to all ports of a host, and those ports may belong to different clusters.
func (a *httpAccess) cookieName() string {
	return fmt.Sprintf("__Host-gregor-%x", sha256.Sum256([]byte(a.node.ClusterID())))[:22]
}

// sign returns the value of a session cookie, or "" if the user cannot log in in the way that the session began. groups
// is the result of packGroups.
func (a *httpAccess) sign(s session, groups string) string {
	image, user, o := a.node.Image(), s.User, s.origin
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
	claim := base64.RawURLEncoding.EncodeToString([]byte(user)) + "." + strconv.FormatInt(s.End.Unix(), 10)
	if s.id != 0 {
		claim += "." + s.id.String()
	}
	code.Write([]byte("console session " + claim))
	code.Write([]byte(strings.Join(secrets, "")))
	return claim + "." + base64.RawURLEncoding.EncodeToString(code.Sum(nil))
}

// session returns the session of a request's cookie. An Authorization header takes precedence over the cookie.
func (a *httpAccess) session(r *http.Request) (s session) {
	cookie, err := r.Cookie(a.cookieName())
	if err != nil || r.Header.Get("Authorization") != "" {
		return session{}
	}
	fields := strings.SplitN(cookie.Value, ".", 4)
	if len(fields) < 3 {
		return session{}
	}
	name, _ := base64.RawURLEncoding.DecodeString(fields[0]) // after an error, the signature does not match
	seconds, _ := strconv.ParseInt(fields[1], 10, 64)
	s.User, s.End = string(name), time.Unix(seconds, 0)
	if len(fields) == 4 {
		s.id = parseSessionID(fields[2])
	}
	for _, s.origin = range []origin{byPassword, byProvider} {
		packed := ""
		if s.origin == byProvider {
			packed = a.groupCookies(r)
		}
		want := a.sign(s, packed)
		if want != "" && hmac.Equal([]byte(want), []byte(cookie.Value)) && a.lasts(s) {
			if s.Groups, err = unpackGroups(packed); err == nil {
				return s
			}
		}
	}
	return session{}
}

// lasts reports whether neither time nor a logout has ended a session.
func (a *httpAccess) lasts(s session) bool {
	return time.Now().Before(s.End) && !a.logouts().ends(s.User, s.id)
}

func newCookie(name, value string, seconds int) *http.Cookie {
	return &http.Cookie{Name: name, Value: value, Path: "/", MaxAge: seconds, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
}

// setCookie starts or extends a session.
func (a *httpAccess) setCookie(w http.ResponseWriter, s session) *http.Cookie {
	now := time.Now()
	if latest := now.Add(sessionLifetime); s.Groups == "" || s.End.After(latest) {
		s.End = latest
	}
	packed, seconds := packGroups(s.Groups), max(int(s.End.Unix()-now.Unix()), 1)
	cookie := newCookie(a.cookieName(), a.sign(s, packed), seconds)
	http.SetCookie(w, cookie)
	a.setGroupCookies(w, packed, seconds)
	return cookie
}

// renewSession extends a session that was started or last extended over an hour ago. It reports whether the request has
// a session.
func (a *httpAccess) renewSession(w http.ResponseWriter, r *http.Request) bool {
	s := a.session(r)
	if s.User != "" && s.origin == byPassword && time.Until(s.End) < sessionLifetime-time.Hour {
		a.setCookie(w, s)
	}
	return s.User != ""
}

// sessionKeeper returns the function for console.Caller.KeepSession.
func (a *httpAccess) sessionKeeper(w http.ResponseWriter, r *http.Request) func() {
	s := a.session(r)
	if s.User == "" || s.origin != byPassword {
		return nil
	}
	return func() { a.setCookie(w, s) }
}

// logOut removes the cookies from the browser, even if the cluster cannot record the logout.
func (a *httpAccess) logOut(w http.ResponseWriter, r *http.Request) {
	http.SetCookie(w, newCookie(a.cookieName(), "", -1))
	a.deleteGroupCookies(w, r)
	if s := a.session(r); s.User != "" {
		if err := a.endSession(r.Context(), s); err != nil {
			refusal := unavailable("this browser is logged out, but a copy of its cookie may stay valid: " + err.Error())
			refusal.Hint = "a new password ends all sessions of a user"
			console.WriteError(w, refusal)
			return
		}
	}
	w.WriteHeader(http.StatusNoContent)
}

// changeSession handles the requests that log in and out, and leaves all others alone. After a login, it returns the
// request with the new cookie. If it returns false, it has already written the response.
func (a *httpAccess) changeSession(w http.ResponseWriter, r *http.Request) (*http.Request, bool) {
	c, secure := r.Context().Value(httpConnKey{}).(*httpConn)
	switch {
	case r.URL.Path != apiPath+"session" || !secure || !a.SASL:
	case r.Method == http.MethodDelete:
		a.logOut(w, r)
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
		r.AddCookie(a.setCookie(w, session{auth.Bearer{User: login.User}, byPassword, newSessionID()}))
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
		if s := a.session(r); s.origin == byProvider { // its signature stays valid, so each check need not unpack the groups
			return func() bool { return a.lasts(s) }
		}
		return func() bool { return a.session(r).User != "" }
	case c.login == nil: // the request has a token
		end := c.tokenEnd
		return func() bool { return time.Now().Before(end) }
	}
	login := c.login // a later request on this connection may replace c.login
	return func() bool { return !login.Revoked() }
}
