package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/security/auth"
)

func TestNodesInRacksUseTLSOnlyForWorkloadThatAsksForIt(t *testing.T) {
	c := options(func(c *config) { c.workloads, c.cluster, c.disk = []string{forPage}, 3, volumeDisk })
	selected := selectWorkloads(c)
	if len(selected) != 2 || selected[0].tls || !selected[1].tls {
		t.Fatalf("the page has %d workloads, or not a plain one and then one with TLS", len(selected))
	}
	b := newBench(c, selected)
	for _, w := range selected {
		for _, e := range b.entrants(w) {
			n := &node{port: e.host.port}
			for _, l := range e.host.listeners(c, n)[1:] {
				if (l.protocol == "SSL") != w.tls {
					t.Errorf("%s: %s has the listener %+v", w.name, e.name, l)
				}
			}
			mutual := slices.Contains(e.host.listenerSettings(c, n), "listener.name.racks.ssl.client.auth=required")
			if mutual != w.tls {
				t.Errorf("%s: the nodes of %s authenticate each other: %v", w.name, e.name, mutual)
			}
		}
	}
}

func TestOnlyNodesInRacksAreReplacedForTLS(t *testing.T) {
	for _, test := range []struct {
		on    config
		names []string
		kept  bool
	}{
		{config{disk: localDisk}, []string{"java-produce-1024-json", "tls-java-produce-1024-json"}, true},
		{config{disk: volumeDisk, cluster: 3}, []string{"cluster-volume-1x6-json", "cluster-tls-volume-1x6-json"}, false},
	} {
		c := options(func(c *config) { c.workloads, c.cluster, c.disk = test.names, test.on.cluster, test.on.disk })
		selected := selectWorkloads(c)
		b := newBench(c, selected)
		b.running["gregor"] = &cluster{system: b.entrants(selected[0])[0].host}
		b.discardUnfit(selected[1])
		if _, kept := b.running["gregor"]; kept != test.kept {
			t.Errorf("%s keeps the nodes: %v", selected[1].name, kept)
		}
	}
}

func TestJavaProducerWithTLSConnectsToTheListenersWithTLS(t *testing.T) {
	c := &cluster{tls: true, nodes: []*node{{port: 1000}, {port: 1001}}}
	words := c.javaProducer("topic")
	if want := []any{"produce", "127.0.0.1:1400,127.0.0.1:1401", "topic", "security.protocol=SSL"}; !slices.Equal(words[:4], want) {
		t.Errorf("got %v", words)
	}
}

func TestEachCertificateIsTrustedAndNamesItsNode(t *testing.T) {
	c := options(func(c *config) { c.cluster, c.scratch = 3, t.TempDir() })
	if err := createCertificates(c); err != nil {
		t.Fatal(err)
	}
	authority, err := os.ReadFile(c.truststore())
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	for id := range 3 {
		pair, err := tls.LoadX509KeyPair(c.keystore(id), c.keystore(id))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: "127.0.0.1"}); err != nil {
			t.Error(err)
		}
		if identity, ok := auth.CertifiedNode(pair.Leaf); !ok || int(identity.Node) != id {
			t.Errorf("the certificate of node %d names %v", id, identity)
		}
	}
}
