package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

// podEnvironment runs the nodes as the pods of the Helm chart, with the chart's default of createCluster=true. Nodes and
// clients know each other only by name.
type podEnvironment struct{ *pods.Release }

func newPodEnvironment(o options, dir string) (environment, *links, error) {
	platform, err := pods.New(o.binary, dir, o.seed)
	if err != nil {
		return nil, nil, err
	}
	release, err := platform.Install("gregor", fmt.Sprintf("nodes=%d,security.enabled=%t", o.nodes, o.secure))
	if err != nil {
		platform.Close()
		return nil, nil, err
	}
	l := &links{Network: platform.Network}
	for _, pod := range release.Pods {
		l.hosts = append(l.hosts, pod.Host)
	}
	l.hosts = append(l.hosts, platform.Clients)
	return podEnvironment{release}, l, nil
}

func (e podEnvironment) address(node int) string  { return e.Pods[node].KafkaAddress() }
func (e podEnvironment) clientOptions() []kgo.Opt { return e.ClientOptions() }
func (e podEnvironment) close()                   { e.Close() }

func (e podEnvironment) startNode(n *node, _ []string) error {
	if err := os.MkdirAll(n.Dir, 0o700); err != nil {
		return err
	}
	pod := e.Pods[n.id]
	pod.Volume, pod.LogFile, pod.Flags = n.Dir, n.LogFile, n.Flags
	if err := pod.Start(); err != nil {
		return err
	}
	n.Process = pod.Process
	return nil
}

func (e podEnvironment) clientCommand(name string, line []string) *exec.Cmd {
	line = slices.Concat(e.ClientWrapper(), line, e.login(name))
	if name == "rdkafka" {
		// With its defaults, each address that vanishes costs librdkafka up to a minute, and the next fault comes sooner.
		line = append(line, "socket.timeout.ms=10000", "socket.connection.setup.timeout.ms=3000")
	}
	return exec.Command(line[0], line[1:]...)
}

// login returns the settings with which a client program logs in as the admin.
func (e podEnvironment) login(client string) []string {
	if !e.Secure() {
		return nil
	}
	settings := []string{"security.protocol=SASL_SSL", "sasl.mechanism=SCRAM-SHA-512"}
	if client == "rdkafka" {
		return append(settings, "ssl.ca.location="+e.AuthorityFile(), "sasl.username=admin", "sasl.password="+e.AdminPassword())
	}
	const jaas = `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" password=%q;`
	return append(settings, "ssl.truststore.type=PEM", "ssl.truststore.location="+e.AuthorityFile(), fmt.Sprintf(jaas, e.AdminPassword()))
}

// awaitReady waits until all pods pass the readiness probe at once.
func (e podEnvironment) awaitReady(ctx context.Context) error {
	return harness.Await(ctx, harness.NoTimeout, func() (err error) {
		for _, pod := range e.Pods {
			err = errors.Join(err, pod.Ready())
		}
		return err
	})
}

// watchClusterIDs reports a violation if the nodes' directories ever have different cluster ids, until the returned
// function is called. It reads the disks, because a node that creates a second cluster may be cut off.
func (c *cluster) watchClusterIDs() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var first string
	reported := map[string]bool{}
	look := func() {
		for _, n := range c.nodes {
			id := storedClusterID(n.Dir)
			if first == "" {
				first = id
			}
			if id != "" && id != first && !reported[id] {
				reported[id] = true
				c.violation("second-cluster", "node %d belongs to the cluster %s, not to %s", n.id, id, first)
			}
		}
	}
	var watching sync.WaitGroup
	watching.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
			look()
		}
		if first == "" {
			c.violation("second-cluster", "cannot tell: no node's directory has a cluster id")
		}
	})
	return sync.OnceFunc(func() { cancel(); watching.Wait() })
}

// storedClusterID returns the cluster id in a node's directory, or "" if it has none yet.
func storedClusterID(dataDir string) string {
	text, _ := os.ReadFile(filepath.Join(dataDir, "logs", "meta.properties"))
	for line := range strings.Lines(string(text)) {
		if id, ok := strings.CutPrefix(line, "cluster.id="); ok {
			return strings.TrimSpace(id)
		}
	}
	return ""
}
