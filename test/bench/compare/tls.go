package main

import "strings"

// withTLS returns a workload whose load generators connect with TLS. Nodes in racks then use TLS between them too.
func (b builder) withTLS(w workload) workload {
	how := "; with TLS."
	if b.inRacks() {
		how = "; with TLS, also between the nodes."
	}
	w.name = "tls-" + w.name
	w.what = strings.TrimSuffix(w.what, ".") + how
	w.title += ", with TLS"
	w.tls = true
	w.newCode = w.java // the client has its own TLS code to compile
	return w
}

// needsTLS reports whether the nodes for a workload have TLS. A single node keeps a listener with TLS for the whole run, which
// spares Kafka another warm-up. In racks, TLS also changes the replication, so a workload gets it only if it asks.
func (b *bench) needsTLS(w workload) bool {
	if b.inRacks() || w.fresh {
		return w.tls
	}
	return b.tls
}

// trustSettings returns the settings with which a node or the Java client verifies a node's certificate.
func (c config) trustSettings() []string {
	return []string{"ssl.truststore.type=PEM", "ssl.truststore.location=" + c.truststore()}
}

// tlsBootstrap is like bootstrap, for the listeners with TLS.
func (c *cluster) tlsBootstrap() string {
	var addresses []string
	for _, n := range c.nodes {
		addresses = append(addresses, n.addrAt(tlsPort))
	}
	return strings.Join(addresses, ",")
}

// rdkafka runs the load generator that uses librdkafka, with TLS if the workload asks for it.
func (c *cluster) rdkafka(mode string, args ...any) (figures, error) {
	brokers := c.bootstrap()
	if c.tls {
		brokers = c.tlsBootstrap()
		args = append(args, "security.protocol=ssl", "enable.ssl.certificate.verification=false")
	}
	return c.generate("rdload", append([]any{mode, brokers}, args...)...)
}

// javaProducer returns the command with which the Java client produces, with TLS if the workload asks for it.
func (c *cluster) javaProducer(args ...any) []any {
	brokers := c.bootstrap()
	if c.tls {
		brokers = c.tlsBootstrap()
		args = append(args, "security.protocol=SSL")
		for _, setting := range c.trustSettings() {
			args = append(args, setting)
		}
	}
	return append([]any{"produce", brokers}, args...)
}
