// Package pods runs the Helm chart's nodes as Kubernetes would, without Kubernetes. It needs Linux, root and Helm.
//
// A pod is a process with its own network namespace, host name and root directory. It has the arguments, variables,
// Secrets and probes of the rendered chart, and finds the other pods through a name server. The caller plays the
// kubelet and the controllers: nothing starts, restarts or moves unless the caller says so.
//
// There are no virtual addresses. A Service's name resolves to all its pods, and Release.Endpoints says which of them
// Kubernetes would send connections to. The NetworkPolicy has no effect, and Jobs run only in Release.RunHooks.
//
// Platform, Release and Pod return errors, so suites that are programs can use them. Cluster builds on them for tests.
package pods

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/gregorhq/gregor/test/harness/network"
)

const (
	namespace     = "shop"
	clusterDomain = "cluster.local"
	serviceDomain = namespace + ".svc." + clusterDomain
)

// Platform is a network with a name server, a host for clients, and any number of releases.
type Platform struct {
	Network *network.Network
	DNS     *network.DNS
	Clients *network.Host

	binary, dir string
	releases    []*Release
}

// New returns a platform without releases. Binary is the path of a static gregor. Volumes and logs go into dir.
func New(binary, dir string, seed uint64) (_ *Platform, err error) {
	p := &Platform{Network: network.New(seed), dir: dir}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	if p.binary, err = filepath.Abs(binary); err != nil {
		return nil, err
	}
	if p.DNS, err = p.Network.StartDNS(); err != nil {
		return nil, err
	}
	if p.Clients, err = p.Network.Add(); err != nil {
		return nil, err
	}
	return p, writeFiles(dir, map[string]string{"resolv.conf": p.resolverConfig(), "nsswitch.conf": "passwd: files\nhosts: files dns\n"})
}

func (p *Platform) resolverConfig() string {
	return fmt.Sprintf("nameserver %v\nsearch %s svc.%s %[3]s\noptions ndots:5\n", p.DNS.Host.Address(), serviceDomain, clusterDomain)
}

// Close kills all pods, and removes the network.
func (p *Platform) Close() {
	for _, r := range p.releases {
		for _, pod := range r.created {
			pod.Kill()
		}
	}
	if p.DNS != nil {
		p.DNS.Close()
	}
	p.Network.Close()
}

// Heal ends all faults of the network and of the name server.
func (p *Platform) Heal() {
	p.Network.Heal()
	p.DNS.Heal()
}

// ClientWrapper returns the start of a command line that runs the rest on the clients' host, with the name server.
func (p *Platform) ClientWrapper() []string {
	const script = `for file in resolv.conf nsswitch.conf; do mount --bind "$0/$file" "/etc/$file"; done; exec "$@"`
	return append(p.Clients.Enter(), "unshare", "--mount", "sh", "-ec", script, p.dir)
}

// Dial opens a connection from the clients' host. The address has a full name, or an IP address.
func (p *Platform) Dial(ctx context.Context, protocol, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if net.ParseIP(host) == nil {
		addresses, answers := p.DNS.Lookup(host)
		if len(addresses) == 0 {
			missing := &net.DNSError{Err: "no address", Name: host, IsNotFound: answers, IsTimeout: !answers}
			return nil, &net.OpError{Op: "dial", Net: protocol, Err: missing}
		}
		host = addresses[0].String()
	}
	return p.Clients.Dial(ctx, protocol, net.JoinHostPort(host, port))
}

// writeFiles writes files with the given names below dir, and creates their directories.
func writeFiles(dir string, files map[string]string) (err error) {
	for name, text := range files {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600))
	}
	return err
}
