package host_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/app/apptest"
	"github.com/gregorhq/gregor/internal/app/daemon"
	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/security/pki/pkitest"
)

// secureNodes starts the nodes of a cluster, each with one listener. The files callback returns a node's certificate
// settings.
func secureNodes(t *testing.T, protocol string, disks []vfs.FS, files func(node int) config.Static) (nodes []*daemon.Daemon) {
	t.Helper()
	for i, disk := range disks {
		static := files(i)
		static["listeners"], static["min.insync.replicas"] = protocol+"://127.0.0.1:0", "3"
		if i > 0 {
			static["join"] = nodes[0].Addresses()[0].String()
		}
		nodes = append(nodes, apptest.Start(t, host.Config{FS: disk, Dir: "/data", Static: static}))
	}
	return nodes
}

// TestReplicationWithTLSWhileCertificatesAreReplaced replaces a cluster's certificate authority without stopping a
// producer.
func TestReplicationWithTLSWhileCertificatesAreReplaced(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	dir, later := t.TempDir(), time.Now().Add(time.Hour)
	old, renewed := pkitest.NewAuthority(t), pkitest.NewAuthority(t)
	name := func(node int) string { return filepath.Join(dir, strconv.Itoa(node)+".pem") }
	trusted := filepath.Join(dir, "trusted.pem")
	issue := func(from *pkitest.Authority) {
		for i := range 3 {
			// Clients check the IP address, and nodes check the URI.
			template := pkitest.CertificateFor("node", later)
			template.URIs = []*url.URL{auth.NodeIdentity{Cluster: "test", Node: kafka.NodeID(i)}.URI()}
			apptest.WriteFile(t, name(i), from.Issue(t, template))
		}
	}
	issue(old)
	apptest.WriteFile(t, trusted, old.PEM)
	disks := []vfs.FS{vfs.NewMemory(), vfs.NewMemory(), vfs.NewMemory()}
	settings := func(node int) config.Static {
		return config.Static{"ssl.keystore.location": name(node), "ssl.truststore.location": trusted}
	}
	nodes := secureNodes(t, "SSL", disks, settings)
	if id := nodes[0].Node.ClusterID(); id != "test" {
		t.Errorf("the cluster id is %s, but the certificate is for cluster test", id)
	}
	both := old.Client(t, "")
	both.RootCAs.AddCert(renewed.Certificate)
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(nodes[0].Addresses()[0].String(), nodes[1].Addresses()[0].String()), kgo.DialTLSConfig(both),
		kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	produce := func() {
		t.Helper()
		for i := range 30 { // each record is acknowledged only once all three nodes have it
			if err := client.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
	}
	load := func() {
		for _, n := range nodes {
			n.TLS["SSL"].Check(time.Now(), n.Config.Logger)
		}
	}
	produce()
	for _, step := range []func(){
		func() { apptest.WriteFile(t, trusted, old.PEM+renewed.PEM) },
		func() { issue(renewed) },
		func() { apptest.WriteFile(t, trusted, renewed.PEM) },
	} {
		step()
		load()
		produce()
		// A restarted node opens new connections to all other nodes, and vice versa.
		address := nodes[2].Addresses()[0].String()
		if err := nodes[2].Close(); err != nil {
			t.Error(err)
		}
		static := settings(2)
		static["listeners"] = "SSL://" + address
		nodes[2] = apptest.Start(t, host.Config{FS: disks[2], Dir: "/data", Static: static})
		inSync(ctx, t, admin)
		produce()
	}
}

// TestClusterMovesToTLS restarts the nodes one by one: first to switch them to TLS, then to remove the old listener.
func TestClusterMovesToTLS(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	ca, later := pkitest.NewAuthority(t), time.Now().Add(time.Hour)
	disks := []vfs.FS{vfs.NewMemory(), vfs.NewMemory(), vfs.NewMemory()}
	var nodes []*daemon.Daemon
	var plain, secure []string
	keys := func(node int) config.Static {
		template := pkitest.CertificateFor("node", later)
		template.URIs = []*url.URL{auth.NodeIdentity{Cluster: "test", Node: kafka.NodeID(node)}.URI()}
		return config.Static{"ssl.keystore.certificate.chain": ca.Issue(t, template), "ssl.truststore.certificates": ca.PEM}
	}
	for i, disk := range disks {
		static := keys(i)
		static["listeners"] = "PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0"
		if i > 0 {
			static["join"] = plain[0]
		}
		nodes = append(nodes, apptest.Start(t, host.Config{FS: disk, Dir: "/data", Static: static}))
		plain, secure = append(plain, nodes[i].Addresses()[0].String()), append(secure, nodes[i].Addresses()[1].String())
	}
	client, err := kgo.NewClient(kgo.AlwaysRetryEOF(), kgo.SeedBrokers(secure...), kgo.DialTLSConfig(ca.Client(t, "")), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, 3, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for _, step := range []func(node int) (listeners, internal string){
		func(node int) (string, string) { return "PLAINTEXT://" + plain[node] + ",SSL://" + secure[node], "SSL" },
		func(node int) (string, string) { return "SSL://" + secure[node], "" },
	} {
		for i := range nodes {
			inSync(ctx, t, admin)
			if err := nodes[i].Close(); err != nil {
				t.Error(err)
			}
			static := keys(i)
			static["listeners"], static["inter.broker.listener.name"] = step(i)
			nodes[i] = apptest.Start(t, host.Config{FS: disks[i], Dir: "/data", Static: static})
		}
	}
	inSync(ctx, t, admin)
}

// A node with a certificate issued for the cluster may use a SASL listener without logging in. No other node can join.
func TestOnlyCertifiedNodesCanJoin(t *testing.T) {
	t.Parallel()
	ca, other := pkitest.NewAuthority(t), pkitest.NewAuthority(t)
	later := time.Now().Add(time.Hour)
	static := func(pair, trusted string) config.Static {
		return config.Static{"ssl.keystore.certificate.chain": pair, "ssl.truststore.certificates": trusted}
	}
	first := secureNodes(t, "SASL_SSL", []vfs.FS{vfs.NewMemory()}, func(int) config.Static { return static(ca.IssueNode(t, 0, later), ca.PEM) })[0]
	elsewhere := pkitest.CertificateFor("node", later)
	elsewhere.URIs = []*url.URL{auth.NodeIdentity{Cluster: "elsewhere", Node: 1}.URI()}
	for _, c := range []struct {
		name, pair, trusted, want string // want is part of the error or log message; "" if the node can join
	}{
		{"another authority", other.IssueNode(t, 1, later), ca.PEM, "certificate"},
		{"node trusts another authority", ca.IssueNode(t, 1, later), other.PEM, "signed by unknown authority"},
		{"expired", ca.IssueNode(t, 1, time.Now().Add(-time.Minute)), ca.PEM, "certificate"},
		{"another cluster", ca.Issue(t, elsewhere), ca.PEM, "cannot join"},
		{"no node", ca.Issue(t, pkitest.CertificateFor("node", later)), ca.PEM, "gregor://"},
		{"valid", ca.IssueNode(t, 5, later), ca.PEM, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			keys, failure := static(c.pair, c.trusted), ""
			keys["listeners"], keys["join"] = "SASL_SSL://127.0.0.1:0", first.Addresses()[0].String()
			log := slog.New(slog.NewTextHandler(apptest.WriterFunc(func(line string) {
				if strings.Contains(line, "cannot join") {
					failure = line
					cancel()
				}
			}), nil))
			d, err := host.Start(ctx, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: keys, Logger: log})
			if err == nil {
				if id := d.Node.ID(); id != 5 {
					t.Errorf("the node got id %d, but its certificate is for node 5", id)
				}
				_ = d.Close()
			}
			if failure += fmt.Sprint(err); !strings.Contains(failure, c.want) || (err == nil) != (c.want == "") {
				t.Errorf("got %s", failure)
			}
		})
	}
}

func TestNodeRefusesAnotherNodesCertificate(t *testing.T) {
	t.Parallel()
	ca, later, disk := pkitest.NewAuthority(t), time.Now().Add(time.Hour), vfs.NewMemory()
	for node, want := range []string{"", "the certificate belongs to node 1", ""} {
		d, err := host.Start(t.Context(), host.Config{FS: disk, Dir: "/data", Static: config.Static{
			"listeners": "SSL://127.0.0.1:0", "ssl.keystore.certificate.chain": ca.IssueNode(t, node%2, later)}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
		if err == nil {
			_ = d.Close()
		}
	}
}

// TestNodeChecksWhichNodeItReaches replaces a node with one that has a valid certificate for a different node.
func TestNodeChecksWhichNodeItReaches(t *testing.T) {
	t.Parallel()
	ca, later := pkitest.NewAuthority(t), time.Now().Add(time.Hour)
	nodes := secureNodes(t, "SSL", []vfs.FS{vfs.NewMemory(), vfs.NewMemory()}, func(node int) config.Static {
		return config.Static{"ssl.keystore.certificate.chain": ca.IssueNode(t, node, later), "ssl.truststore.certificates": ca.PEM}
	})
	for _, c := range []struct{ certificate, want string }{
		{ca.IssueNode(t, 1, later), ""}, {ca.IssueNode(t, 5, later), "reached node 5 instead of node 1"},
		{pkitest.NewAuthority(t).IssueNode(t, 1, later), "unknown authority"}, {ca.IssueNode(t, 1, time.Now().Add(-time.Minute)), "expired"},
	} {
		pair, err := tls.X509KeyPair([]byte(c.certificate), []byte(c.certificate))
		if err != nil {
			t.Fatal(err)
		}
		changed := nodes[1].TLS["SSL"].Current.Load().Clone()
		changed.Certificates = []tls.Certificate{pair}
		nodes[1].TLS["SSL"].Current.Store(changed)
		to := nodes[1].Node.Image().Broker(1).Endpoints[0]
		answered := make(chan error, 1)
		network := nodes[0].NewSockets() // a new network, which has no open connections to reuse
		defer network.Close()
		network.Call(peer.Address{Host: to.Host, Port: to.Port}, peer.Control, kmsg.NewPtrDescribeClusterRequest(), func(_ kmsg.Response, err error) { answered <- err })
		if err := <-answered; (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}

// Only nodes and super users may use the inter-node APIs on a TLS listener.
func TestClientsCannotUseInterNodeAPIs(t *testing.T) {
	t.Parallel()
	ca, later := pkitest.NewAuthority(t), time.Now().Add(time.Hour)
	keys := config.Static{"ssl.keystore.certificate.chain": ca.Issue(t, pkitest.CertificateFor("node0", later)), "ssl.truststore.certificates": ca.PEM,
		"ssl.client.auth": "requested", "authorizer.class.name": apptest.StandardAuthorizer,
		"super.users": "User:CN=node0,O=Acme;User:CN=node1,O=Acme"}
	d := secureNodes(t, "SSL", []vfs.FS{vfs.NewMemory()}, func(int) config.Static { return keys })[0]
	for _, c := range []struct {
		certificate string
		allowed     bool
	}{
		{"", false}, {ca.Issue(t, pkitest.CertificateFor("alice", later)), false}, {ca.Issue(t, pkitest.CertificateFor("node1", later)), true},
		{ca.IssueNode(t, 1, later), false}, // a node from another cluster
	} {
		network := peer.New("test")
		defer network.Close()
		network.Secure = func(_ peer.Address, conn net.Conn) (net.Conn, error) {
			config := ca.Client(t, c.certificate)
			config.ServerName = "127.0.0.1"
			return tls.Client(conn, config), nil
		}
		answered := make(chan error, 1)
		to := d.Node.Image().Broker(0).Endpoints[0]
		network.Call(peer.Address{Host: to.Host, Port: to.Port}, peer.Control, kmsg.NewPtrBrokerHeartbeatRequest(), func(_ kmsg.Response, err error) { answered <- err })
		if err := <-answered; (err == nil) != c.allowed {
			t.Errorf("allowed: %v, want %v: %v", err == nil, c.allowed, err)
		}
		if c.allowed { // the cluster's second node joins with this certificate
			keys := maps.Clone(keys)
			keys["ssl.keystore.certificate.chain"], keys["join"] = c.certificate, d.Addresses()[0].String()
			apptest.Start(t, host.Config{FS: vfs.NewMemory(), Dir: "/data", Static: keys})
		}
	}
}

// TestClientConnectionsCannotActAsNodes uses a connection that has assumed a client's identity. It must not be able to
// regain node privileges.
func TestClientConnectionsCannotActAsNodes(t *testing.T) {
	t.Parallel()
	d := apptest.StartHTTP(t, apptest.Secure(t, ""))
	conn, err := d.Link.DialAs(auth.Identity{Principal: auth.Principal{Type: "User", Name: "eve"}}, "10.0.0.1")(context.Background(), "tcp", d.Addresses()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := conn.Write(wire.AppendRequest(nil, 0, wire.NodeClientID, &wire.ActAsRequest{Principal: "Node:0", RemoteHost: "127.0.0.1"})); err != nil {
		t.Fatal(err)
	}
	if answer, err := wire.NewFrameReader(conn).Next(); err == nil {
		t.Errorf("the node responded with %q", answer)
	}
}
