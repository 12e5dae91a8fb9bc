package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/test/bench/prewarm"
)

// withTLS returns a workload whose load generators connect with TLS.
func (b builder) withTLS(w workload) workload {
	w.name, w.what, w.tls = "tls-"+w.name, strings.TrimSuffix(w.what, ".")+"; with TLS.", true
	w.title += ", with TLS"
	return w
}

// rdkafka runs the load generator that uses librdkafka, with TLS if the workload asks for it.
func (c *cluster) rdkafka(mode string, args ...any) (figures, error) {
	brokers := c.bootstrap()
	if c.tls {
		brokers = "127.0.0.1:" + strconv.Itoa(c.system.port+2)
		args = append(args, "security.protocol=ssl", "enable.ssl.certificate.verification=false")
	}
	return c.generate("rdload", append([]any{mode, brokers}, args...)...)
}

// tlsSettings returns the settings for a second listener, with TLS. Port+1 is reserved for Apache Kafka's controller.
func tlsSettings(c config, port int) []string {
	listeners := fmt.Sprintf("PLAINTEXT://127.0.0.1:%d,SSL://127.0.0.1:%d", port, port+2)
	return []string{
		fmt.Sprintf("listeners=%s,CONTROLLER://127.0.0.1:%d", listeners, port+1), "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL", "advertised.listeners=" + listeners,
		"ssl.keystore.type=PEM", "ssl.keystore.location=" + c.certificate(),
	}
}

func (c config) certificate() string { return filepath.Join(c.scratch, "node.pem") }

// createCertificate writes a key and a certificate that all brokers share.
func createCertificate(c config) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "node"}, NotAfter: time.Now().Add(24 * time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})...)
	return os.WriteFile(c.certificate(), text, 0o600)
}

// aclRounds is how many times the ACL workloads alternate between the two nodes in a turn.
const aclRounds = 15

// acls compares a node that checks ACLs for each request with a node that has no authorizer. Both nodes run at the same
// time, and the load alternates between them, so that changes in machine speed affect both equally.
func (b builder) acls(mode string) workload {
	args := []any{"-mode", mode, "-batch", 1024, "-conns", 2, "-inflight", 20, "-fetch", 16384}
	return workload{name: "acls-" + mode, columns: []string{"of_open", "cpu_of_open", "mb_per_s", "cpu_us_per_request"}, fresh: true,
		what: fmt.Sprintf("Raw client, `wire %s`, as a user with permissions in a cluster with %d ACLs. of_open and cpu_of_open are the throughput and the CPU time per request relative to a node without an authorizer: medians of %d pairs of runs.",
			strings.TrimSpace(fmt.Sprintln(args...)), otherACLs+1, aclRounds),
		skip: func(system string) bool { return system != "gregor" },
		run: func(open *cluster, d time.Duration) (figures, error) {
			s := open.system
			s.port += 10
			// The cluster resource has no ACL, so allow.everyone.if.no.acl.found lets all clients create ACLs.
			checked, err := startCluster(b.config, s, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
			if err != nil {
				return nil, err
			}
			defer checked.discard()
			if err := createACLs(checked.addr(), "raw"); err != nil {
				return nil, err
			}
			prewarm.File(open.dir+".prewarm", min(2e9*b.scale, maxPrewarm))
			var throughput, cpu []float64
			var last figures
			for round := range aclRounds + 1 {
				pair := map[*cluster]figures{}
				order := []*cluster{open, checked}
				if round%2 == 1 {
					slices.Reverse(order)
				}
				for _, r := range order {
					if mode == "fetch" && round == 0 {
						if _, err := r.wire("raw", d/2, "-batch", 65536); err != nil {
							return nil, err
						}
					}
					f, err := r.wire("raw", d/8, args...)
					if err != nil {
						return nil, err
					}
					pair[r] = f
				}
				if last = pair[checked]; round > 0 { // the first pair is a warm-up
					throughput = append(throughput, last["mb_per_s"]/pair[open]["mb_per_s"])
					cpu = append(cpu, last["cpu_us_per_request"]/pair[open]["cpu_us_per_request"])
				}
			}
			slices.Sort(throughput)
			slices.Sort(cpu)
			last["of_open"], last["cpu_of_open"] = throughput[aclRounds/2], cpu[aclRounds/2]
			return last, nil
		}}
}

// otherACLs is the number of ACLs for topics that the workload does not use.
const otherACLs = 1000

// createACLs allows unauthenticated clients to use a topic, and creates otherACLs additional ACLs for other topics.
func createACLs(addr, topic string) error {
	req := kmsg.NewPtrCreateACLsRequest()
	req.Version = 3
	add := func(name string, pattern kmsg.ACLResourcePatternType) {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: pattern,
			Principal: "User:ANONYMOUS", Host: "*", Operation: kmsg.ACLOperationAll, PermissionType: kmsg.ACLPermissionTypeAllow})
	}
	add(topic, kmsg.ACLResourcePatternTypeLiteral)
	for i := range otherACLs {
		add(fmt.Sprintf("%0*d", 1+i%100, i), kmsg.ACLResourcePatternTypePrefixed)
	}
	resp := kmsg.NewPtrCreateACLsResponse()
	if err := call(addr, req, resp); err != nil {
		return err
	}
	for _, r := range resp.Results {
		if r.ErrorCode != 0 {
			return fmt.Errorf("create ACL: error %d", r.ErrorCode)
		}
	}
	return nil
}
