package api

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/usage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// LoginOptions configures authentication on a listener.
type LoginOptions struct {
	Mechanisms []string // the SASL mechanisms that clients may use
	// PlainIsUnsafe is set if the listener cannot have PLAIN, because it does not encrypt.
	PlainIsUnsafe bool
	// CheckPassword runs check and returns once it has finished. A check takes a few milliseconds of CPU time, so
	// CheckPassword may first wait for other checks to finish.
	CheckPassword func(check func())
	// CheckToken verifies an OAuth token and returns the client that it describes. It may block while the provider's keys
	// are refreshed.
	CheckToken func(token string) (auth.Bearer, error)
	// BeginKerberos returns the function for the messages of a new login with GSSAPI. It is nil without that mechanism.
	BeginKerberos func() KerberosStep
	// Lifetimes maps each mechanism to how long its logins stay valid. Mechanisms without an entry have no limit.
	Lifetimes map[string]time.Duration
	// Nonce returns random bytes that clients cannot predict.
	Nonce func() [auth.NonceSize]byte
}

// SASL mechanisms in which the client sends its password or an OAuth token.
const (
	plainMechanism  = "PLAIN"
	bearerMechanism = "OAUTHBEARER"
)

// Login is the SASL authentication state of one connection. The client may send ApiVersions first. It then selects a
// mechanism with SaslHandshake and exchanges that mechanism's messages with the node. After SaslHandshake v0, each
// message is a raw frame with no header. With later versions, each message is wrapped in a SaslAuthenticate request
// (KIP-152).
type Login struct {
	api     *API
	peer    server.Peer
	options *LoginOptions

	negotiated                bool   // the client has sent ApiVersions in a supported version
	software, softwareVersion string // from ApiVersions
	clientID                  string
	named                     string // the user that the client has named, which may not exist
	vouched                   string // the user that the client's token or ticket belongs to
	mechanism                 string
	raw                       bool             // SASL messages are raw frames with no header
	scram                     *auth.ScramLogin // set between the client's two messages
	claimed                   claim            // the claim that scram verifies
	kerberos                  KerberosStep
	refused                   error // why the OAUTHBEARER token is invalid; the login fails on the next message

	user   string                // set when the client has logged in
	end    time.Time             // when the login expires; zero for never
	proved atomic.Pointer[claim] // the claim that the client logged in with; nil until then
	// before is the connection's first login, if this Login is a re-authentication. Otherwise, it is nil.
	before *Login
	// catchUp is nil unless the client is a command.
	catchUp *catchUp
}

// claim holds the user that a client claims to be, and the credential or token against which that claim is checked.
type claim struct {
	user       string
	credential *metadata.UserCredential // nil if the client uses an OAuth or delegation token
	token      string                   // the id of a delegation token; "" for none
	end        time.Time                // when the token expires; zero for never
	groups     auth.Groups              // from an OAuth or delegation token
}

// holds reports whether the metadata still contains the claim's credential or delegation token.
func (c *claim) holds(i *metadata.Image) bool {
	if c.token != "" {
		return i.Token(c.token) != nil
	}
	return c.credential == nil || slices.ContainsFunc(i.Credentials(c.user), func(other *metadata.UserCredential) bool { return *other == *c.credential })
}

// NewLogin returns a Login for a new connection.
func (a *API) NewLogin(peer server.Peer, options *LoginOptions) *Login {
	return &Login{api: a, peer: peer, options: options}
}

// Open implements server.Login.
func (l *Login) Open(peer server.Peer) server.Session {
	peer.User = l.user
	s := l.api.open(peer)
	s.login, s.end = l, l.end
	s.lastCatchUp = l.catchUp
	s.telemetry.software, s.telemetry.softwareVersion = l.software, l.softwareVersion
	return s
}

// Revoked implements server.Login.
func (l *Login) Revoked() bool {
	proved := l.proved.Load()
	return proved != nil && !proved.holds(l.api.Image())
}

// checkAgain returns an error if a client that is already logged in re-authenticates as a different user or by a
// different method. It must be called before any password is checked. Otherwise, an authenticated client could guess
// the passwords of other users, or of its delegation token's owner, without incurring the delay that follows a failed
// login.
func (l *Login) checkAgain(c claim) error {
	if l.before != nil && (l.before.user != c.user || l.before.mechanism != l.mechanism || (l.before.proved.Load().token == "") != (c.token == "")) {
		return errors.New("the client is already logged in as a different user or by a different method")
	}
	return nil
}

// succeed completes the login of a client that has proved its claim.
func (l *Login) succeed(c claim) error {
	l.vouched = c.user
	if err := l.checkAgain(c); err != nil {
		return err
	}
	if c.user == auth.Anonymous.Name { // this user is often made a super user, to let nodes connect without a login
		return fmt.Errorf("the user name %s is reserved for clients that do not log in", c.user)
	}
	if err := l.api.Reserved.Check(c.user); err != nil && (c.credential != nil || l.mechanism == kerberosMechanism) {
		return err
	}
	l.proved.Store(&c)
	if l.Revoked() { // the user or token may have been removed since the login began
		return auth.ErrCredentials
	}
	end := c.end
	if lifetime := l.options.Lifetimes[l.mechanism]; lifetime > 0 {
		if latest := l.api.Runtime.Now().Add(lifetime); end.IsZero() || latest.Before(end) {
			end = latest
		}
	}
	l.user, l.end = c.user, end
	l.api.Stats.Logins.Add(l.mechanism)
	return nil
}

// again returns a new Login for re-authenticating an open connection, which extends the client's session (KIP-368).
func (l *Login) again() *Login {
	next := l.api.NewLogin(l.peer, l.options)
	next.before, next.clientID = l, l.clientID
	return next
}

// Request implements server.Login.
func (l *Login) Request(frame []byte) (response []byte, done bool, err error) {
	response, err = l.request(frame)
	return response, l.user != "", err
}

func (l *Login) request(frame []byte) (response []byte, err error) {
	if l.isBareTicket(frame) {
		if l.api.Serving != nil && !l.api.Serving() {
			return nil, server.ErrNotReady
		}
		l.mechanism, l.raw = kerberosMechanism, true
	}
	if l.raw {
		token, err := l.token(frame)
		if err != nil {
			return nil, l.failed(err)
		}
		if l.mechanism == kerberosMechanism && l.user != "" { // the client has the last word
			return nil, nil
		}
		return append(binary.BigEndian.AppendUint32(nil, uint32(len(token))), token...), nil
	}
	h, err := wire.ParseHeader(frame)
	if err != nil {
		return nil, err
	}
	l.clientID = usage.Name(string(h.ClientID))
	row := l.api.rows[h.Key]
	switch {
	case h.Key == wire.KeyAPIVersions && !l.negotiated && l.mechanism == "":
		l.negotiated = h.Version <= row.max
		return l.apiVersions(frame)
	case h.Key == kmsg.SASLHandshake.Int16() && l.mechanism == "", h.Key == kmsg.SASLAuthenticate.Int16() && l.mechanism != "":
	default:
		if h.Key == kmsg.Metadata.Int16() { // a Kafka client begins with this, unlike a port scanner
			l.noteFailure("the client's security.protocol lacks SASL, which is required")
		}
		return nil, fmt.Errorf("%w: received %s from a client that has not logged in; set security.protocol=SASL_SSL or SASL_PLAINTEXT in the client",
			wire.ErrMalformed, wire.Name(h.Key))
	}
	if l.api.Serving != nil && !l.api.Serving() {
		return nil, fmt.Errorf("%w: the node is still starting", server.ErrNotReady)
	}
	if l.isCatchingUp() {
		return nil, fmt.Errorf("%w: the node is applying the metadata", server.ErrNotReady)
	}
	if h.Version < row.min || h.Version > row.max {
		return nil, fmt.Errorf("%w: version %d of %s is not supported", wire.ErrMalformed, h.Version, wire.Name(h.Key))
	}
	if l.api.Observe != nil {
		l.api.Observe.Request(h.Key)
	}
	body, err := wire.Decode(h.Key, h.Version, bytes.Clone(h.Body))
	if err != nil {
		return nil, err
	}
	var resp kmsg.Response
	if handshake, ok := body.(*kmsg.SASLHandshakeRequest); ok {
		resp, err = l.handshake(handshake)
		if err != nil {
			l.noteFailure("the client's sasl.mechanism must be one of " + strings.Join(l.options.Mechanisms, ", "))
		}
	} else {
		resp, err = l.authenticate(body.(*kmsg.SASLAuthenticateRequest))
	}
	resp.SetVersion(h.Version)
	return wire.AppendResponse(nil, h.Correlation, resp), err
}

// Password checks the password of a client that logs in over a non-Kafka protocol. Any error other than ErrNotReady
// means that the login failed.
func (l *Login) Password(user, password string) error {
	if l.api.Serving != nil && !l.api.Serving() {
		return server.ErrNotReady
	}
	l.mechanism = plainMechanism
	if err := l.plain([]byte("\x00" + user + "\x00" + password)); err != nil {
		return l.failed(err)
	}
	return nil
}

// RejectToken counts and audits an OAuth login that has failed over a non-Kafka protocol.
func (l *Login) RejectToken(err error) {
	l.mechanism = bearerMechanism
	l.audit(err)
}

// apiVersions answers ApiVersions just as an authenticated session would.
func (l *Login) apiVersions(frame []byte) (response []byte, err error) {
	s := l.api.Open(l.peer)
	defer s.Closed()
	own, isClient := s.(*session)
	if isClient {
		own.metering.off = true
	}
	err = s.Request(frame, &forwardedSlot{answered: func(frame []byte) { response = frame }})
	if isClient {
		l.software, l.softwareVersion = own.telemetry.software, own.telemetry.softwareVersion
	}
	return response, err
}

func (l *Login) handshake(req *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.SupportedMechanisms = l.options.Mechanisms
	if !slices.Contains(l.options.Mechanisms, req.Mechanism) {
		resp.ErrorCode = kafka.UnsupportedSaslMechanism.Code()
		supported := strings.Join(l.options.Mechanisms, ", ")
		if req.Mechanism == plainMechanism && l.options.PlainIsUnsafe {
			supported += "; without TLS, PLAIN needs " + config.UnencryptedPlain + "=true"
		} else {
			supported += "; see sasl.enabled.mechanisms"
		}
		return resp, fmt.Errorf("the client uses the SASL mechanism %.40q, but the listener supports only %s", req.Mechanism, supported)
	}
	l.mechanism, l.raw = req.Mechanism, req.Version == 0
	return resp, nil
}

func (l *Login) authenticate(req *kmsg.SASLAuthenticateRequest) (resp *kmsg.SASLAuthenticateResponse, err error) {
	resp = kmsg.NewPtrSASLAuthenticateResponse()
	resp.ErrorMessage = new(string) // Kafka never returns null
	if resp.SASLAuthBytes, err = l.token(req.SASLAuthBytes); err == nil {
		if !l.end.IsZero() {
			resp.SessionLifetimeMillis = max(l.end.Sub(l.api.Runtime.Now()).Milliseconds(), 1)
		}
		return resp, nil
	}
	resp.SASLAuthBytes, resp.ErrorCode = nil, kafka.SaslAuthenticationFailed.Code()
	text := "Authentication failed: " + err.Error()
	if errors.Is(err, auth.ErrCredentials) || l.mechanism == kerberosMechanism {
		text = "Authentication failed during authentication due to invalid credentials with SASL mechanism " + l.mechanism
	}
	resp.ErrorMessage = &text
	return resp, l.failed(err)
}

// failed records a failed login in the audit log and returns an error for the node's own log.
func (l *Login) failed(err error) error {
	if l.refused == nil { // otherwise, l.bearer has already recorded it
		l.audit(err)
	}
	return fmt.Errorf("login with %s failed: %w", l.mechanism, err)
}

// audit counts a failed login, and records it in the audit log, if there is one.
func (l *Login) audit(err error) {
	l.api.Stats.FailedLogins.Add(l.mechanism)
	l.noteFailure("the node has rejected credentials for " + l.mechanism)
	if l.api.Audit != nil {
		l.api.Audit(AuditEvent{Type: AuditAuthentication, Subject: "Login", Principal: l.attempted(err), Address: l.peer.RemoteHost,
			Listener: l.peer.Listener, Operation: l.mechanism, Reason: AuditText(err.Error())})
	}
}

// attempted returns the principal of a failed login, or "" if it is unknown. It omits a name that no user has, because that
// may be a password in the wrong field.
func (l *Login) attempted(err error) string {
	user := l.vouched
	if rejected, ok := errors.AsType[auth.RejectedToken](err); ok {
		user = rejected.User
	} else if len(l.api.Image().Credentials(l.named)) > 0 {
		user = l.named
	}
	if user == "" {
		return ""
	}
	return auth.Principal{Type: auth.Anonymous.Type, Name: AuditText(user)}.String()
}

// token handles one SASL message. It sets l.user once the client has logged in.
func (l *Login) token(token []byte) (response []byte, err error) {
	switch l.mechanism {
	case plainMechanism:
		return nil, l.plain(token)
	case bearerMechanism:
		return l.bearer(token)
	case kerberosMechanism:
		return l.ticket(token)
	}
	if l.scram != nil {
		if response, err = l.scram.Finish(token); err == nil {
			err = l.succeed(l.claimed)
		}
		l.scram = nil
		return response, err
	}
	login, err := auth.StartScram(token)
	if err != nil {
		return nil, err
	}
	mechanism := auth.ScramSHA256
	if l.mechanism == auth.ScramSHA512.String() {
		mechanism = auth.ScramSHA512
	}
	l.scram = login
	var credential auth.Credential
	if login.Token {
		l.claimed, credential = l.delegated(login.User, mechanism)
		l.vouched = l.claimed.user
	} else {
		l.named = login.User
		l.claimed = claim{user: login.User, credential: find(l.api.Image().Credentials(login.User), mechanism)}
		if err := l.checkAgain(l.claimed); err != nil {
			return nil, err
		}
		credential = l.credential(l.claimed.credential, login.User, mechanism)
	}
	return login.Challenge(credential, l.options.Nonce()), nil
}

func (l *Login) plain(message []byte) error {
	user, password, err := auth.ParsePlain(message)
	if err != nil {
		return err
	}
	l.named = user
	if err := l.checkAgain(claim{user: user}); err != nil {
		return err
	}
	matches, found := false, find(l.api.Image().Credentials(user), auth.ScramSHA256, auth.ScramSHA512)
	credential := l.credential(found, user, auth.ScramSHA256, auth.ScramSHA512)
	l.options.CheckPassword(func() { matches = credential.Matches(password) })
	if !matches {
		return auth.ErrCredentials
	}
	return l.succeed(claim{user: user, credential: found})
}

// bearer handles an OAUTHBEARER message (RFC 7628). If the token is invalid, the response says so, and the login fails
// once the client acknowledges that response.
func (l *Login) bearer(message []byte) (response []byte, err error) {
	if l.refused != nil {
		return nil, l.refused
	}
	token, identity, err := auth.ParseBearer(message)
	if err != nil {
		return nil, err
	}
	bearer, err := l.options.CheckToken(token)
	if err == nil && identity != "" && identity != bearer.User {
		err = auth.ErrOtherUser
	}
	if err == nil {
		err = l.succeed(claim{user: bearer.User, end: bearer.End, groups: bearer.Groups})
	}
	if err != nil {
		l.refused = err
		l.audit(err) // do not wait for the acknowledgment, because some clients never send it
		return []byte(`{"status":"invalid_token"}`), nil
	}
	return nil, nil
}

// delegated returns the claim of a client that presents a delegation token, and the credential for the token's
// password. If the token does not exist or has expired, no password matches.
func (l *Login) delegated(text string, m auth.Mechanism) (c claim, credential auth.Credential) {
	t := l.api.Image().Token(auth.ParseTokenID(text))
	if t == nil || t.End <= l.api.Runtime.Now().UnixMilli() || l.api.TokenSecret == nil {
		return c, l.credential(nil, text, m)
	}
	l.options.CheckPassword(func() { credential = l.api.TokenSecret().Credential(m, t.ID) })
	return claim{user: t.Owner.Name, token: t.ID, end: time.UnixMilli(t.End), groups: delegatedGroups(l.api.Image(), t)}, credential
}

// delegatedGroups returns the groups that a delegation token's bearer has. A token may lack its owner's groups because another
// user has created it, or because it is older than the groups claim. It must not lift the owner's denials then, unless the
// owner can log in without groups anyway.
func delegatedGroups(image *metadata.Image, t *metadata.DelegationToken) auth.Groups {
	hasPassword := len(image.Credentials(t.Owner.Name)) > 0
	if t.Groups == "" && !hasPassword && image.ReadsGroups() {
		return auth.UnknownGroups
	}
	return t.Groups
}

// find returns the credential for one of the mechanisms, or nil if there is none. Earlier mechanisms take precedence.
func find(all []*metadata.UserCredential, mechanisms ...auth.Mechanism) *metadata.UserCredential {
	for _, m := range mechanisms {
		for _, c := range all {
			if c.Mechanism == int8(m) {
				return c
			}
		}
	}
	return nil
}

// credential converts c to an auth.Credential. c must be what find returned for the given mechanisms. If c is nil, it
// returns a decoy that no password matches. The decoy resembles an existing user's credential, so that clients cannot
// discover which users exist.
func (l *Login) credential(c *metadata.UserCredential, user string, mechanisms ...auth.Mechanism) auth.Credential {
	if c == nil {
		image, m, saltSize, iterations := l.api.Image(), mechanisms[0], auth.SaltSize, auth.DefaultIterations
		secret := []byte(image.LoginSecret())
		if n := image.UserCount(); n > 0 {
			all := image.CredentialsAt(auth.Resembled(secret, user, n))
			like := find(all, mechanisms...)
			if like != nil {
				m = auth.Mechanism(like.Mechanism)
			} else {
				like = all[0]
			}
			saltSize, iterations = len(like.Salt), int(like.Iterations)
		}
		return auth.UnknownUser(m, secret, user, saltSize, iterations)
	}
	return auth.Credential{Mechanism: auth.Mechanism(c.Mechanism), Salt: []byte(c.Salt), StoredKey: []byte(c.StoredKey), ServerKey: []byte(c.ServerKey), Iterations: int(c.Iterations)}
}
