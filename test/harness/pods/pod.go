package pods

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/network"
)

const kafkaPort = "9092"

// Pod is a pod of a StatefulSet. It keeps its name and its volume when it is deleted and started again.
type Pod struct {
	Name, DNSName string
	Host          *network.Host
	LogFile       string           // has the output of all starts
	Process       *harness.Process // of the latest start; nil before the first

	// The caller may change these fields between starts.
	Binary string
	Volume string            // the directory that the pod sees as /data
	Flags  []string          // follow the chart's arguments
	Env    []string          // follows the chart's variables
	Mounts []string          // directories that the pod sees under their own paths
	Labels map[string]string // for the chart's variables

	release *Release
	root    string
	job     *podSpec // nil in the StatefulSet
}

// KafkaAddress returns the address that the pod advertises.
func (p *Pod) KafkaAddress() string { return net.JoinHostPort(p.DNSName, kafkaPort) }

// Running reports whether the pod's process is running.
func (p *Pod) Running() bool { return p.Process.Running() }

// Start starts the pod's process, and does not wait for it. A pod without an address gets a new one.
func (p *Pod) Start() error {
	if p.Running() {
		return fmt.Errorf("pod %s is already running", p.Name)
	}
	if !p.Host.Address().IsValid() {
		if err := p.Move(p.release.Network.NewAddress()); err != nil {
			return err
		}
	}
	if err := p.writeRoot(); err != nil {
		return err
	}
	process, err := harness.Start(harness.Detached(p.Command(p.arguments()...)), p.LogFile)
	if err != nil {
		return fmt.Errorf("start pod %s: %w", p.Name, err)
	}
	p.Process = process
	return nil
}

// Kill kills the process, if it runs. The pod keeps its address, as after a crash.
func (p *Pod) Kill() { p.Process.Kill() }

// Stop is like Kill, but sends SIGTERM. It fails if the process outlasts the chart's grace period.
func (p *Pod) Stop() error {
	if !p.Running() {
		return nil
	}
	err := p.Process.Stop(time.Duration(p.spec().GracePeriodSeconds) * time.Second)
	if errors.Is(err, harness.ErrKilled) {
		return fmt.Errorf("stop pod %s: %w", p.Name, err)
	}
	return nil
}

// Delete kills the process, and frees the pod's address and its name in DNS.
func (p *Pod) Delete() {
	p.Kill()
	p.Host.Detach()
	p.release.publish()
}

// Move deletes the pod, and gives it an address that no pod has. It does not start the pod.
func (p *Pod) Move(address netip.Addr) error {
	p.Delete()
	defer p.release.publish()
	return p.Host.Attach(address)
}

// Swap deletes pods, and gives each the address of the next. It does not start them. They may belong to different releases.
func Swap(pods ...*Pod) (err error) {
	var addresses []netip.Addr
	for _, pod := range pods {
		addresses = append(addresses, pod.Host.Address())
		pod.Delete()
	}
	for i, pod := range pods {
		err = errors.Join(err, pod.Move(addresses[(i+1)%len(pods)]))
	}
	return err
}

// LoseVolume deletes the pod, and empties its volume.
func (p *Pod) LoseVolume() error {
	p.Delete()
	entries, err := os.ReadDir(p.Volume)
	for _, entry := range entries {
		if entry.Name() != "lost+found" {
			err = errors.Join(err, os.RemoveAll(filepath.Join(p.Volume, entry.Name())))
		}
	}
	return err
}

// Isolate drops all the pod's packets until Platform.Heal, even if it moves. The probes still reach it.
func (p *Pod) Isolate() { p.release.Network.Isolate(p.Host) }

// CutOff is like Isolate, but the pod can still reach the clients, the name server and other releases.
func (p *Pod) CutOff() {
	for _, other := range p.release.created {
		p.release.Network.Cut(p.Host, other.Host)
	}
}

// Ready runs the chart's readiness probe once. The error has the pod's answer.
func (p *Pod) Ready() error { return p.probe(p.container().Readiness) }

// Alive runs the chart's liveness probe once.
func (p *Pod) Alive() error { return p.probe(p.container().Liveness) }

func (p *Pod) probe(check probe) error {
	status, body := p.get(check)
	if status < http.StatusOK || status >= http.StatusBadRequest {
		return fmt.Errorf("%s of pod %s: status %d: %s", check.Get.Path, p.Name, status, strings.TrimSpace(body))
	}
	return nil
}

// Get requests a path from the pod's HTTP port, without a login. The status is 0 if the pod does not answer.
func (p *Pod) Get(path string) (status int, body string) {
	request := p.container().Readiness
	request.Get.Path = path
	return p.get(request)
}

// port returns the number of a port of the container, or 0 if it has no such port.
func (p *Pod) port(name string) uint16 {
	for _, port := range p.container().Ports {
		if port.Name == name {
			return port.Number
		}
	}
	return 0
}

// get sends a request as the kubelet does: from the pod's own machine, and without checking the certificate.
func (p *Pod) get(request probe) (status int, body string) {
	address := netip.AddrPortFrom(p.Host.Address(), p.port(request.Get.Port))
	transport := &http.Transport{DisableKeepAlives: true, DialContext: p.Host.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	client := http.Client{Timeout: time.Duration(request.TimeoutSeconds) * time.Second, Transport: transport}
	response, err := client.Get(strings.ToLower(request.Get.Scheme) + "://" + address.String() + request.Get.Path)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	data, _ := io.ReadAll(response.Body) // a short body fails the caller's check
	return response.StatusCode, string(data)
}
