package pods

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// Release is one installation of the chart. It is not safe for concurrent use.
type Release struct {
	*Platform
	Name string // of the StatefulSet, and of the Service for clients
	Pods []*Pod
	// Chart is the path of the chart for the next upgrade; empty for the repository's.
	Chart string

	release string
	values  []string
	chart   chart
	secrets map[string]map[string]string // by name and key
	created []*Pod                       // Pods, and then those that an upgrade has removed
}

// Install renders the chart, and creates its pods with empty volumes. They have no addresses yet, and do not run. Each
// value is an argument of Helm's --set, such as "security.enabled=true".
func (p *Platform) Install(name string, values ...string) (*Release, error) {
	r := &Release{Platform: p, release: name, secrets: map[string]map[string]string{}}
	p.releases = append(p.releases, r)
	return r, r.Upgrade(values...)
}

// Upgrade renders the chart again with further values. They apply to each pod from its next start. Pods that the
// release gains do not run yet. Those that it loses are stopped, and keep their volumes.
func (r *Release) Upgrade(values ...string) error {
	values = slices.Concat(r.values, values)
	rendered, err := render(r.Chart, r.release, values)
	if err != nil {
		return err
	}
	r.values, r.chart, r.Name = values, rendered, rendered.statefulSet().Metadata.Name
	if err := r.createSecrets(); err != nil {
		return err
	}
	size := rendered.statefulSet().Spec.Replicas
	for len(r.created) < size {
		pod, err := r.newPod(len(r.created))
		if err != nil {
			return err
		}
		r.created = append(r.created, pod)
	}
	for _, pod := range r.created[size:] {
		if err := pod.Stop(); err != nil {
			return err
		}
		pod.Delete()
	}
	r.Pods = r.created[:size:size]
	return nil
}

// createSecrets stores the Secrets that do not exist yet, as the chart does, and writes the admin's files for clients.
func (r *Release) createSecrets() error {
	for _, secret := range r.chart.all("Secret") {
		if r.secrets[secret.Metadata.Name] != nil {
			continue
		}
		files := map[string]string{}
		for key, value := range secret.Data {
			decoded, err := base64.StdEncoding.DecodeString(value)
			if err != nil {
				return fmt.Errorf("key %s of the Secret %s: %w", key, secret.Metadata.Name, err)
			}
			files[key] = string(decoded)
		}
		r.secrets[secret.Metadata.Name] = files
	}
	if !r.Secure() {
		return nil
	}
	settings := strings.ReplaceAll(r.keys()["admin.properties"], "/keys/ca.pem", r.AuthorityFile())
	return writeFiles(r.directory(), map[string]string{"ca.pem": r.keys()["ca.pem"], "admin.properties": settings})
}

func (r *Release) directory() string       { return filepath.Join(r.dir, r.Name) }
func (r *Release) keys() map[string]string { return r.secrets[r.Name+"-keys"] }

// Secure reports whether the release has TLS and logins.
func (r *Release) Secure() bool { return r.keys() != nil }

// AdminPassword returns the password of the user admin in a secure release.
func (r *Release) AdminPassword() string { return r.keys()["admin-password"] }

// AuthorityFile returns the path of the CA certificate of a secure release.
func (r *Release) AuthorityFile() string { return filepath.Join(r.directory(), "ca.pem") }

// AdminFile returns the path of the admin's client properties in a secure release.
func (r *Release) AdminFile() string { return filepath.Join(r.directory(), "admin.properties") }

// Bootstrap returns the addresses that the chart gives to clients: the Service, or the first pods of a secure release.
func (r *Release) Bootstrap() (addresses []string) {
	if !r.Secure() {
		return []string{net.JoinHostPort(r.Name+"."+serviceDomain, kafkaPort)}
	}
	for _, pod := range r.Pods[:min(3, len(r.Pods))] {
		addresses = append(addresses, pod.KafkaAddress())
	}
	return addresses
}

// ClientOptions returns the options with which a client in this process reaches the release, as the admin.
func (r *Release) ClientOptions() []kgo.Opt {
	roots := x509.NewCertPool()
	secure := roots.AppendCertsFromPEM([]byte(r.keys()["ca.pem"]))
	options := []kgo.Opt{kgo.Dialer(func(ctx context.Context, protocol, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
		conn, err := r.Dial(ctx, protocol, address)
		if err != nil || !secure {
			return conn, err
		}
		host, _, _ := net.SplitHostPort(address) // Dial has checked it
		encrypted := tls.Client(conn, &tls.Config{RootCAs: roots, ServerName: host})
		if err := encrypted.HandshakeContext(ctx); err != nil {
			_ = conn.Close()
			return nil, &net.OpError{Op: "dial", Net: protocol, Err: err} // so that the client tries again
		}
		return encrypted, nil
	})}
	if secure {
		options = append(options, kgo.SASL(scram.Auth{User: "admin", Pass: r.AdminPassword()}.AsSha512Mechanism()))
	}
	return options
}

// StartAll starts the pods that do not run, the last one first.
func (r *Release) StartAll() error {
	for _, pod := range slices.Backward(r.Pods) {
		if pod.Running() {
			continue
		}
		if err := pod.Start(); err != nil {
			return err
		}
	}
	return nil
}

// publish gives the name server the pods' present addresses.
func (r *Release) publish() {
	var all []netip.Addr
	for _, pod := range r.created {
		if address := pod.Host.Address(); address.IsValid() {
			r.DNS.Set(pod.DNSName, address)
			all = append(all, address)
		} else {
			r.DNS.Set(pod.DNSName)
		}
	}
	for _, service := range r.chart.all("Service") {
		if service.Spec.Selector.Pod != "" {
			continue // only proxies use it
		}
		r.DNS.Set(service.Metadata.Name+"."+serviceDomain, all...)
	}
}

// Endpoints returns the pods to which Kubernetes would send the connections to a Service.
func (r *Release) Endpoints(service string) (pods []*Pod) {
	for _, s := range r.chart.all("Service") {
		if s.Metadata.Name != service {
			continue
		}
		for _, pod := range r.Pods {
			if pod.Host.Address().IsValid() && (s.Spec.PublishNotReadyAddresses || pod.Ready() == nil) {
				pods = append(pods, pod)
			}
		}
	}
	return pods
}

// MayEvict reports whether the disruption budget would allow the eviction of a pod.
func (r *Release) MayEvict(evicted *Pod) bool {
	budget := r.chart.all("PodDisruptionBudget")[0].Spec
	unavailable := 0
	for _, pod := range r.Pods {
		if pod == evicted || pod.Ready() != nil {
			unavailable++
		}
	}
	return unavailable <= budget.MaxUnavailable
}

func (r *Release) newPod(index int) (*Pod, error) {
	name := fmt.Sprintf("%s-%d", r.Name, index)
	dir := filepath.Join(r.directory(), name)
	pod := &Pod{
		Name:    name,
		DNSName: name + "." + r.chart.statefulSet().Spec.ServiceName + "." + serviceDomain,
		Host:    r.Network.NewHost(),
		Binary:  r.binary,
		Volume:  filepath.Join(dir, "volume"),
		LogFile: filepath.Join(dir, "log"),
		Labels:  map[string]string{"apps.kubernetes.io/pod-index": fmt.Sprint(index)},
		release: r,
		root:    filepath.Join(dir, "root"),
	}
	return pod, os.MkdirAll(filepath.Join(pod.Volume, "lost+found"), 0o700)
}
