//go:build integration && platform

package operations

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/pods"
)

// outsideProgram is a client on the clients' host.
type outsideProgram struct {
	*harness.Process
	output string // a file
}

func startOutside(c *pods.Cluster, name, command string) outsideProgram {
	c.Helper()
	line := append(c.ClientWrapper(), "sh", "-c", fmt.Sprintf("exec %s > %s.out", command, name))
	program := exec.Command(line[0], line[1:]...)
	program.Dir = c.Home
	process, err := harness.StartPiped(program, filepath.Join(c.Home, name+".log"))
	c.Check(err)
	c.Cleanup(func() {
		process.Kill()
		if c.Failed() {
			c.Logf("%s:\n%s", name, process.Tail(3000))
		}
	})
	return outsideProgram{process, filepath.Join(c.Home, name+".out")}
}

// hasPrinted reports whether each of the lines is in the program's output.
func (p outsideProgram) hasPrinted(lines []string) bool {
	text, _ := os.ReadFile(p.output) // the shell may not have created it yet
	printed := strings.Fields(string(text))
	return !slices.ContainsFunc(lines, func(line string) bool { return !slices.Contains(printed, line) })
}

func TestClientsBehindTLSPassthrough(t *testing.T) {
	t.Parallel()
	const bootstrap = "gregor.kafka.example.org:443"
	c := pods.StartCluster(t, *binary, "security.enabled=true", `config.offsets\.topic\.num\.partitions=1`,
		"external.type=tlsroute,external.domain=kafka.example.org,external.gateway.name=edge")
	c.Run("gregor topic create orders -p 6 -r 3 -c min.insync.replicas=2 -b gregor.shop.svc:9092") // the certificates name the Service
	c.Run("gregor user create shop && gregor user allow shop --produce orders --consume orders --group shop")
	c.StartProxy()
	healthyFromOutside := c.Succeeds("gregor status --timeout 5s -b " + bootstrap)
	c.Eventually("the proxy leads to all pods", healthyFromOutside)
	if _, err := c.Try("gregor topic list --timeout 1s"); err == nil {
		t.Fatal("a client has reached a pod without the proxy")
	}

	// Both clients verify names by default. The options say so, in case that changes.
	const verify = "ssl.endpoint.identification.algorithm=https"
	java := " --bootstrap-server " + bootstrap + " --topic orders --command-config shop/java.properties --command-property " + verify
	kcat := "kcat -E -u -m 60 -F shop/librdkafka.conf -X " + verify + " -b " + bootstrap
	consumers := []outsideProgram{
		startOutside(c, "java-consumer", javaTool("consumer.ConsoleConsumer")+java+" --group shop --from-beginning"),
		startOutside(c, "librdkafka-consumer", kcat+" -C -t orders"),
	}
	javaProducer := startOutside(c, "java-producer", javaTool("ConsoleProducer")+java+" --message-send-max-retries 1000 --request-timeout-ms 5000")
	var sent []string
	send := func(moment string) {
		t.Helper()
		for i := range 20 {
			line := fmt.Sprintf("%s-%d", moment, i)
			fmt.Fprintln(javaProducer.Input, "java-"+line)
			sent = append(sent, "java-"+line, "librdkafka-"+line)
		}
		c.Run("seq -f librdkafka-%s-%%g 0 19 | %s -P -t orders -X sticky.partitioning.linger.ms=0", moment, kcat)
		for _, consumer := range consumers {
			arrived := harness.Until("the records of "+moment+" have arrived", func() bool { return consumer.hasPrinted(sent) })
			c.Check(consumer.Await(c.Context(), harness.Patience, arrived))
		}
	}
	send("before")
	c.Check(c.RollOut(c.Context(), harness.Patience, func(pod *pods.Pod) { send("without-" + pod.Name) }))
	send("after")
	c.Eventually("the cluster is healthy from outside", healthyFromOutside)
}

func TestClientsBehindNodePorts(t *testing.T) {
	t.Parallel()
	c := pods.StartCluster(t, *binary, "nodes=2,security.enabled=true")
	c.Run("gregor topic create orders -p 4 -r 1")
	c.Check(c.Upgrade("external.type=nodeport,external.host=machines.example.org"))
	c.Check(c.RollOut(c.Context(), harness.Patience, nil))
	c.StartProxy("machines.example.org", "other.example.org")
	const outside = " -b machines.example.org:30010"
	c.Eventually("the cluster is healthy from outside", c.Succeeds("gregor status --timeout 5s"+outside))
	for partition := range 4 {
		c.Run("gregor produce orders --partition %d record-%[1]d"+outside, partition)
	}
	if out := c.Run("gregor consume orders --from-beginning --exit-at-end" + outside); strings.Count(out, "record-") != 4 {
		t.Errorf("got %s", out)
	}
	c.Find(c.Run("gregor cluster describe"+outside), "machines.example.org:30011 .* machines.example.org:30012")
	if out, err := c.Try("gregor topic list -b other.example.org:30010 --timeout 2s"); !strings.Contains(out, "certificate") {
		t.Errorf("a name that the certificates lack: %v\n%s", err, out)
	}
}
