package host

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/raft"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// invitationLifetime is how long a new node can use an invitation.
const invitationLifetime = time.Hour

// Invite returns an invitation for one new node, in the form that --join accepts. The secrets argument is the secrets
// directory of any node in the cluster, and addresses lists one or more of the cluster's nodes.
func Invite(secrets string, addresses []string) (string, error) {
	s, err := pki.OpenSecrets(secrets)
	if err != nil {
		return "", err
	}
	if s.Trust().Leaked {
		return "", pki.ErrLeaked
	}
	return invite(s.Trust().Issuer, addresses), nil
}

func invite(a *pki.Authority, addresses []string) string {
	i := a.Invite(raft.NewID(loop.Real().Rand()), time.Now().Add(invitationLifetime))
	return i.String() + "@" + strings.Join(addresses, ",")
}

// takeInvitation removes the invitation from the join setting, leaving only addresses, and returns the invitation. It
// returns nil if there is no invitation.
func takeInvitation(static config.Static) (*auth.Invitation, error) {
	seeds := config.SplitList(static["join"])
	if at := slices.IndexFunc(seeds, auth.IsInvitation); at < 0 {
		return nil, nil
	} else if at > 0 {
		return nil, errors.New("join: put the invitation before all other addresses")
	}
	text, first, _ := strings.Cut(seeds[0], "@")
	i, err := auth.ParseInvitation(text)
	if err != nil {
		return nil, fmt.Errorf("join: %w", err)
	}
	seeds[0] = first
	static["join"] = strings.Join(seeds, ",")
	return &i, nil
}

var errInvitationExpired = errors.New("the invitation has expired: create a new one with \"gregor cluster invite\"")

// redeem joins the cluster that issued the invitation and creates this node's secrets. The node's private key never
// leaves this machine: the cluster only receives a certificate request. self lists this node's addresses, and the marks
// argument lists the names of empty marker files to create in the secrets directory.
func (k *Keys) redeem(ctx context.Context, c Config, self []metadata.Endpoint, marks ...string) error {
	seeds, err := setup.Seeds(config.Layers{Static: c.Static.Layer()}, self)
	if err != nil {
		return err
	}
	g, err := k.requestGrant(ctx, c, seeds)
	if err != nil {
		return err
	}
	for _, name := range marks {
		g.files[name] = nil
	}
	k.admission, k.Secrets = g.admission, pki.NewSecrets(c.Secrets, g.trust)
	return k.Secrets.Create(g.files)
}

// joiningFile returns the path of the file that holds a node's private key until the node has joined. The file is
// deleted when the node opens its data directory.
func joiningFile(c Config) string { return filepath.Join(filepath.Dir(c.Secrets), "joining.key") }

// invitedPeers returns a peer.Network that authenticates with an invitation. The returned context is cancelled if the
// invitation cannot be used. name is as Config.ClusterName.
func invitedPeers(ctx context.Context, i auth.Invitation, name string) (context.Context, *peer.Sockets, error) {
	own, err := i.Certificate()
	if err != nil {
		return nil, nil, err
	}
	ctx, refuse := context.WithCancelCause(ctx)
	peers := peer.New(wire.NodeClientID)
	peers.Secure = func(to peer.Address, conn net.Conn) (net.Conn, error) {
		if time.Now().After(i.Expires) {
			refuse(errInvitationExpired)
			return nil, errInvitationExpired
		}
		return pki.Handshake(conn, &tls.Config{
			MinVersion:           tls.VersionTLS13, // TLS 1.3 sends our certificate only after the check below
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &own, nil },
			InsecureSkipVerify:   true, // VerifyConnection checks the certificate instead
			VerifyConnection: func(state tls.ConnectionState) error {
				if err := pki.CheckHost(state, seedHost(to, name)); err != nil {
					return err // the name may resolve to the right node next time
				}
				err := pki.CheckAuthority(state, i.Authority)
				if errors.Is(err, pki.ErrClock) {
					return err
				}
				if err != nil {
					refuse(fmt.Errorf("the node at %s does not belong to the cluster that issued the invitation, "+
						"or the cluster has replaced its CA since: %w",
						to, err))
				}
				return err
			},
		})
	}
	return ctx, peers, nil
}

// seedHost returns the name that a seed's certificate must have, or "" if any will do. Nodes that are not members yet
// cannot greet a secure node, so the certificate stands in for the answer (see checkSeed).
func seedHost(seed peer.Address, clusterName string) string {
	if clusterName == "" {
		return ""
	}
	return seed.Host
}

// Revoke revokes an invitation returned by Invite.
func Revoke(ctx context.Context, invitation string) error {
	static := config.Static{"join": invitation}
	i, err := takeInvitation(static)
	if err == nil && i == nil {
		err = errors.New("this is not an invitation: copy the whole text")
	}
	if err != nil {
		return err
	}
	addresses, err := setup.Seeds(config.Layers{Static: static.Layer()}, nil)
	if err != nil {
		return err
	}
	ctx, peers, err := invitedPeers(ctx, *i, "")
	if err != nil {
		return err
	}
	defer peers.Close()
	err = errors.New("the invitation has no address: copy the whole text")
	for _, address := range addresses {
		answered := make(chan error, 1)
		peers.Call(address, peer.Control, &wire.JoinClusterRequest{Node: -1, RaftID: i.RaftID, Revoke: true}, func(r kmsg.Response, err error) {
			if joined, ok := r.(*wire.JoinClusterResponse); err == nil && ok && joined.ErrorCode != 0 {
				err = errors.New(joined.Message)
			}
			answered <- err
		})
		select {
		case err = <-answered:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if err == nil {
			return nil
		}
	}
	return err
}
