package host

// Commands on a node's machine log in with admin.properties. At first, that file has the admin's password. A node cannot
// learn a later password, because clients send only its hash. So when the password changes, each node rewrites the file to
// use a certificate instead. That grants nothing new: the same directory has the authority's key.

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// adminState is the result of the last comparison of the stored password with the metadata.
type adminState struct {
	password       string
	credentials    []*metadata.UserCredential
	storesPassword atomic.Bool // they match
}

// certificateNote begins the settings that use a certificate.
const certificateNote = `# This node does not know the admin's password, so these settings use a certificate.
# To set a new password, run: gregor user create admin --replace
`

// adminSettings returns the content of adminFile. Without a password, it uses the certificate.
func (k *Keys) adminSettings(dir, password string) []byte {
	address := k.address
	if address.IP.IsUnspecified() {
		address.IP = net.IPv4(127, 0, 0, 1)
	}
	c := kit.Connection{Bootstrap: []string{address.String()}, TLS: &kit.TLS{CA: filepath.Join(dir, pki.AuthorityFile)}}
	if password != "" {
		c.SASL = &kit.SASL{Mechanism: auth.ScramSHA512.String(), User: AdminUser, Password: password}
		return []byte(c.JavaProperties())
	}
	keyStore := "ssl.keystore.type=PEM\nssl.keystore.location=" + config.EscapeProperty(filepath.Join(dir, pki.AdminFile)) + "\n"
	return []byte(certificateNote + c.JavaProperties() + keyStore)
}

func readAdminSettings(dir string) (kit.Connection, error) {
	file := filepath.Join(dir, adminFile)
	text, err := os.ReadFile(file)
	if err != nil {
		return kit.Connection{}, err
	}
	saved, err := kit.ParseClientProperties(string(text))
	if err != nil {
		return saved, fmt.Errorf("%s: %w", file, err)
	}
	return saved, nil
}

// adminPassword returns the password from the admin settings file, or "" if there is none.
func adminPassword(s *pki.Secrets) (string, error) {
	saved, err := readAdminSettings(s.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil || saved.SASL == nil {
		return "", err
	}
	return saved.SASL.Password, nil
}

// updateAdmin writes the admin settings file if it is missing, or if the node has moved to another address or directory.
func (k *Keys) updateAdmin() error {
	password, err := adminPassword(k.Secrets)
	if err != nil {
		return err
	}
	return k.writeAdmin(password)
}

func (k *Keys) writeAdmin(password string) error {
	return pki.UpdateSecret(filepath.Join(k.Secrets.Dir, adminFile), k.adminSettings(k.Secrets.Dir, password))
}

// refreshAdmin makes the admin settings use the certificate if their password no longer works.
func (h *Host) refreshAdmin() error {
	if !h.Ready() || h.Open() { // the metadata may not have the password yet
		return nil
	}
	password, err := adminPassword(h.Keys.Secrets)
	if err != nil {
		return err
	}
	credentials := h.Node.Image().Credentials(AdminUser)
	if last := &h.admin; password != last.password || !slices.Equal(credentials, last.credentials) {
		last.password, last.credentials = password, credentials
		last.storesPassword.Store(password != "" && anyMatches(credentials, password))
	}
	if h.admin.storesPassword.Load() {
		return nil
	}
	return h.Keys.writeAdmin("")
}

// anyMatches reports whether a password works with any mechanism.
func anyMatches(credentials []*metadata.UserCredential, password string) bool {
	return slices.ContainsFunc(credentials, func(c *metadata.UserCredential) bool {
		stored := auth.Credential{Mechanism: auth.Mechanism(c.Mechanism), Salt: []byte(c.Salt),
			StoredKey: []byte(c.StoredKey), Iterations: int(c.Iterations)}
		return stored.Matches(password)
	})
}

// checkPasswordFile warns if --admin-password-file does not have the admin's password. Applying it would undo a change
// of the password at each restart.
func (h *Host) checkPasswordFile() {
	file := h.Config.AdminPasswordFile
	if file == "" {
		return
	}
	password, err := newAdminPassword(file)
	if err != nil || !anyMatches(h.Node.Image().Credentials(AdminUser), password) {
		h.Config.Logger.Warn("--admin-password-file applies only to a new cluster, and does not have the admin's password: "+
			"to set it, run \"gregor user create admin --replace --password-file FILE\" on this machine", "file", file)
	}
}

// WithAdminCertificate returns a connection that uses the admin's certificate instead of the password. ok is false
// unless file, from which the connection was read, is a node's own admin settings.
func WithAdminCertificate(c kit.Connection, file string) (_ kit.Connection, ok bool) {
	certificate := filepath.Join(filepath.Dir(file), pki.AdminFile)
	usesPassword := c.TLS != nil && c.SASL != nil && c.SASL.User == AdminUser
	if !usesPassword || filepath.Base(file) != adminFile || !setup.Exists(certificate) {
		return c, false
	}
	c.TLS, c.SASL = &kit.TLS{CA: c.TLS.CA, Cert: certificate, Key: certificate}, nil
	return c, true
}

// UsesAdminCertificate reports whether a connection uses the admin's certificate in a node's secrets.
func UsesAdminCertificate(c kit.Connection) bool {
	if c.TLS == nil {
		return false
	}
	dir, name := filepath.Split(c.TLS.Cert)
	return name == pki.AdminFile && setup.Exists(filepath.Join(dir, pki.NodeFile))
}

// LocalAddress returns the address at which this machine reaches the node with a secrets directory.
func LocalAddress(secrets string) (peer.Address, error) {
	saved, err := readAdminSettings(secrets)
	if err != nil {
		return peer.Address{}, err
	}
	if len(saved.Bootstrap) == 0 {
		return peer.Address{}, fmt.Errorf("%s has no address: start the node", filepath.Join(secrets, adminFile))
	}
	return node.ParseAddress(saved.Bootstrap[0])
}
