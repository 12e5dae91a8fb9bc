package main

import (
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/test/bench/kafka"
)

// system is a broker implementation (Gregor or Kafka) with particular settings, which the benchmark can start.
type system struct {
	name     string
	port     int      // of the first node; the other nodes use consecutive ports
	binary   string   // Gregor's; "" for Kafka
	settings []string // key=value
	tls      bool     // see needsTLS

	// A variant can also get its guarantee from a topic's configs, and then use the nodes of the system that it varies.
	varies       *system
	topicConfigs map[string]string
}

// Each of these gives the other system's guarantee.
const (
	gregorMemory = "gregor, ack.durability=memory"
	kafkaSynced  = "kafka, flush.messages=1"
)

// flushMessages is the topic config that makes Kafka fsync.
const flushMessages = "flush.messages"

// fsyncsOutput reports whether the current load is that of kafkaSynced, on the nodes of the default Kafka.
func (c *cluster) fsyncsOutput() bool { return c.outputSpec.configs[flushMessages] != "" }

// earlierGregor takes Kafka's place, unless the options name both or select the page.
const earlierGregor = "earlier gregor"

// isVariant reports whether the named system has other settings than the defaults.
func isVariant(system string) bool { return strings.Contains(system, ",") }

func (s system) jvm() bool { return s.binary == "" }

// base returns the name of the system that the other systems are compared with.
func (c config) base() string {
	fillsPage := len(c.systems) == 0 && slices.Contains(c.workloads, forPage)
	needsKafka := fillsPage || slices.Contains(c.systems, "kafka")
	if c.earlier != "" && !needsKafka {
		return earlierGregor
	}
	return "kafka"
}

func systems(c config) []system {
	gregor := system{name: "gregor", port: 21092, binary: c.gregor}
	earlier := system{name: earlierGregor, port: 25092, binary: c.earlier}
	if c.base() == earlierGregor {
		return []system{gregor, earlier}
	}
	kafka := system{name: "kafka", port: 22092}
	all := []system{gregor, kafka}
	if c.earlier != "" {
		all = append(all, earlier)
	}
	if c.cluster == 0 || c.onVolumes() {
		all = append(all, system{name: kafkaSynced, port: 23092, settings: []string{"log.flush.interval.messages=1"},
			varies: &kafka, topicConfigs: map[string]string{flushMessages: "1"}})
	}
	return append(all, system{name: gregorMemory, port: 24092, binary: c.gregor, settings: []string{"log.ack.durability=memory"},
		varies: &gregor, topicConfigs: map[string]string{"ack.durability": "memory"}})
}

// placeFor returns the system whose nodes run a workload for s, and the topic that each turn writes to. Sharing the
// nodes spares a variant the warm-up of another JVM.
func (s system) placeFor(w workload) (host system, output topicSpec) {
	topicsSuffice := w.onlyOutput || w.fsyncsState && s.name == kafkaSynced
	if s.varies == nil || !topicsSuffice {
		return s, w.output
	}
	configs := maps.Clone(s.topicConfigs)
	maps.Copy(configs, w.output.configs)
	return *s.varies, topicSpec{w.output.partitions, configs}
}

// promptDeletion returns the settings with which a system frees disk space at once. By default, it would keep minutes
// of load on the disk.
func (s system) promptDeletion() []string {
	settings := []string{"log.segment.delete.delay.ms=100", "log.retention.check.interval.ms=1000"}
	if s.jvm() {
		settings = append(settings, "log.initial.task.delay.ms=100")
	}
	return settings
}

// makeNodes prepares the system's nodes in dir, with additional settings.
func (s system) makeNodes(c config, dir string, settings []string) (all []*node, err error) {
	settings = slices.Concat(s.settings, settings)
	if c.nodes() > 1 {
		settings = append(settings, "min.insync.replicas=2")
	}
	for id := range c.nodes() {
		name := "node-" + strconv.Itoa(id)
		n := &node{id: id, port: s.port + id}
		n.Address = n.addrAt(0)
		n.LogFile = filepath.Join(dir, name+".log")
		n.Dir = filepath.Join(dir, name)
		if c.onVolumes() {
			n.Dir = filepath.Join(c.volumes[id], filepath.Base(dir))
		}
		own := settings
		if c.inRacks() {
			own = slices.Concat(own, rackSettings(n))
		}
		if s.namesListeners(c) {
			own = slices.Concat(own, s.listenerSettings(c, n))
		}
		if all = append(all, n); !s.jvm() {
			s.configureGregor(c, n, all[0], own)
		} else if err := s.configureKafka(c, n, own); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (s system) configureGregor(c config, n, first *node, settings []string) {
	n.Binary = s.binary
	n.Flags = []string{"--node-id", strconv.Itoa(n.id), "--log-level", "warn"}
	n.Set(settings...)
	seed := first.Address
	if s.tlsBetweenNodes(c) {
		seed = first.addrAt(replicationPort)
	}
	if n != first {
		n.Flags = append(n.Flags, "--join", seed)
	}
	n.partitions = filepath.Join(n.Dir, "logs")
	launched := n.Broker
	if s.namesListeners(c) {
		launched.Address = ""
	}
	n.command = func() *exec.Cmd { return launched.Command() }
}

// configureKafka formats a KRaft node that is both broker and controller. Its heap is that of Kafka's start script.
func (s system) configureKafka(c config, n *node, settings []string) error {
	n.partitions = filepath.Join(n.Dir, "data")
	lines := kafka.SingleNode(n.Dir, n.port, n.port+1)
	if c.nodes() > 1 {
		var voters []string
		for id := range c.nodes() {
			voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, s.port+controllerPort+id))
		}
		lines = []string{
			"process.roles=broker,controller", "node.id=" + strconv.Itoa(n.id),
			"controller.quorum.voters=" + strings.Join(voters, ","),
			fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d", n.Address, n.port+controllerPort),
			"advertised.listeners=PLAINTEXT://" + n.Address,
			"controller.listener.names=CONTROLLER", "log.dirs=" + n.partitions,
		}
	}
	properties, format, err := kafka.WriteProperties(c.tool("jars"), n.Dir, append(lines, settings...))
	if err != nil {
		return err
	}
	n.command = func() *exec.Cmd { return kafka.Server(c.tool("jars"), properties, "1g") }
	_, err = c.processes.output(format.Args[0], format.Args[1:]...)
	return err
}
