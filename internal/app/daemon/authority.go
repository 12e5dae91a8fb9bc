package daemon

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// WithAuthority returns the options for a node of a secure cluster whose certificate authority is stored in the
// directory named by the keys argument. Such nodes need no invitation from the operator, so they can all have the same
// settings, as the pods of a StatefulSet do. If a new node is going to create the cluster, WithAuthority writes that
// node's secrets. Any other new node uses the authority's key to create its own invitation. A node that already belongs
// to a cluster does not read the directory.
func (o Options) WithAuthority(ctx context.Context, keys string) (Options, error) {
	static, _, err := o.Resolve()
	if err != nil {
		return o, err
	}
	l := config.Layers{Static: static.Layer()}
	if o.Secure = true; o.Insecure {
		return o, errors.New("the cluster is secure: remove --insecure")
	} else if slices.ContainsFunc(l.List("join"), auth.IsInvitation) {
		return o, errors.New("a node with --authority needs no invitation: pass only addresses to --join")
	}
	dir, err := dataDir(l)
	if err != nil {
		return o, err
	}
	if formatted, err := node.Formatted(vfs.OS(false), dir); formatted || err != nil {
		return o, err
	}
	s, err := readAuthority(keys, filepath.Join(dir, secretsName))
	if err != nil {
		return o, fmt.Errorf("certificate authority in %s: %w", keys, err)
	}
	first, err := isFirstNode(ctx, l, o.Create)
	if err != nil {
		return o, err
	}
	join := ""
	if first {
		err = s.createFirst(kafka.NodeID(l.Int("node.id")), o.AdminPasswordFile)
	} else {
		expires := time.Now().Add(invitationLifetime)
		invitation := auth.NewInvitation(raft.NewID(loop.Real().Rand()), expires, s.authority, s.keyBytes)
		join = invitation.String() + "@" + static["join"]
	}
	o.Set = append(slices.Clip(o.Set), "join="+join)
	return o, err
}

// readAuthority reads the certificate authority from the directory named by keys. It returns secrets that use this
// authority and are stored in dir. Unlike openSecrets, it accepts group-readable files, because that is how
// Kubernetes mounts them.
func readAuthority(keys, dir string) (*secrets, error) {
	var text []byte
	for _, name := range []string{authorityFile, authorityKeyFile} {
		part, err := os.ReadFile(filepath.Join(keys, name))
		if err != nil {
			return nil, err
		}
		text = auth.JoinPEM(text, part)
	}
	pair, err := auth.Store{Data: text}.KeyPair()
	if err != nil {
		return nil, err
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	switch {
	case !ok:
		return nil, fmt.Errorf("%s is not an ECDSA key: create one for the curve P-256", authorityKeyFile)
	case !pair.Leaf.IsCA || pair.Leaf.KeyUsage != 0 && pair.Leaf.KeyUsage&x509.KeyUsageCertSign == 0:
		return nil, fmt.Errorf("%s may not sign certificates: create one with CA:TRUE and keyCertSign", authorityFile)
	case time.Now().After(pair.Leaf.NotAfter):
		return nil, fmt.Errorf("%s expired on %s", authorityFile, pair.Leaf.NotAfter.Format(time.DateOnly))
	}
	return withAuthority(dir, pair.Leaf, key)
}

// isFirstNode reports whether a node with an empty data directory has to create the cluster.
func isFirstNode(ctx context.Context, l config.Layers, create bool) (bool, error) {
	if alone := len(l.List("join")) == 0; alone || !create {
		return alone, nil
	}
	var self []metadata.Endpoint
	for _, text := range slices.Concat(l.List("advertised.listeners"), l.List("listeners")) {
		own, _, err := parseAddress(text)
		if err != nil {
			return false, err
		}
		self = append(self, metadata.Endpoint{Host: own.host, Port: uint16(own.port)})
	}
	others, err := seeds(l, self)
	return err == nil && createsCluster(ctx, l, self, others), err
}

// createFirst writes the secrets for the first node of a cluster. When the node starts, it adds its addresses to the
// certificate and to the admin's settings.
func (s *secrets) createFirst(id kafka.NodeID, passwordFile string) error {
	password, err := newAdminPassword(passwordFile)
	if err != nil {
		return err
	}
	pair, err := s.newNode(auth.NodeIdentity{Cluster: raft.NewClusterID(loop.Real().Rand()), Node: id}, nil)
	if err != nil {
		return err
	}
	login := admin.Connection{
		SASL: &admin.SASL{Mechanism: auth.ScramSHA512.String(), User: AdminUser, Password: password}}
	return s.create(map[string][]byte{nodeFile: pair, newAdminFile: nil, adminFile: []byte(login.JavaProperties())})
}
