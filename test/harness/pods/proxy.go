package pods

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/network"
)

// The proxy follows pods to their new addresses through the name server. A gateway would watch their endpoints.
const proxyDefaults = `resolvers cluster
  nameserver dns %v:53
  timeout resolve 200ms
  hold valid 200ms
defaults
  mode tcp
  timeout connect 1s
  timeout client 5m
  timeout server 5m
  default-server resolvers cluster resolve-prefer ipv4 init-addr none
  option redispatch 1
`

// StartProxy starts HAProxy in place of a gateway or of the machines' node ports. It serves the release's TLSRoutes on
// port 443, without ending TLS, and the node ports of its Services. The routes' names and the given ones lead to the
// proxy. From then on, the proxy is the clients' only way to the pods.
func (c *Cluster) StartProxy(names ...string) *network.Host {
	c.Helper()
	host, err := c.Network.Add()
	c.Check(err)
	for _, route := range c.chart.all("TLSRoute") {
		names = append(names, route.Spec.Hostnames...)
	}
	for _, name := range names {
		c.DNS.Set(name, host.Address())
	}
	for _, pod := range c.Pods {
		c.Network.Cut(c.Clients, pod.Host)
	}
	file := filepath.Join(c.directory(), "haproxy.cfg")
	c.Check(os.WriteFile(file, []byte(c.proxyConfig()), 0o600))
	line := append(host.Enter(), "haproxy", "-db", "-n", "256", "-f", file)
	harness.Launch(c.T, exec.Command(line[0], line[1:]...))
	return host
}

func (r *Release) proxyConfig() string {
	var b strings.Builder
	fmt.Fprintf(&b, proxyDefaults, r.DNS.Host.Address())
	b.WriteString("frontend gateway\n  bind :443\n  tcp-request inspect-delay 5s\n  tcp-request content accept if { req.ssl_hello_type 1 }\n")
	for _, route := range r.chart.all("TLSRoute") {
		to := route.Spec.Rules[0].Backends[0]
		fmt.Fprintf(&b, "  use_backend %s_%d if { req.ssl_sni -i %s }\n", to.Name, to.Port, strings.Join(route.Spec.Hostnames, " "))
	}
	for _, service := range r.chart.all("Service") {
		for _, port := range service.Spec.Ports {
			backend := fmt.Sprint(service.Metadata.Name, "_", port.Port)
			if port.NodePort != 0 {
				fmt.Fprintf(&b, "frontend port_%d\n  bind :%[1]d\n  default_backend %s\n", port.NodePort, backend)
			}
			fmt.Fprintf(&b, "backend %s\n  balance roundrobin\n", backend)
			selected := slices.DeleteFunc(slices.Clone(r.Pods), func(pod *Pod) bool {
				return service.Spec.Selector.Pod != "" && service.Spec.Selector.Pod != pod.Name
			})
			for _, pod := range selected {
				fmt.Fprintf(&b, "  server %s %s:%d\n", pod.Name, pod.DNSName, pod.port(port.TargetPort))
			}
		}
	}
	return b.String()
}
