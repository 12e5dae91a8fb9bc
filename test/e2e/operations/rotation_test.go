//go:build integration

package operations

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/app/host"
	"github.com/gregorhq/gregor/test/harness"
)

const rotate = "gregor cluster rotate-authority --timeout 90s"

// Of three nodes, one is down throughout. The command and a node are killed in each phase.
func TestAuthorityIsReplacedUnderLoad(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	c := newSecureCluster(t, 3, "--bucket", bucket, "--bucket-key", "key")
	c.Run("gregor topic create orders -p 3 -r 3 -c min.insync.replicas=2")
	c.Run("gregor user create shop && gregor user allow shop --produce orders")
	c.Produce("orders", 100, 100)
	c.Eventually("the backup runs", c.Succeeds("gregor backup start && gregor backup now"))
	backedUp := time.Now()
	c.Eventually("all nodes vote", c.Succeeds(`gregor cluster describe -o json | jq -e '[.quorum.members[] | select(.role != "observer")] | length == 3'`))
	c.AwaitHealthy()
	absent := c.Nodes[2]
	absent.Kill()
	old := copyDisk(c, absent)

	load := startSecureLoad(c, 1)
	rotateThroughKills(c, load, "")
	sent := load.stop()
	c.Run("cp data-0/secrets/ca.pem shop/")
	load = startSecureLoad(c, 2)
	c.Find(c.Run("! %s --finish", rotate), "--switch first")
	c.Find(c.Run("! %s --switch", rotate), "node 2 is down: start it, or add --without 2")
	rotateThroughKills(c, load, "--switch --without 2")
	out := rotateThroughKills(c, load, "--finish --without 2")
	c.Run("%s", c.Find(out, "gregor user create admin --replace"))
	expectDiskIsUseless(c, old)

	absent.Start("--join", invitation(c))
	c.AwaitHealthy()
	sent = append(sent, load.stop()...)
	logInWith(c, "admin/java.properties")
	c.ExpectAll("orders")
	expectValues(c, "orders", sent)
	c.Run("gregor backup now --timeout 80s")
	expectRestoreWithNewSecrets(c, bucket, backedUp)
}

// rotateThroughKills interrupts a step at a random point on each running node, and returns the output of its repetition.
func rotateThroughKills(c *cluster, load *secureLoad, flags string) string {
	for _, victim := range c.Nodes[:2] {
		step := launchShell(c, "exec %s %s", rotate, flags)
		time.Sleep(rand.N(120 * time.Millisecond))
		victim.Kill()
		step.Kill()
		victim.Start()
		load.awaitProgress()
	}
	out := c.Run("%s %s", rotate, flags)
	load.awaitProgress()
	return out
}

func expectDiskIsUseless(c *cluster, old *harness.Node) {
	expectCertificatesRefused(c, old.Dir)
	c.Run("sed 's/data-[0-9]*/data-0/' %s/secrets/admin.properties >old.properties", old.Dir)
	c.Find(c.Run("! gregor topic list -b %s --command-config old.properties", c.Nodes[0].Address), "wrong user name or password")

	forged, err := host.Invite(old.Dir+"/secrets", c.Addresses())
	c.Check(err)
	c.Find(c.Add().Refuses("--join", forged), "has replaced its CA")

	c.Find(old.Refuses(), "has missed a replacement")
	c.Run("gregor cluster describe -o json | jq -e '[.brokers[] | select(.fenced | not)] | length == 2'")
}

// expectRestoreWithNewSecrets restores a moment before the rotation, which must not bring back what was withdrawn.
func expectRestoreWithNewSecrets(c *cluster, bucket string, moment time.Time) {
	for _, n := range c.Nodes[:3] {
		n.Kill()
	}
	restored := c.Add(c.Nodes[0].Flags...)
	c.Run("gregor restore --from %s --bucket-key key --time %s --data-dir %s", bucket, moment.Format(time.RFC3339Nano), restored.Dir)
	restored.Start()
	c.Run("cmp data-0/secrets/ca.pem %s/secrets/ca.pem", restored.Dir)
	c.Find(c.Run("! gregor topic list -b %s --command-config old.properties", restored.Address), "wrong user name or password")
	logInWith(c, restored.Dir+"/secrets/admin.properties")
	if n := len(c.Read("orders")); n != 100 {
		c.Errorf("the restored topic has %d records, want 100", n)
	}
}

func TestLeakedAuthorityIsReplacedFromFiles(t *testing.T) {
	t.Parallel()
	c := newSecureCluster(t, 3)
	c.Run("cp -a data-2/secrets leaked && mkdir old && cp -a leaked old/secrets")
	c.Find(c.Run("! %s --leaked --from leaked", rotate), "has used the key")
	c.Find(c.Run("%s --leaked --from keys", rotate), "Copy keys to the machine of each node")
	c.AwaitProblem("still accept the leaked key")
	c.Find(c.Run("! gregor cluster invite"), "no node can join")
	c.Find(c.Run("! %s --leaked --from typo --data-dir data-1", rotate), "typo does not exist")
	c.Run("%s --leaked --from keys --data-dir data-1", rotate)
	c.AwaitRefusal(rotate+" --switch --timeout 2s", "node 2 is not ready")
	c.Run("cmp leaked/ca.pem data-2/secrets/ca.pem")
	c.Run("%s --leaked --from keys --data-dir data-2", rotate)
	c.Run("%s --switch --from keys", rotate)

	c.Nodes[2].Stop() // it has switched, so it needs no invitation
	c.Run("%s --finish --without 2", rotate)
	c.Nodes[2].Start()
	c.Eventually("node 2 drops the old authority", c.Succeeds("cmp keys/ca.pem data-2/secrets/ca.pem"))
	c.AwaitHealthy()
	expectCertificatesRefused(c, "old")
	awaitAudit(c, "no longer trusts the old authority")
	for _, used := range []string{"leaked", "keys"} {
		c.Find(c.Run("! %s --leaked --from %s", rotate, used), "has used the key")
	}
}

func TestLeakOutlastsACancelAndARestore(t *testing.T) {
	t.Parallel()
	bucket := "file://" + t.TempDir()
	c := newSecureCluster(t, 1, "--bucket", bucket, "--bucket-key", "key")
	c.Eventually("the backup runs", c.Succeeds("gregor backup start && gregor backup now"))
	c.Run("%s --leaked --from keys", rotate)
	c.Find(c.Run("%s --cancel", rotate), "still accept the leaked key")
	c.AwaitProblem("authority has leaked")
	c.Find(c.Run("! %s", rotate), "add --leaked")
	c.Run("%s --leaked --from other-keys && gregor backup now", rotate)
	c.Nodes[0].Kill()

	restored := c.Add(c.Nodes[0].Flags...)
	c.Find(c.Run("gregor restore --from %s --bucket-key key --data-dir %s", bucket, restored.Dir), "has leaked")
	c.Env = append(c.Env, "GREGOR_CLIENT="+restored.Dir+"/secrets/admin.properties")
	restored.Start()
	c.Run("%s", c.Find(c.AwaitProblem("authority has leaked"), `gregor cluster rotate-authority --leaked --from \S+`))
	c.Run("%s --switch && %[1]s --finish && gregor backup resume", rotate)
	c.AwaitHealthy()
}

func TestConsumerIsToldThatItsCertificateIsWithdrawn(t *testing.T) {
	t.Parallel()
	c := newSecureCluster(t, 1)
	c.Run("gregor topic create live && gregor produce live first-record && cp data-0/secrets/admin.pem old.pem && %s", rotate)
	consumer := launchShell(c, "exec gregor consume live --from-beginning %s", withCertificate(c, "old.pem"))
	c.Eventually("the consumer reads", func() bool { return strings.Contains(consumer.Log(), "first-record") })
	c.Run("%s --switch && %[1]s --finish", rotate)
	c.Eventually("the consumer says why it waits", func() bool { return strings.Contains(consumer.Log(), "certificate") })
}

// Pods keep their flags, and see the Secret change before or after their restart.
func TestMountedAuthorityIsReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for _, dir := range []string{"keys", "next"} {
		c.Run("mkdir %s && cd %[1]s && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 900 "+
			"-subj /CN=Shop -keyout ca.key -out ca.pem", dir)
	}
	first := c.Add("--authority", "keys").Start()
	c.Env = append(c.Env, "GREGOR_CLIENT="+first.Dir+"/secrets/admin.properties")
	second := c.Add("--authority", "keys", "--join", first.Address).Start()
	second.Stop()
	c.Run("%s --from next && %[1]s --switch --without 1 && %[1]s --finish --without 1", rotate)
	c.Run("mv keys previous && mv next keys")
	second.Start()
	second.Stop()
	second.Start("--authority", "previous")
	c.Find(second.Process.Log(), "cannot use the invitation, or the authority of --authority")
	c.Run("cmp keys/ca.pem data-1/secrets/ca.pem")
	c.AwaitHealthy()
}

func launchShell(c *cluster, format string, arguments ...any) *harness.Process {
	return harness.Launch(c.T, shellCommand(c, fmt.Sprintf(format, arguments...)))
}

func shellCommand(c *cluster, line string) *exec.Cmd {
	command := exec.Command("sh", "-c", line)
	command.Dir, command.Env = c.Home, c.Environment()
	return command
}

// secureLoad is a Java and a librdkafka producer that write to the topic orders as the user shop.
type secureLoad struct {
	c          *cluster
	java, kcat *harness.Process
	stopping   chan struct{}
	fed        chan []string // what kcat got
}

func startSecureLoad(c *cluster, number int) *secureLoad {
	l := &secureLoad{c: c, stopping: make(chan struct{}), fed: make(chan []string, 1)}
	c.Run("(cat shop/java.properties; echo retries=1000000) >producer.properties")
	l.java = launchShell(c, "exec %s --topic orders --throughput 100 --value-prefix %d --bootstrap-server $GREGOR_BOOTSTRAP "+
		"--command-config producer.properties", javaTool("VerifiableProducer"), number)
	kcat := shellCommand(c, "exec kcat -P -E -t orders -F shop/librdkafka.conf -X enable.idempotence=true -X reconnect.backoff.max.ms=500")
	input, err := kcat.StdinPipe()
	c.Check(err)
	l.kcat = harness.Launch(c.T, kcat)
	go func() {
		defer input.Close()
		var values []string
		for c.Context().Err() == nil {
			select {
			case <-l.stopping:
				l.fed <- values
				return
			case <-time.After(10 * time.Millisecond):
				values = append(values, fmt.Sprintf("kcat-%0500d", harness.Unique())) // long, because kcat reads in blocks
				fmt.Fprintln(input, values[len(values)-1])
			}
		}
	}()
	l.awaitProgress()
	return l
}

func (l *secureLoad) awaitProgress() {
	acknowledged := func() int { return strings.Count(l.java.Log(), "producer_send_success") }
	before := acknowledged()
	l.c.Eventually("the Java producer goes on", func() bool { return acknowledged() > before })
}

// stop returns all values that the producers have sent. None of them may have failed.
func (l *secureLoad) stop() []string {
	close(l.stopping)
	values := <-l.fed
	l.c.Check(l.kcat.Wait(harness.Patience))
	_ = l.java.Stop(harness.Patience) // the signal is its exit status
	for line := range strings.Lines(l.java.Log()) {
		var event struct{ Name, Value string }
		_ = json.Unmarshal([]byte(line), &event) // other lines are the client's log
		if event.Name == "producer_send_success" {
			values = append(values, event.Value)
		} else if event.Name == "producer_send_error" && !strings.Contains(line, "close") {
			l.c.Errorf("the Java producer has failed: %s", line)
		}
	}
	return values
}

func expectValues(c *cluster, topic string, values []string) {
	counts := map[string]int{}
	for _, value := range c.Read(topic) {
		counts[value]++
	}
	for _, value := range values {
		if counts[value] != 1 {
			c.Fatalf("%s has the value %s %d times", topic, value, counts[value])
		}
	}
	c.Logf("%s has each of %d values once", topic, len(values))
}
