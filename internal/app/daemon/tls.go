package daemon

import (
	"cmp"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// tlsIdentity holds a TLS listener's certificate and client authentication settings. The node also uses it when it
// connects to other nodes.
type tlsIdentity struct {
	listener string
	settings tlsSettings
	rules    auth.NameRules
	own      auth.NodeIdentity // this node's identity; set before the listener accepts connections
	secrets  *secrets          // as in Daemon
	audit    *auditLog         // as in Daemon
	work     processorShare    // limits handshakes; see tlsSocket
	current  atomic.Pointer[tls.Config]

	checking    sync.Mutex        // guards the fields below; held by the check method
	files       [sha256.Size]byte // what settings.files returned at the last load
	lastWarning time.Time         // when the node last warned about the certificate's expiry
}

// loadTLS loads the certificates of all TLS listeners and returns them by listener name.
func loadTLS(static config.Static, listens []listener) (map[string]*tlsIdentity, error) {
	if err := checkSecurityKeys(static, listens); err != nil {
		return nil, err
	}
	all, work := map[string]*tlsIdentity{}, newProcessorShare()
	for _, l := range listens {
		if !usesTLS(l.protocol) || all[l.name] != nil {
			continue
		}
		i := &tlsIdentity{listener: l.name, settings: tlsSettings{config.Layers{Static: static.ForListener(l.name).Layer()}}, work: work}
		var err error
		if i.rules, err = auth.ParseNameRules(i.settings.String("ssl.principal.mapping.rules")); err != nil {
			return nil, fmt.Errorf("listener %s: ssl.principal.mapping.rules: %w", l.name, err)
		}
		i.files = i.settings.files()
		current, err := i.settings.load()
		if err != nil {
			return nil, fmt.Errorf("listener %s: %w", l.name, err)
		}
		i.current.Store(current)
		all[l.name] = i
	}
	return all, nil
}

const (
	// certificateInterval is how often certificate files are checked for changes.
	certificateInterval = 10 * time.Second
	// The node warns about an expiring certificate when it has less than expiryNotice left, or less than a quarter of
	// its lifetime if that is shorter. It repeats the warning every expiryRepeat.
	expiryNotice = 14 * 24 * time.Hour
	expiryRepeat = 24 * time.Hour
)

// watchCertificates reloads changed certificates until the daemon closes.
func (d *Daemon) watchCertificates() {
	ticker := time.NewTicker(certificateInterval)
	defer ticker.Stop()
	for now := time.Now(); ; {
		if d.secrets != nil {
			if err := d.secrets.renew(d.hosts, now); err != nil {
				d.logger.Error("cannot renew this node's certificate", "error", err)
			}
		}
		for _, i := range d.tls { // any order
			i.check(now, d.logger)
		}
		select {
		case <-d.closing:
			return
		case now = <-ticker.C:
		}
	}
}

// check loads the certificates if their files have changed, and warns if the listener's certificate is about to expire.
// If the new files are invalid, the listener keeps the old certificates. Open connections are not affected.
func (i *tlsIdentity) check(now time.Time, logger *slog.Logger) {
	i.checking.Lock()
	defer i.checking.Unlock()
	if files := i.settings.files(); files != i.files {
		i.files = files
		current, err := i.settings.load()
		if err == nil && expiry(current).Before(now) && expiry(i.current.Load()).After(now) {
			err = fmt.Errorf("the new certificate expired at %v", expiry(current))
		}
		if err == nil {
			err = i.checkNode(current)
		}
		if err != nil {
			logger.Error("cannot load new certificates; keeping the old ones", "listener", i.listener, "error", err)
		} else {
			i.auditChange(i.current.Swap(current), current)
			i.lastWarning = time.Time{}
			logger.Info("loaded new certificates", "listener", i.listener, "expires", expiry(current))
		}
	}
	current := i.current.Load()
	expires := expiry(current)
	notice := min(expiryNotice, expires.Sub(current.Certificates[0].Leaf.NotBefore)/4)
	if expires.Sub(now) < notice && now.Sub(i.lastWarning) >= expiryRepeat {
		i.lastWarning = now
		logger.Warn("certificate expires soon or has expired: replace its file", "listener", i.listener, "expires", expires)
	}
}

// auditChange reports new certificates to the audit log.
func (i *tlsIdentity) auditChange(old, current *tls.Config) {
	if i.audit == nil {
		return
	}
	if leaf := current.Certificates[0].Leaf; !leaf.Equal(old.Certificates[0].Leaf) {
		i.audit.add(api.AuditEvent{Type: api.AuditSecurity, Subject: "Certificate/" + i.listener, Listener: i.listener, Granted: true,
			Reason: "the node uses a new certificate, which expires at " + leaf.NotAfter.UTC().Format(time.RFC3339)})
	}
	if !current.ClientCAs.Equal(old.ClientCAs) {
		i.audit.add(api.AuditEvent{Type: api.AuditSecurity, Subject: "Authorities/" + i.listener, Listener: i.listener, Granted: true, Reason: "the certificate authorities that the node trusts have changed"})
	}
}

// expiry returns the earliest time at which any certificate in the listener's chain expires.
func expiry(c *tls.Config) time.Time {
	expires := c.Certificates[0].Leaf.NotAfter
	for _, der := range c.Certificates[0].Certificate {
		if one, err := x509.ParseCertificate(der); err == nil && one.NotAfter.Before(expires) {
			expires = one.NotAfter
		}
	}
	return expires
}

// checkSecurityKeys returns an error for TLS and SASL settings that no listener uses. If such settings were ignored,
// the cluster would silently lack the protection that its operator has configured.
func checkSecurityKeys(static config.Static, listens []listener) error {
	for _, key := range slices.Sorted(maps.Keys(static)) {
		name, rest := config.SplitListenerKey(key)
		k := config.BrokerKey(rest)
		isTLS, uses, protocols := strings.HasPrefix(rest, "ssl."), usesTLS, "SSL or SASL_SSL"
		if !isTLS {
			uses, protocols = usesSASL, "SASL_SSL or SASL_PLAINTEXT"
		}
		if k == nil || !config.OfListener(rest) || k.Ignored || strings.TrimSpace(static[key]) == k.Default {
			continue
		}
		if strings.HasPrefix(rest, "sasl.oauthbearer.") && (k.Type == config.Int || k.Type == config.Long) ||
			rest == "connections.max.reauth.ms" && strings.HasPrefix(strings.TrimSpace(static[key]), "-") {
			continue // these time limits ask for no protection, and the first release accepted them
		}
		used := slices.ContainsFunc(listens, func(l listener) bool {
			return uses(l.protocol) && (name == "" || strings.EqualFold(l.name, name))
		})
		if !used {
			return fmt.Errorf("%s has no effect, because there is no listener %swith protocol %s: add one, or remove the setting",
				key, strings.TrimPrefix(strings.ToUpper(name)+" ", " "), protocols)
		}
	}
	return nil
}

// tlsListener accepts TLS connections.
type tlsListener struct {
	net.Listener
	identity *tlsIdentity
}

func (l *tlsListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &tlsConn{quickConn{tls.Server(&tlsSocket{Conn: nc, work: l.identity.work}, l.identity.current.Load())}, l.identity}, nil
}

// tlsSocket is the socket underneath a client's TLS connection. Each handshake message from the client triggers key and
// signature computations. If hundreds of clients connected at once, other clients' requests would queue behind all of
// that work, so only a limited number of handshakes may run these computations at a time.
type tlsSocket struct {
	net.Conn
	work    processorShare
	working bool // the handshake holds a slot in s.work
	done    bool // the handshake has ended
}

func (s *tlsSocket) endWork() {
	if s.working {
		s.working = false
		s.work.end()
	}
}

// Read reads from the client and, during the handshake, acquires a slot in s.work before it returns. No slot is held
// while waiting for the client, so slow clients cannot lock out other clients.
func (s *tlsSocket) Read(data []byte) (int, error) {
	s.endWork()
	n, err := s.Conn.Read(data)
	if n > 0 && !s.done {
		s.work.begin()
		s.working = true
	}
	return n, err
}

// Write releases the slot in s.work and sends data to the client.
func (s *tlsSocket) Write(data []byte) (int, error) {
	s.endWork()
	return s.Conn.Write(data)
}

// tlsConn implements server.Authenticator.
type tlsConn struct {
	quickConn
	identity *tlsIdentity
}

var errDistrusted = errors.New("the client rejected this node's certificate")

// Authenticate is like authenticate, but also reports failures to the audit log.
func (c *tlsConn) Authenticate() (kind, name string, err error) {
	kind, name, err = c.authenticate()
	// A client that hangs up has not tried to log in. For example, browsers open connections in advance and close the
	// ones that they do not need. Neither has a client that does not trust this node's certificate.
	if err != nil && c.identity.audit != nil && !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, errDistrusted) {
		host, _, _ := net.SplitHostPort(c.RemoteAddr().String())
		c.identity.audit.add(api.AuditEvent{Type: api.AuditAuthentication, Subject: "TLS", Address: host, Listener: c.identity.listener, Reason: api.AuditText(err.Error())})
	}
	return kind, name, err
}

// authenticate completes the handshake, and returns the principal in the client's certificate: a node in this cluster,
// or a user.
func (c *tlsConn) authenticate() (kind, name string, err error) {
	err = c.Handshake()
	socket := c.NetConn().(*tlsSocket)
	socket.endWork()
	socket.done = true
	if err != nil {
		var plain tls.RecordHeaderError
		if errors.As(err, &plain) && plain.RecordHeader[0] == 0 { // a Kafka request, which begins with its size
			return "", "", errors.New("received a request without TLS on a TLS listener; " +
				"set security.protocol=SSL in the client, or SASL_SSL if it logs in")
		}
		// An OpenSSL client may send its alert unencrypted, which Go reports as a bad record MAC.
		var alert *net.OpError
		if errors.As(err, &alert) && (alert.Op == "remote error" || strings.Contains(err.Error(), "bad record MAC")) {
			return "", "", fmt.Errorf("TLS handshake: %w: %w", errDistrusted, err)
		}
		return "", "", fmt.Errorf("TLS handshake: %w", err)
	}
	state := c.ConnectionState()
	if len(state.PeerCertificates) == 0 {
		return "", "", nil
	}
	if n, ok := auth.CertifiedNode(state.PeerCertificates[0]); ok && n.Cluster == c.identity.own.Cluster {
		return auth.NodeType, n.Name(), nil
	}
	if s := c.identity.secrets; s != nil {
		if i, ok := auth.Invited(state.PeerCertificates[0], s.authority, s.keyBytes); ok {
			if time.Now().After(i.Expires) {
				return "", "", errors.New("the joining node's invitation has expired")
			}
			return auth.InvitationType, i.Name(), nil
		}
	}
	if len(state.VerifiedChains) == 0 { // ssl.client.auth=none
		return "", "", nil
	}
	subject, err := auth.DistinguishedName(state.PeerCertificates[0].RawSubject)
	if err != nil {
		return "", "", err
	}
	if name, _ = c.identity.rules.Apply(subject); name == "" {
		return "", "", fmt.Errorf("ssl.principal.mapping.rules yields no user name for client certificate %q", subject)
	}
	if name == auth.Anonymous.Name { // often a super user, because nodes without TLS connect as this user
		return "", "", fmt.Errorf("the client certificate %q must not map to user %s", subject, name)
	}
	return "", name, nil
}

// quickConn is a TLS connection that closes in the background, so that Close returns immediately. Sending the
// close_notify alert can take seconds.
type quickConn struct{ *tls.Conn }

func (c quickConn) Close() error {
	go func() { _ = c.Conn.Close() }()
	return nil
}

// tlsSettings are the settings of one TLS listener.
type tlsSettings struct{ config.Layers }

// files returns a hash of the certificate files, which changes when they do.
func (s tlsSettings) files() (sum [sha256.Size]byte) {
	h := sha256.New()
	for _, key := range []string{"ssl.keystore.location", "ssl.truststore.location"} {
		if file := s.String(key); file != "" {
			data, err := os.ReadFile(file)
			_, _ = fmt.Fprintln(h, len(data), err)
			_, _ = h.Write(data)
		}
	}
	return [sha256.Size]byte(h.Sum(nil))
}

func (s tlsSettings) load() (*tls.Config, error) {
	c := &tls.Config{DynamicRecordSizingDisabled: true}
	if err := s.versions(c); err != nil {
		return nil, err
	}
	store, from, err := s.store("ssl.keystore", "ssl.keystore.key", "ssl.keystore.certificate.chain")
	if err == nil && from == "" {
		err = errors.New("there is no certificate: set ssl.keystore.location to a file with the private key and the certificate chain")
	}
	if err != nil {
		return nil, err
	}
	store.KeyPassword = s.String("ssl.key.password")
	pair, err := store.KeyPair()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", from, err)
	}
	c.Certificates = []tls.Certificate{pair}
	return c, s.clients(c)
}

// store loads a key store or trust store. It reads either the file that the prefix+".location" setting names, or inline
// PEM data. The "texts" argument lists the settings that may hold such data. The "from" result names the setting that
// was used, for error messages, and is empty if none is set.
func (s tlsSettings) store(prefix string, texts ...string) (store auth.Store, from string, err error) {
	for _, key := range texts {
		if text := s.String(key); text != "" {
			store.Data, from = append(store.Data, text+"\n"...), key
		}
	}
	location := prefix + ".location"
	file := s.String(location)
	if file == "" {
		return store, from, nil
	}
	if from != "" {
		return store, from, fmt.Errorf("%s and %s are both set: remove one of them", location, from)
	}
	if store.Data, err = os.ReadFile(file); err != nil {
		err = fmt.Errorf("%s: %w", location, err)
	}
	store.Password = s.String(prefix + ".password")
	return store, location + "=" + file, err
}

// clients configures how clients and other nodes authenticate. With ssl.client.auth=none, the listener still requests a
// client certificate, but ignores it unless it identifies a node.
func (s tlsSettings) clients(c *tls.Config) error {
	wanted := s.String("ssl.client.auth")
	switch wanted {
	case "requested":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	case "required":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	}
	store, from, err := s.store("ssl.truststore", "ssl.truststore.certificates")
	if err == nil && from == "" {
		if wanted == "none" {
			return nil
		}
		// The system roots cannot be the default, because public authorities issue certificates to anyone.
		err = fmt.Errorf("ssl.client.auth=%s needs ssl.truststore.location: a file with the certificates of the authorities that issue client certificates", wanted)
	}
	if err != nil {
		return err
	}
	trusted, err := store.Trusted()
	if err != nil {
		return fmt.Errorf("%s: %w", from, err)
	}
	c.ClientCAs = x509.NewCertPool()
	for _, one := range trusted {
		c.ClientCAs.AddCert(one)
	}
	if wanted == "none" {
		c.ClientAuth = tls.RequestClientCert
		c.VerifyConnection = func(state tls.ConnectionState) error {
			if len(state.PeerCertificates) == 0 {
				return nil
			}
			if _, isNode := auth.CertifiedNode(state.PeerCertificates[0]); !isNode {
				return nil
			}
			return verifyChain(state, x509.VerifyOptions{Roots: c.ClientCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
		}
	}
	return nil
}

// versions configures the TLS versions and cipher suites. Go does not allow TLS 1.3 suites to be configured. TLS 1.2
// suites without authenticated encryption are not supported.
func (s tlsSettings) versions(c *tls.Config) error {
	for _, name := range s.List("ssl.enabled.protocols") {
		v, ok := map[string]uint16{"TLSv1.2": tls.VersionTLS12, "TLSv1.3": tls.VersionTLS13}[name]
		if !ok {
			return fmt.Errorf("ssl.enabled.protocols: unsupported version %q: use TLSv1.2, TLSv1.3 or both", name)
		}
		c.MinVersion, c.MaxVersion = min(cmp.Or(c.MinVersion, v), v), max(c.MaxVersion, v)
	}
	suites := slices.DeleteFunc(tls.CipherSuites(), func(suite *tls.CipherSuite) bool { return strings.Contains(suite.Name, "_CBC_") })
	if names := s.List("ssl.cipher.suites"); len(names) > 0 {
		for _, name := range names {
			if !slices.ContainsFunc(suites, func(suite *tls.CipherSuite) bool { return suite.Name == name }) {
				return fmt.Errorf("ssl.cipher.suites: unsupported cipher suite %q: remove it", name)
			}
		}
		suites = slices.DeleteFunc(suites, func(suite *tls.CipherSuite) bool { return !slices.Contains(names, suite.Name) })
	}
	var versions []uint16
	for _, suite := range suites {
		c.CipherSuites = append(c.CipherSuites, suite.ID)
		versions = append(versions, suite.SupportedVersions...)
	}
	if c.MinVersion, c.MaxVersion = max(c.MinVersion, slices.Min(versions)), min(c.MaxVersion, slices.Max(versions)); c.MinVersion > c.MaxVersion {
		return errors.New("ssl.cipher.suites has no cipher suite for the versions in ssl.enabled.protocols")
	}
	return nil
}
