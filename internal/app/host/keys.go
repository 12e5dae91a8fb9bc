package host

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// Keys is what a node knows about its own certificate. It is empty if the node is not secure.
type Keys struct {
	Secrets *pki.Secrets
	Hosts   []string // the names and addresses in the certificate

	address   net.TCPAddr     // the listener for the admin
	admission *node.Admission // set if the node has just joined with an invitation
}

// prepareSecrets opens this node's existing secrets. If the node is new, prepareSecrets instead creates the secrets for
// a new cluster, or obtains them from an existing cluster by redeeming an invitation.
func (k *Keys) prepareSecrets(ctx context.Context, c Config, p *ports) (err error) {
	formatted, err := node.Formatted(c.FS, c.Dir)
	if err != nil {
		return err
	}
	all := p.Listeners
	for _, address := range c.AttachedAddresses {
		if l, _, err := setup.ParseAddress(address); err == nil {
			all = append(slices.Clip(all), l)
		}
	}
	for _, name := range c.CertificateNames {
		if net.ParseIP(name) == nil && !hostName.MatchString(name) {
			return fmt.Errorf("invalid --certificate-name %q: use a host name or an IP address, without a port", name)
		}
		all = append(slices.Clip(all), setup.Listener{Host: name})
	}
	k.Hosts, k.address = p.certificateHosts(all), *p.addresses[0].(*net.TCPAddr)
	defer func() {
		if err == nil {
			err = markSecure(c)
		}
	}()
	if !formatted && c.invitation != nil {
		return k.redeem(ctx, c, p.Endpoints)
	}
	if hasNewInvitation(c) {
		if err := k.rejoin(ctx, c, p.Endpoints); err != nil {
			return err
		}
	}
	missing := !setup.Exists(c.Secrets)
	if !missing {
		k.Secrets, err = pki.OpenSecrets(c.Secrets)
	}
	switch {
	case missing && formatted && markedSecure(c):
		return errNoSecrets(c)
	case missing && formatted:
		return fmt.Errorf("the data directory %s belongs to an open cluster: to make that cluster secure, start this node without --secure and run \"gregor cluster secure\"", c.Dir)
	case missing && c.Static["join"] != "":
		return errors.New("--join needs an invitation to a secure cluster: create one with \"gregor cluster invite\"")
	case missing:
		first := auth.NodeIdentity{Cluster: raft.NewClusterID(loop.Real().Rand()), Node: kafka.NodeID(config.Layers{Static: c.Static.Layer()}.Int("node.id"))}
		c.Logger.Info("creating a secure cluster", "cluster", first.Cluster, "admin_settings", filepath.Join(c.Secrets, adminFile))
		err = k.createSecrets(c, first, newAdminFile)
	case err == nil && !formatted && !setup.Exists(filepath.Join(c.Secrets, newAdminFile)):
		return errors.New("this node has not finished joining its cluster: start it with --join INVITATION again")
	case err == nil:
		err = k.Secrets.Recover()
	}
	if err == nil {
		err = k.Secrets.Renew(k.Hosts, time.Now())
	}
	if err != nil {
		return fmt.Errorf("node secrets: %w", err)
	}
	return k.updateAdmin()
}

// secureFile is an empty file in the data directory of a secure node. It records that the node is secure. Without this
// file, a node that has lost its secrets directory would start with neither TLS nor authentication.
const secureFile = "secure"

func markedSecure(c Config) bool {
	_, err := vfs.ReadFile(c.FS, path.Join(c.Dir, secureFile), 1)
	return err == nil
}

func markSecure(c Config) error {
	if markedSecure(c) {
		return nil
	}
	if err := vfs.MkdirAllSync(c.FS, c.Dir); err != nil {
		return err
	}
	return vfs.WriteFile(c.FS, path.Join(c.Dir, secureFile), nil)
}

// createSecrets creates the secrets for a cluster's first node, including the admin settings. It also creates an empty
// marker file in the secrets directory; the mark argument is that file's name.
func (k *Keys) createSecrets(c Config, first auth.NodeIdentity, mark string) error {
	password, err := newAdminPassword(c.AdminPasswordFile)
	if err != nil {
		return err
	}
	authority, err := pki.NewAuthority(first.Cluster)
	if err != nil {
		return err
	}
	pair, err := authority.NewPair(auth.Holder{NodeIdentity: first}, k.Hosts)
	if err != nil {
		return err
	}
	k.Secrets = pki.NewSecrets(c.Secrets, pki.Trust{Issuer: authority})
	return k.Secrets.Create(map[string][]byte{pki.NodeFile: pair, mark: nil, adminFile: k.adminSettings(c.Secrets, password)})
}

const tokenSecretKey = "delegation.token.secret.key"

// tokenSecret returns api.Options.TokenSecret. The secret is the configured one, or else one that all nodes of a secure
// cluster derive from the authority's key. That one changes when a rotation finishes.
func (k *Keys) tokenSecret(l config.Layers) func() auth.TokenSecret {
	if secret := auth.TokenSecret(l.String(tokenSecretKey)); len(secret) > 0 {
		return func() auth.TokenSecret { return secret }
	}
	if k.Secrets == nil {
		return nil
	}
	return func() auth.TokenSecret {
		code := hmac.New(sha256.New, k.Secrets.Trust().Oldest().KeyBytes)
		code.Write([]byte("delegation tokens"))
		return code.Sum(nil)
	}
}
