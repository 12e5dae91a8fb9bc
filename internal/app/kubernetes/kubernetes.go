// Package kubernetes lets a pod find out what Kubernetes cannot pass to it in a variable: the zone of its machine before
// version 1.35, and the addresses of its load balancers.
//
// A node waits until it knows them. If it started without its zone, the cluster would place replicas wrongly. If it
// started without its address, it would lead partitions that outside clients cannot reach.
package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/app/setup"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	zoneLabel     = "topology.kubernetes.io/zone"
	retryInterval = time.Second
	logInterval   = 30 * time.Second
)

// Options name the objects to read. Each may be empty.
type Options struct {
	Node      string // the Node whose zone is the rack
	Service   string // LISTENER=NAME: the Service whose load balancer the listener advertises
	Bootstrap string // the Service whose load balancer the certificate names too
}

// Check returns an error if the options are malformed.
func (o Options) Check() error {
	if listener, name, _ := strings.Cut(o.Service, "="); o.Service != "" && (listener == "" || name == "") {
		return fmt.Errorf("invalid --kubernetes-service %q: use LISTENER=SERVICE", o.Service)
	}
	return nil
}

// Place is where a pod runs, and how outside clients reach it.
type Place struct {
	Zone           string   // empty if the machine has none
	Own, Bootstrap Balancer // empty unless the options name them
}

// Balancer is the load balancer of a Service.
type Balancer struct {
	Service string
	Hosts   []string
	Port    int
}

// Pod reads the objects that its options name.
type Pod struct {
	client            *client
	node              string
	listener, service string
	bootstrap         string
	// memo is a file with the last answer. The chart's temporary directory lasts as long as the pod, which cannot change
	// its machine. So a process that has crashed starts again while the API server is down.
	memo string

	problems atomic.Pointer[[]wire.HostProblem] // nil before the first check
}

// Open prepares to read the objects as the service account of the pod that runs this process.
func Open(o Options) (*Pod, error) {
	c, err := newClient(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT"), accountDir)
	if err != nil {
		return nil, err
	}
	return newPod(c, o, os.TempDir()), nil
}

func newPod(c *client, o Options, temporaryDir string) *Pod {
	p := &Pod{client: c, node: o.Node, bootstrap: o.Bootstrap, memo: filepath.Join(temporaryDir, "gregor-kubernetes.json")}
	p.listener, p.service, _ = strings.Cut(o.Service, "=")
	return p
}

// Await returns the pod's place. It tries until ctx is done, and logs what it is waiting for.
func (p *Pod) Await(ctx context.Context, logger *slog.Logger) (Place, error) {
	var logged time.Time
	for {
		place, err := p.read(ctx)
		if err == nil {
			p.remember(place)
			return place, nil
		}
		if earlier, ok := p.recall(); ok && ctx.Err() == nil {
			logger.Warn("cannot ask Kubernetes for the pod's zone and addresses; using those of the last start", "error", err)
			return earlier, nil
		}
		if time.Since(logged) > logInterval && ctx.Err() == nil {
			logged = time.Now()
			logger.Warn("waiting for Kubernetes", "reason", err)
		}
		select {
		case <-ctx.Done():
			return Place{}, ctx.Err()
		case <-time.After(retryInterval):
		}
	}
}

func (p *Pod) read(ctx context.Context) (place Place, err error) {
	if place.Zone, err = p.zone(ctx); err != nil {
		return place, err
	}
	if place.Own, err = p.balancer(ctx, p.service); err != nil {
		return place, err
	}
	place.Bootstrap, err = p.balancer(ctx, p.bootstrap)
	return place, err
}

func (p *Pod) zone(ctx context.Context) (string, error) {
	if p.node == "" {
		return "", nil
	}
	var node struct {
		Metadata struct{ Labels map[string]string }
	}
	if err := p.client.get(ctx, "/api/v1/nodes/"+url.PathEscape(p.node), &node); err != nil {
		return "", fmt.Errorf("read the zone of the Node %s: %w", p.node, err)
	}
	return node.Metadata.Labels[zoneLabel], nil
}

var errNoAddress = errors.New(`its load balancer has no address yet; see "kubectl describe service"`)

func (p *Pod) balancer(ctx context.Context, name string) (Balancer, error) {
	b := Balancer{Service: name}
	if name == "" {
		return b, nil
	}
	var service struct {
		Spec   struct{ Ports []struct{ Port int } }
		Status struct {
			LoadBalancer struct {
				Ingress []struct{ IP, Hostname string }
			}
		}
	}
	path := "/api/v1/namespaces/" + url.PathEscape(p.client.namespace) + "/services/" + url.PathEscape(name)
	if err := p.client.get(ctx, path, &service); err != nil {
		return b, fmt.Errorf("read the Service %s: %w", name, err)
	}
	for _, entry := range service.Status.LoadBalancer.Ingress {
		b.Hosts = append(b.Hosts, entry.Hostname, entry.IP) // a name comes first, because it outlasts the addresses behind it
	}
	b.Hosts = slices.DeleteFunc(b.Hosts, func(host string) bool { return host == "" })
	if len(b.Hosts) == 0 || len(service.Spec.Ports) == 0 {
		return b, fmt.Errorf("the Service %s: %w", name, errNoAddress)
	}
	b.Port = service.Spec.Ports[0].Port
	return b, nil
}

func (p *Pod) remember(place Place) {
	text, _ := json.Marshal(place)        // cannot fail
	_ = os.WriteFile(p.memo, text, 0o600) // without it, a restart waits for the API server
}

func (p *Pod) recall() (place Place, ok bool) {
	text, err := os.ReadFile(p.memo)
	ok = err == nil && json.Unmarshal(text, &place) == nil
	return place, ok && place.Own.Service == p.service && place.Bootstrap.Service == p.bootstrap
}

// Apply returns the options of a node at a place. A rack that the options set in another way stays.
func (p *Pod) Apply(place Place, o setup.Options) setup.Options {
	o.DefaultRack = place.Zone
	if own := place.Own; len(own.Hosts) > 0 {
		address := net.JoinHostPort(own.Hosts[0], strconv.Itoa(own.Port))
		o.Advertise = append(slices.Clip(o.Advertise), p.listener+"://"+address)
	}
	o.CertificateNames = slices.Concat(o.CertificateNames, place.Own.Hosts, place.Bootstrap.Hosts)
	return o
}
