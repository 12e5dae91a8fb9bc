package host

import (
	"context"
	"crypto/ecdsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki"
)

// grant is what a cluster gives a node for an invitation. It travels as PEM: the issuer's certificate and key, the node's
// certificate, and the optional blocks below.
type grant struct {
	admission *node.Admission
	trust     pki.Trust
	files     map[string][]byte // for the secrets directory, besides the authorities
}

const (
	passwordBlock = "GREGOR ADMIN PASSWORD"
	trustBlock    = "GREGOR AUTHORITIES" // a pki.Trust, during a rotation
)

// admit issues the secrets for a node that presents an invitation.
func (h *Host) admit(n auth.NodeIdentity, r *wire.JoinClusterRequest) ([]byte, error) {
	request, err := x509.ParseCertificateRequest(r.CertificateRequest)
	if err == nil {
		err = request.CheckSignature()
	}
	if err != nil {
		return nil, fmt.Errorf("certificate request: %w", err)
	}
	hosts := request.DNSNames
	for _, ip := range request.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	trust := h.Keys.Secrets.Trust()
	if trust.Leaked {
		return nil, pki.ErrLeaked
	}
	der, err := trust.Issuer.Issue(auth.Holder{NodeIdentity: n, Removals: h.removals(n.Node)}, request.PublicKey, hosts)
	if err != nil {
		return nil, err
	}
	all := slices.Concat(trust.Issuer.PEM(), pki.CertificatePEM(der))
	if trust.Rotating() {
		all = append(all, pem.EncodeToMemory(&pem.Block{Type: trustBlock, Bytes: trust.JSON()})...)
	}
	password, err := adminPassword(h.Keys.Secrets)
	if password != "" {
		all = append(all, pem.EncodeToMemory(&pem.Block{Type: passwordBlock, Bytes: []byte(password)})...)
	}
	return all, err
}

// requestGrant presents the node's invitation to the seeds.
func (k *Keys) requestGrant(ctx context.Context, c Config, seeds []peer.Address) (grant, error) {
	key, request, err := pki.JoiningKey(joiningFile(c), k.Hosts)
	if err != nil {
		return grant{}, err
	}
	ctx, peers, err := invitedPeers(ctx, *c.invitation, c.ClusterName)
	if err != nil {
		return grant{}, err
	}
	defer peers.Close()
	a, err := joinCluster(ctx, c, node.JoinOptions{Peers: peers, Seeds: seeds, RaftID: c.invitation.RaftID, CertificateRequest: request})
	if err != nil {
		return grant{}, err
	}
	g, err := k.parseGrant(c, a, key)
	if err != nil {
		return g, fmt.Errorf("secrets from the cluster: %w", err)
	}
	return g, nil
}

func (k *Keys) parseGrant(c Config, a *node.Admission, key *ecdsa.PrivateKey) (g grant, err error) {
	blocks := map[string][]byte{} // the last of each type
	for block, rest := pem.Decode(a.Secrets); block != nil; block, rest = pem.Decode(rest) {
		blocks[block.Type] = block.Bytes
	}
	if text, rotating := blocks[trustBlock]; rotating {
		g.trust, err = pki.ParseTrust(text)
	} else {
		g.trust.Issuer, err = pki.ParseAuthority(a.Secrets)
	}
	if err != nil {
		return g, err
	}
	pair, err := g.trust.Issuer.Pair(key, blocks["CERTIFICATE"])
	g.admission = a
	g.files = map[string][]byte{
		pki.NodeFile: pair,
		adminFile:    k.adminSettings(c.Secrets, string(blocks[passwordBlock])),
		invitedFile:  []byte(c.invitation.Name()),
	}
	return g, err
}
