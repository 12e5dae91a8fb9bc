package daemon

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// A secure node has its own keys and certificates (see secrets), and uses TLS on every connection. Clients log in with
// a password, and nodes with their certificates. A node is secure if its secrets directory exists, so only its first
// start needs the --secure flag.

// secretsName is the name of the secrets directory within the data directory.
const secretsName = "secrets"

// AdminUser is the first user of a secure cluster.
const AdminUser = "admin"

// secureSettings returns a secure node's settings: those that the operator has set, plus those derived from the
// secrets.
func secureSettings(static config.Static, secrets string) (config.Static, error) {
	all := config.Static{}
	for _, key := range slices.Sorted(maps.Keys(static)) {
		if _, rest := config.SplitListenerKey(key); strings.HasPrefix(rest, "ssl.keystore.") || strings.HasPrefix(rest, "ssl.truststore.") || rest == "ssl.client.auth" {
			return nil, fmt.Errorf("%s: a secure node issues its own certificates: remove the setting", key)
		}
		all[key] = static[key]
	}
	listens := config.SplitList(config.Layers{Static: static.Layer()}.String("listeners"))
	for i, text := range listens {
		if static["listeners"] == "" || !strings.Contains(text, "://") {
			_, address, named := strings.Cut(text, "://")
			if !named {
				address = text
			}
			listens[i] = protocolSASLSSL + "://" + address
		}
	}
	all["listeners"] = strings.Join(listens, ",")
	if _, set := all["authorizer.class.name"]; !set {
		all["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	}
	if all["authorizer.class.name"] != "" {
		all["super.users"] = strings.TrimPrefix(all["super.users"]+";User:"+AdminUser, ";")
	}
	if _, set := all["audit.log.max.bytes"]; !set {
		all["audit.log.max.bytes"] = secureAuditBytes
	}
	all["ssl.keystore.location"], all["ssl.truststore.location"] = filepath.Join(secrets, nodeFile), filepath.Join(secrets, authorityFile)
	return all, nil
}

// secureAuditBytes is the default audit.log.max.bytes for a secure node.
const secureAuditBytes = "67108864"

// useSecrets sets c.Secrets, c.invitation and c.open. If the node is secure, or becomes secure with this start, it also
// applies secureSettings to c.Static, and returns true.
func (c *Config) useSecrets() (secure bool, err error) {
	if c.Secrets == "" {
		c.Secrets = filepath.Join(c.Dir, secretsName)
	}
	if c.Static["join"] != "" {
		c.Static = maps.Clone(c.Static)
		if c.invitation, err = takeInvitation(c.Static); err != nil {
			return false, err
		}
	}
	if exists(c.Secrets + preparedSuffix) { // a second process must not adopt secrets prepared for a running node
		if err := node.CheckUnused(c.FS, c.Dir); err != nil {
			return false, explainLock(err, c.Dir)
		}
	}
	wasOpen, open, err := adoptSecrets(c.Secrets)
	if err != nil {
		return false, err
	}
	if c.open = open; wasOpen {
		c.Static, c.Insecure = maps.Clone(c.Static), false
		secureAddresses(c.Static)
	}
	if !exists(c.Secrets) && c.invitation == nil {
		if _, err := vfs.ReadFile(c.FS, path.Join(c.Dir, secureFile), 1); err == nil {
			return false, fmt.Errorf("this node belongs to a secure cluster, but it cannot read its keys in %s: restore that directory from a backup", c.Secrets)
		}
		if !c.Secure {
			return false, nil
		}
	}
	authorized := c.Static["authorizer.class.name"] != ""
	if c.Static, err = secureSettings(c.Static, c.Secrets); err == nil && open && !authorized {
		c.Static["super.users"] += ";" + auth.Anonymous.String()
	}
	return true, err
}

// PackageDir is the data directory of the node that the deb and rpm packages install.
const PackageDir = "/var/lib/gregor"

// AdminSettings returns the path of the file with the client settings that the admin user needs to connect to the
// secure node that is running on this machine. It returns "" if there is no such node. It looks in the data directory
// that a node uses when started without flags, and then in PackageDir.
func AdminSettings() string {
	own, _ := DataDir()
	for _, dir := range []string{own, PackageDir} {
		if file := filepath.Join(dir, secretsName, adminFile); exists(file) && storage.InUse(filepath.Join(dir, "logs")) {
			return file
		}
	}
	return ""
}

// DataDir returns the data directory that a node uses when started without flags.
func DataDir() (string, error) {
	if own := os.Getenv("GREGOR_DATA_DIR"); own != "" {
		return own, nil
	}
	return dataDir(config.Layers{})
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return err == nil
}

// checkSecure returns an error if the configuration would let clients use a secure node without logging in.
func checkSecure(listens []listener, insecure bool) error {
	if insecure {
		return errors.New("the cluster is secure: remove --insecure")
	}
	for _, l := range listens {
		if l.protocol != protocolSASLSSL {
			return fmt.Errorf("listener %s uses protocol %s, but the cluster is secure: use SASL_SSL", l.name, l.protocol)
		}
	}
	return nil
}

// prepareSecrets opens this node's existing secrets. If the node is new, prepareSecrets instead creates the secrets for
// a new cluster, or obtains them from an existing cluster by redeeming an invitation.
func (d *Daemon) prepareSecrets(ctx context.Context, c Config, listens []listener) (err error) {
	formatted, err := node.Formatted(c.FS, c.Dir)
	if err != nil {
		return err
	}
	all := listens
	if l, _, err := parseAddress(c.HTTP); err == nil {
		all = append(slices.Clip(listens), l)
	}
	d.hosts = d.certificateHosts(all)
	defer func() {
		if err == nil {
			err = markSecure(c)
		}
	}()
	if !formatted && c.invitation != nil {
		return d.redeem(ctx, c, d.endpoints(config.Layers{Static: c.Static.Layer()}, listens))
	}
	missing := !exists(c.Secrets)
	if !missing {
		d.secrets, err = openSecrets(c.Secrets)
	}
	switch {
	case missing && formatted:
		return fmt.Errorf("the data directory %s belongs to an open cluster: to make that cluster secure, start this node without --secure and run \"gregor cluster secure\"", c.Dir)
	case missing && c.Static["join"] != "":
		return errors.New("--join needs an invitation to a secure cluster: create one with \"gregor cluster invite\"")
	case missing:
		first := auth.NodeIdentity{Cluster: raft.NewClusterID(loop.Real().Rand()), Node: kafka.NodeID(config.Layers{Static: c.Static.Layer()}.Int("node.id"))}
		d.logger.Info("creating a secure cluster", "cluster", first.Cluster, "admin_settings", filepath.Join(c.Secrets, adminFile))
		err = d.createSecrets(c, first, newAdminFile)
	case err == nil && !formatted && !exists(filepath.Join(c.Secrets, newAdminFile)):
		return errors.New("this node has not finished joining its cluster: start it with --join INVITATION again")
	case err == nil:
		err = d.secrets.renew(d.hosts, time.Now())
	}
	if err != nil {
		return fmt.Errorf("node secrets: %w", err)
	}
	return d.updateAdmin()
}

// secureFile is an empty file in the data directory of a secure node. It records that the node is secure. Without this
// file, a node that has lost its secrets directory would start with neither TLS nor authentication.
const secureFile = "secure"

func markSecure(c Config) error {
	name := path.Join(c.Dir, secureFile)
	if _, err := vfs.ReadFile(c.FS, name, 1); err == nil {
		return nil
	}
	if err := vfs.MkdirAllSync(c.FS, c.Dir); err != nil {
		return err
	}
	return vfs.WriteFile(c.FS, name, nil)
}

// createSecrets creates the secrets for a cluster's first node, including the admin settings. It also creates an empty
// marker file in the secrets directory; the mark argument is that file's name.
func (d *Daemon) createSecrets(c Config, first auth.NodeIdentity, mark string) error {
	password, err := newAdminPassword(c.AdminPasswordFile)
	if err != nil {
		return err
	}
	if d.secrets, err = newSecrets(c.Secrets, first.Cluster); err != nil {
		return err
	}
	pair, err := d.secrets.newNode(first, d.hosts)
	if err != nil {
		return err
	}
	settings := d.adminConnection(password).JavaProperties()
	return d.secrets.create(map[string][]byte{nodeFile: pair, mark: nil, adminFile: []byte(settings)})
}

// adminConnection returns the settings that the admin uses to connect to this node from the same machine.
func (d *Daemon) adminConnection(password string) admin.Connection {
	address := *d.addresses[0].(*net.TCPAddr)
	if address.IP.IsUnspecified() {
		address.IP = net.IPv4(127, 0, 0, 1)
	}
	return admin.Connection{Bootstrap: []string{address.String()}, TLS: &admin.TLS{CA: filepath.Join(d.secrets.dir, authorityFile)},
		SASL: &admin.SASL{Mechanism: auth.ScramSHA512.String(), User: AdminUser, Password: password}}
}

// adminPassword returns the password from the admin settings file, or "" if the operator has removed the file.
func (s *secrets) adminPassword() (string, error) {
	file := filepath.Join(s.dir, adminFile)
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	saved, err := admin.ParseClientProperties(string(text))
	if err == nil && (saved.SASL == nil || saved.SASL.Password == "") {
		err = errors.New("there is no password")
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	return saved.SASL.Password, nil
}

// updateAdmin updates the admin settings file if the node has moved to another address or directory.
func (d *Daemon) updateAdmin() error {
	password, err := d.secrets.adminPassword()
	if err != nil || password == "" {
		return err
	}
	file, text := filepath.Join(d.secrets.dir, adminFile), d.adminConnection(password).JavaProperties()
	if old, err := os.ReadFile(file); err != nil || string(old) == text {
		return err
	}
	return writeSecret(file, []byte(text))
}

// createAdmin creates a new cluster's admin user before any client can connect. If the node is killed partway through,
// the next start tries again.
func (d *Daemon) createAdmin(ctx context.Context) error {
	if d.secrets == nil {
		return nil
	}
	marker := filepath.Join(d.secrets.dir, newAdminFile)
	if !exists(marker) {
		return nil
	}
	password, err := d.secrets.adminPassword()
	if err != nil {
		return err
	}
	request := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	for _, m := range []auth.Mechanism{auth.ScramSHA256, auth.ScramSHA512} {
		u := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
		u.Name, u.Mechanism, u.Iterations, u.Salt = AdminUser, int8(m), admin.PasswordIterations, make([]byte, auth.SaltSize)
		_, _ = rand.Read(u.Salt) // never fails
		if m == auth.ScramSHA256 {
			u.SaltedPassword, err = pbkdf2.Key(sha256.New, password, u.Salt, int(u.Iterations), sha256.Size)
		} else {
			u.SaltedPassword, err = pbkdf2.Key(sha512.New, password, u.Salt, int(u.Iterations), sha512.Size)
		}
		if err != nil {
			return err
		}
		request.Upsertions = append(request.Upsertions, u)
	}
	created := make(chan error, 1)
	d.node.Controller.AlterUserScramCredentials(request, func(r *kmsg.AlterUserSCRAMCredentialsResponse) {
		if code := kafka.ErrorCode(r.Results[0].ErrorCode); code != kafka.None {
			created <- code
			return
		}
		d.node.API.AfterApplied(func() { created <- nil })
	})
	select {
	case err = <-created:
	case err = <-d.failed:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err != nil {
		return fmt.Errorf("create user %s: %w", AdminUser, err)
	}
	if err := os.Remove(marker); err != nil {
		return err
	}
	return vfs.OS(false).SyncDir(d.secrets.dir)
}

// certificateHosts returns the names and IP addresses at which clients may connect to this node.
func (d *Daemon) certificateHosts(listens []listener) []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	for _, a := range d.advertised { // any order
		hosts = append(hosts, a.host)
	}
	for _, l := range listens {
		if ip := net.ParseIP(l.host); l.host != "" && (ip == nil || !ip.IsUnspecified()) {
			hosts = append(hosts, l.host)
			continue
		}
		if name, err := os.Hostname(); err == nil {
			hosts = append(hosts, name)
		}
		interfaces, _ := net.InterfaceAddrs()
		for _, i := range interfaces {
			if n, ok := i.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
				hosts = append(hosts, n.IP.String())
			}
		}
	}
	hosts = slices.DeleteFunc(hosts, func(host string) bool { return net.ParseIP(host) == nil && !hostName.MatchString(host) })
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// hostName matches the names that a certificate can contain.
var hostName = regexp.MustCompile(`^\w[\w-]*(\.\w[\w-]*)*$`)
