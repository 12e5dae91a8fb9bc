//go:build integration

package slownodes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/network"
)

// layout makes three nodes unequal. The clients are near all of them.
type layout struct {
	roundTrips [3]time.Duration // from each node to the next
	lastSync   time.Duration    // added to each sync of the last node
}

func lastAway(roundTrip time.Duration) layout {
	return layout{roundTrips: [3]time.Duration{0, roundTrip, roundTrip}}
}

// cluster has three nodes, each of which leads a partition of the topic t.
type cluster struct{ *harness.Cluster }

func startCluster(t *testing.T, program string, l layout) cluster {
	links := network.New(1)
	t.Cleanup(links.Close)
	c := cluster{harness.NewCluster(t, *binary)}
	var hosts []*network.Host
	for range 4 {
		host, err := links.Add()
		c.Check(err)
		hosts = append(hosts, host)
	}
	c.Wrapper = hosts[3].Enter()
	c.Login = []kgo.Opt{kgo.Dialer(hosts[3].Dial)}
	for i, host := range hosts[:3] {
		next, link := hosts[(i+1)%3], network.Link{Delay: l.roundTrips[i] / 2}
		links.Set(host, next, link)
		links.Set(next, host, link)
		n := c.Add("--insecure") // only the test's hosts are on this network
		n.Binary, n.Wrapper = c.absolute(program), host.Enter()
		n.Address, n.HTTP = host.Address().String()+":9092", host.Address().String()+":9464"
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
	}
	if l.lastSync > 0 {
		inject := fmt.Sprintf("inject=%s:delay_enter=%dms", harness.Syncs, l.lastSync.Milliseconds())
		tracer := []string{"strace", "-D", "-f", "--seccomp-bpf", "-qq", "-o", os.DevNull, "-e", "trace=" + harness.Syncs, "-e", inject}
		c.Nodes[2].Wrapper = slices.Concat(c.Nodes[2].Wrapper, tracer)
	}
	for _, n := range c.Nodes {
		c.start(n)
	}
	c.AwaitHealthy()
	c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2")
	c.Settle()
	return c
}

func (c cluster) start(n *harness.Node) {
	n.Launch()
	isReady := c.Succeeds(fmt.Sprintf("curl -sf http://%s/readyz", n.HTTP))
	c.Check(n.Process.Await(c.Context(), harness.Patience, harness.Until("the node at "+n.Address+" is ready", isReady)))
}

func (c cluster) restart(n *harness.Node) {
	began := time.Now()
	n.Stop()
	c.start(n)
	c.Logf("the restart of %s took %v", n.Address, time.Since(began).Round(100*ms))
}

// produce writes 1,000 records a second, half of them with each client. The function stop checks that each is stored once.
func (c cluster) produce() (stop func()) {
	seeds := strings.Join(c.Addresses(), ",")
	producers := []*harness.Process{
		c.startClient("java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", os.Getenv("GREGOR_KAFKA_JARS")+"/*",
			"org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server", seeds, "--topic", "t", "--timeout", "5",
			"--message-send-max-retries", "1000", "--request-timeout-ms", "30000", "--property", "parse.key=true"),
		c.startClient("../../compat/driver", "lines-librdkafka", seeds, "t"),
	}
	for i, p := range producers {
		_, err := fmt.Fprintf(p.Input, "first\t%d\n", i)
		c.Check(err)
	}
	c.Eventually("both producers have written", func() bool { return len(c.Read("t")) == len(producers) })
	ctx, cancel := context.WithCancel(c.Context())
	sent := make(chan int, 1)
	go func() { sent <- feed(ctx, producers) }()
	return func() {
		cancel()
		want := len(producers) + <-sent
		for _, p := range producers {
			c.Check(p.Input.Close())
			c.Check(p.Wait(harness.Patience))
		}
		stored, distinct := c.Read("t"), map[string]bool{}
		for _, value := range stored {
			distinct[value] = true
		}
		c.Logf("%d records were sent, %d stored, %d distinct", want, len(stored), len(distinct))
		if len(stored) != want || len(distinct) != want {
			c.Errorf("records are lost or doubled\n%s\n%s", producers[0].Tail(2000), producers[1].Tail(2000))
		}
	}
}

func (c cluster) startClient(arguments ...string) *harness.Process {
	line := slices.Concat(c.Wrapper, arguments)
	p, err := harness.StartPiped(exec.Command(line[0], line[1:]...), filepath.Join(c.TempDir(), "log"))
	c.Check(err)
	c.Cleanup(p.Kill)
	return p
}

// feed gives the producers a record for each millisecond, in turn, and returns their number.
func feed(ctx context.Context, producers []*harness.Process) (sent int) {
	for began := time.Now(); ctx.Err() == nil; time.Sleep(2 * ms) {
		for ; sent < int(time.Since(began)/ms); sent++ {
			// If the producer has exited, the record is missing in the end.
			_, _ = fmt.Fprintf(producers[sent%len(producers)].Input, "%d\t%0200d\n", sent, sent)
		}
	}
	return sent
}
