package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// WithAuthority returns the options for a node of a secure cluster whose certificate authority is stored in the
// directory named by the keys argument. Such nodes need no invitation from the operator, so they can all have the same
// settings, as the pods of a StatefulSet do. If a new node is going to create the cluster, WithAuthority writes that
// node's secrets. Any other new node uses the authority's key to create its own invitation. A node that already belongs
// to a cluster needs the directory only after it has missed a rotation, or has been removed.
func WithAuthority(ctx context.Context, o setup.Options, keys string, logger *slog.Logger) (setup.Options, error) {
	static, _, err := o.Resolve()
	if err != nil {
		return o, err
	}
	l := config.Layers{Static: static.Layer()}
	if o.Secure = true; o.Insecure {
		return o, errors.New("the cluster is secure: remove --insecure")
	}
	dir, err := setup.DataDir(l)
	if err != nil {
		return o, err
	}
	secrets := filepath.Join(dir, setup.SecretsName)
	formatted, err := node.Formatted(vfs.OS(false), dir)
	switch invited := slices.ContainsFunc(l.List("join"), auth.IsInvitation); {
	case err != nil, formatted && invited:
		return o, err
	case formatted:
		return withReplacedAuthority(o, keys, secrets, l.List("join")), nil
	case invited:
		return o, errors.New("a node with --authority needs no invitation: pass only addresses to --join")
	}
	authority, err := pki.ReadAuthority(keys)
	if err != nil {
		return o, fmt.Errorf("certificate authority in %s: %w", keys, err)
	}
	f := founder{name: o.ClusterName, size: o.ClusterSize, logger: logger, overTLS: func(seed peer.Address, conn net.Conn) error {
		return authority.CheckMember(conn, seedHost(seed, o.ClusterName))
	}}
	first, err := isFirstNode(ctx, l, o.Create, f)
	if err != nil {
		return o, err
	}
	join := ""
	o.ClusterSize = cmp.Or(o.ClusterSize, len(l.List("join")))
	if first {
		id := auth.NodeIdentity{Cluster: raft.NewClusterID(loop.Real().Rand()), Node: kafka.NodeID(l.Int("node.id"))}
		err = createFirst(pki.NewSecrets(secrets, pki.Trust{Issuer: authority}), id, o.AdminPasswordFile)
	} else {
		join = invite(authority, l.List("join"))
	}
	o.Set = append(slices.Clip(o.Set), "join="+join)
	return o, err
}

// withReplacedAuthority adds an invitation if the directory keys has another authority than the node's secrets. The
// cluster decides which of them is out of date. It also adds one for a node that the cluster has removed.
func withReplacedAuthority(o setup.Options, keys, secrets string, seeds []string) setup.Options {
	mounted, err := pki.ReadAuthority(keys)
	if err != nil || len(seeds) == 0 {
		return o
	}
	own, err := pki.OpenSecrets(secrets)
	replaced := err == nil && own.Trust().Issuer.Fingerprint() != mounted.Fingerprint()
	if replaced || setup.Exists(filepath.Join(secrets, removedFile)) {
		o.Set = append(slices.Clip(o.Set), "join="+invite(mounted, seeds))
	}
	return o
}

// isFirstNode reports whether a node with an empty data directory has to create the cluster.
func isFirstNode(ctx context.Context, l config.Layers, create bool, f founder) (bool, error) {
	if alone := len(l.List("join")) == 0; alone || !create {
		return alone, nil
	}
	var self []metadata.Endpoint
	for _, text := range slices.Concat(l.List("advertised.listeners"), l.List("listeners")) {
		own, _, err := setup.ParseAddress(text)
		if err != nil {
			return false, err
		}
		self = append(self, metadata.Endpoint{Host: own.Host, Port: uint16(own.Port)})
	}
	if _, err := setup.Seeds(l, self); err != nil {
		return false, err
	}
	return f.creates(ctx, l, self)
}

// createFirst writes the secrets for the first node of a cluster. When the node starts, it adds its addresses to the
// certificate and to the admin's settings.
func createFirst(s *pki.Secrets, id auth.NodeIdentity, passwordFile string) error {
	password, err := newAdminPassword(passwordFile)
	if err != nil {
		return err
	}
	pair, err := s.Trust().Issuer.NewPair(auth.Holder{NodeIdentity: id}, nil)
	if err != nil {
		return err
	}
	login := kit.Connection{
		SASL: &kit.SASL{Mechanism: auth.ScramSHA512.String(), User: AdminUser, Password: password}}
	return s.Create(map[string][]byte{pki.NodeFile: pair, newAdminFile: nil, adminFile: []byte(login.JavaProperties())})
}
