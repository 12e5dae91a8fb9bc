//go:build integration

package operations

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/server/porttest"
)

// loseDisk kills a node, and deletes its data directory.
func loseDisk(n *node) {
	n.Cluster.Helper()
	n.Kill()
	n.Cluster.Check(os.RemoveAll(n.Dir))
}

// expectVoters fails the test unless the given number of nodes vote.
func expectVoters(c *cluster, count int) {
	c.Helper()
	out := c.Run("gregor cluster describe -o json")
	if got := strings.Count(out, `"follower"`) + 1; got != count {
		c.Errorf("%d nodes vote, want %d", got, count)
	}
}

// replace starts a node with the flags that a message gives for its id.
func replace(c *cluster, id int, message string) {
	c.Helper()
	c.Nodes[id].Start(strings.Fields(c.Find(message, fmt.Sprintf(`--node-id %d --join [\d.:]+`, id)))...)
}

func TestMostVotersAreLost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	expectVoters(c, 3)
	c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2 && gregor topic create single -p 3 -r 1")
	c.Produce("t", 300, 10)
	c.Produce("single", 30, 10)
	survivor := c.Nodes[0]
	loseDisk(c.Nodes[1])
	loseDisk(c.Nodes[2])

	status := c.AwaitProblem("no controller")
	doctor, _ := c.Try("gregor doctor --data-dir " + survivor.Dir) // fails, as the cluster is degraded
	_, console := survivor.Get("/v1/problems")
	removal, _ := c.Try("gregor cluster remove 1")
	for _, advice := range []string{status, doctor, console, removal} {
		if strings.Contains(advice, "cluster drain") || !strings.Contains(advice, "gregor cluster recover") {
			t.Errorf("wrong advice for a cluster without a controller:\n%s", advice)
		}
	}
	if code, body := survivor.Get("/readyz"); code != http.StatusOK {
		t.Errorf("the survivor is not ready: %s", body)
	}
	command := c.Find(status, `gregor cluster recover --data-dir `) + survivor.Dir
	if out, err := c.Try(command + " --yes"); err == nil || !strings.Contains(out, "stop it first") {
		t.Fatal("the command accepts the directory of a running node")
	}
	survivor.Kill()
	survivor.Launch() // it waits for a quorum, and serves no clients
	c.Eventually("the node is alive", func() bool { code, _ := survivor.Get("/healthz"); return code == http.StatusOK })
	c.AwaitRefusal("gregor status --timeout 1s", "gregor cluster recover --help")
	survivor.Kill()
	if _, err := c.Try("echo no | " + command); err == nil {
		t.Fatal("the command does not wait for a confirmation")
	}
	c.Find(c.Run("%s --dry-run --json", command), `"lost_nodes": \[ ?1, 2 ?\].*"done": false`)
	out := c.Run("echo yes | %s", command)
	gone := strings.Fields(c.Find(out, `All records of 2 partitions without a surviving replica: (single-\d single-\d)`))

	survivor.Start()
	for id := 1; id <= 2; id++ {
		c.Run("%s", c.Find(out, fmt.Sprintf(`gregor cluster remove %d --discard-data`, id)))
		replace(c, id, out)
	}
	c.AwaitHealthy()
	expectVoters(c, 3)
	lost := c.Lost("single")
	if len(lost) != 20 || slices.ContainsFunc(lost, func(p position) bool { return !slices.Contains(gone, fmt.Sprint("single-", p.Partition)) }) {
		t.Errorf("lost %v, but the command reported %v", lost, gone)
	}
	survivor.Kill() // the replacements have everything, and are a majority
	c.Produce("t", 30, 10)
	c.ExpectAll("t")
}

// The two voters were not lost after all. Together they are a majority of the old quorum.
func TestOldVotersReturnAfterRecovery(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.Run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=1") // the survivor has to take writes alone
	c.Produce("t", 90, 10)
	c.Nodes[0].Kill()
	command := "gregor cluster recover --yes --data-dir " + c.Nodes[0].Dir
	if out, err := c.Try(command); err == nil || !strings.Contains(out, "seems to be running") {
		t.Fatal("the command recovers a cluster whose other voters are running")
	}
	c.Nodes[1].Kill()
	c.Nodes[2].Kill()
	c.Run("%s", command)
	if out, err := c.Try(command + " --rejoin"); err == nil || !strings.Contains(out, "is the only voter") {
		t.Fatal("the command discards the metadata of the only voter")
	}
	c.Nodes[0].Start()
	c.Produce("t", 90, 10)
	c.ExpectAll("t")
	c.AwaitProblem("The cluster was recovered while it was down")

	c.Nodes[1].Launch()
	c.Nodes[2].Launch()
	messages := []string{c.Nodes[1].AwaitExit(), c.Nodes[2].AwaitExit()}
	for i, message := range messages {
		c.Run("echo yes | %s", c.Find(message, `gregor cluster recover --rejoin --data-dir \S+`))
		c.Nodes[i+1].Start()
	}
	c.AwaitHealthy()
	expectVoters(c, 3)
	c.Nodes[0].Kill()
	c.ExpectAll("t")
}

// One survivor has missed the last records and the last changes to the metadata.
func TestTwoOfFiveVotersSurvive(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 5, "--set", "controller.quorum.voters.max=5")
	expectVoters(c, 5)
	c.Run("gregor topic create t -p 2 -r 5")
	c.Produce("t", 20, 10)
	c.Nodes[3].Kill()
	c.Produce("t", 20, 10)
	c.Nodes[4].Kill()
	for _, n := range c.Nodes[:3] {
		loseDisk(n)
	}
	const recover = "gregor cluster recover --data-dir "
	c.Run(recover + "data-3 --inventory > 3.json && " + recover + "data-4 --inventory > 4.json")
	refusal, _ := c.Try(recover + "data-3 --survivor 4.json --yes")
	c.Find(refusal, "recover on node 4 instead")
	out := c.Run(recover + "data-4 --survivor 3.json --yes")
	c.Nodes[4].Start()
	c.Run("%s data-3 --yes", c.Find(out, `(gregor cluster recover --rejoin --data-dir) DIR`))
	c.Nodes[3].Start()
	c.ExpectAll("t")
	c.Nodes[0].Flags = nil
	replace(c, 0, out)
	c.Eventually("three nodes vote", func() bool { return strings.Count(c.Run("gregor cluster describe -o json"), `"follower"`) == 2 })
}

func TestAllAddressesChange(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size)
		c.Run("gregor topic create t -p 3")
		for _, move := range []func(i int, old []string) string{
			func(int, []string) string { return porttest.Address() },
			func(i int, old []string) string { return old[(i+1)%size] }, // each takes the next one's address
		} {
			c.Produce("t", 30, 10)
			old := c.Addresses()
			for i, n := range c.Nodes {
				n.Kill()
				n.Address = move(i, old)
			}
			join := []string{"--join", strings.Join(c.Addresses(), ",")}
			for _, n := range c.Nodes {
				n.Flags = join
				n.Launch()
			}
			c.AwaitHealthy()
			c.Produce("t", 30, 10)
			c.ExpectAll("t")
		}
	})
}

// A secure cluster moves to new addresses, its nodes swap them, and then the first node loses its disk.
func TestSecureClusterMovesAndLosesItsFirstNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	as := func(id int) string {
		return "unset GREGOR_BOOTSTRAP; export GREGOR_CLIENT=" + filepath.Join(c.Nodes[id].Dir, "secrets", "admin.properties") + "; "
	}
	await := func(id int, words string) (out string) {
		c.Eventually("gregor status says "+words, func() bool {
			out, _ = c.Try(as(id) + "gregor status --timeout 5s") // fails while the cluster is degraded
			return strings.Contains(out, words)
		})
		return out
	}
	invite := func(id int) string { return c.Find(c.Run("%s gregor cluster invite", as(id)), `--join (\S+)`) }
	c.Add("--secure").Launch()
	await(0, "healthy")
	for id := 1; id <= 2; id++ {
		c.Add().Launch("--join", invite(0))
		await(id, "status      healthy")
	}
	c.Run("%s gregor topic create t -p 3 -r 3 && seq 100 | gregor produce t", as(0))
	var fresh []string
	for range 3 {
		fresh = append(fresh, strings.Replace(porttest.Address(), "127.0.0.1", "127.0.0.2", 1)) // not in the certificates
	}
	for turn := range 2 {
		for i, n := range c.Nodes {
			n.Kill()
			n.Address = fresh[(i+turn)%3]
		}
		for _, n := range c.Nodes {
			n.Launch("--join", strings.Join(fresh, ","))
		}
		await(0, "status      healthy")
	}

	first := c.Nodes[0]
	loseDisk(first)
	first.Launch()
	await(1, "A node of another cluster has answered at its address")
	loseDisk(first)
	first.Launch("--node-id", "0", "--join", invite(1))
	await(1, "status      healthy")
	if out := c.Run("%s gregor consume t -e | sort -un | wc -l", as(0)); !strings.HasSuffix(strings.TrimSpace(out), "100") {
		t.Errorf("read %s records, want 100", out)
	}
}

func TestFirstNodeLosesItsDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.Run("gregor topic create t -p 3 -r 3")
	c.Produce("t", 90, 10)
	first := c.Nodes[0]
	loseDisk(first)
	c.AwaitProblem("Node 0 is down")
	first.Refuses()
	message := first.Refuses() // a service manager starts it again
	c.Produce("t", 90, 10)
	status := c.AwaitProblem("created a second cluster")
	c.Find(status, `gregor start --node-id 0 --join [\d.:]+`)
	replace(c, 0, message)
	c.AwaitHealthy()
	expectVoters(c, 3)
	c.Nodes[1].Kill()
	c.ExpectAll("t")
}

func TestNodeLosesItsLogs(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size)
		c.Run("gregor topic create t -p 2")
		c.Produce("t", 20, 10)
		n := c.Nodes[0]
		n.Kill()
		c.Check(os.RemoveAll(filepath.Join(n.Dir, "logs")))
		if size == 1 {
			message := n.Refuses()
			if strings.Contains(message, "another process") {
				t.Errorf("the message blames another process: %s", message)
			}
			out := c.Run("echo yes | %s", c.Find(message, `gregor cluster recover --data-dir \S+`))
			c.Find(out, "All records of 2 partitions without a surviving replica: t-0 t-1")
			clear(c.Acked)
		}
		n.Start()
		c.AwaitHealthy()
		c.Produce("t", 20, 10)
		c.ExpectAll("t")
	})
}

func TestTopicWithTooManyPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	var out string
	for _, count := range []int{15000, 10000} {
		out, _ = c.Try(fmt.Sprintf("gregor topic create t -p %d", count))
		c.Find(out, fmt.Sprintf(`at most 9999 partitions.* gregor topic alter t -p %d`, count))
	}
	c.Run("gregor topic create t -p %s --timeout 80s", c.Find(out, `create it with (\d+)`))
	c.Run("%s --timeout 80s", c.Find(out, `gregor topic alter t -p \d+`))
	c.Find(c.Run("gregor topic list"), `t 10,?000`)
}
