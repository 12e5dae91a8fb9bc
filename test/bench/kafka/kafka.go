// Package kafka builds configurations and commands for Apache Kafka nodes, for tests that compare Gregor with Kafka.
// Throughout the package, the jars parameter is the directory that contains Kafka's jars.
package kafka

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// SingleNode returns the configuration for a combined broker and controller.
func SingleNode(dir string, port, controllerPort int) []string {
	return []string{
		"process.roles=broker,controller", "node.id=1",
		fmt.Sprintf("controller.quorum.voters=1@127.0.0.1:%d", controllerPort),
		fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", port, controllerPort),
		fmt.Sprintf("advertised.listeners=PLAINTEXT://127.0.0.1:%d", port),
		"controller.listener.names=CONTROLLER", "log.dirs=" + filepath.Join(dir, "data"),
		"offsets.topic.replication.factor=1", "transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
	}
}

// WriteProperties writes a node's configuration to a file in dir. It returns the path of the file, and the command that
// formats the node's data directory.
func WriteProperties(jars, dir string, lines []string) (properties string, format *exec.Cmd, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", nil, err
	}
	properties = filepath.Join(dir, "server.properties")
	if err := os.WriteFile(properties, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		return "", nil, err
	}
	return properties, exec.Command("java", "-cp", filepath.Join(jars, "*"), "kafka.tools.StorageTool", "format",
		"-t", "5L6g3nShT-eMCtK--X86sw", "-c", properties), nil
}

// Server returns the command that runs a node. heap is a JVM heap size such as "1g".
func Server(jars, properties, heap string) *exec.Cmd {
	return Java("-Xmx"+heap, "-Xms"+heap, "-cp", filepath.Join(jars, "*"), "kafka.Kafka", properties)
}

// Java returns the command that runs a JVM with the performance options of Kafka's start scripts.
func Java(args ...string) *exec.Cmd {
	return exec.Command("java", append([]string{"-server", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
		"-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15",
		"-Djava.awt.headless=true"}, args...)...)
}
