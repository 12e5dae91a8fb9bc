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
func (n *node) loseDisk() {
	n.c.Helper()
	n.kill()
	n.c.check(os.RemoveAll(n.dir))
}

// expectVoters fails the test unless the given number of nodes vote.
func (c *cluster) expectVoters(count int) {
	c.Helper()
	out := c.run("gregor cluster describe -o json")
	if got := strings.Count(out, `"follower"`) + 1; got != count {
		c.Errorf("%d nodes vote, want %d", got, count)
	}
}

// replace starts a node with the flags that a message gives for its id.
func (c *cluster) replace(id int, message string) {
	c.Helper()
	c.nodes[id].start(strings.Fields(c.find(message, fmt.Sprintf(`--node-id %d --join [\d.:]+`, id)))...)
}

func TestMostVotersAreLost(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.expectVoters(3)
	c.run("gregor topic create t -p 3 -r 3 -c min.insync.replicas=2 && gregor topic create single -p 3 -r 1")
	c.produce("t", 300, 10)
	c.produce("single", 30, 10)
	survivor := c.nodes[0]
	c.nodes[1].loseDisk()
	c.nodes[2].loseDisk()

	status := c.awaitProblem("no controller")
	doctor, _ := c.try("gregor doctor --data-dir " + survivor.dir) // fails, as the cluster is degraded
	_, console := survivor.get("/v1/problems")
	removal, _ := c.try("gregor cluster remove 1")
	for _, advice := range []string{status, doctor, console, removal} {
		if strings.Contains(advice, "cluster drain") || !strings.Contains(advice, "gregor cluster recover") {
			t.Errorf("wrong advice for a cluster without a controller:\n%s", advice)
		}
	}
	if code, body := survivor.get("/readyz"); code != http.StatusOK {
		t.Errorf("the survivor is not ready: %s", body)
	}
	command := c.find(status, `gregor cluster recover --data-dir `) + survivor.dir
	if out, err := c.try(command + " --yes"); err == nil || !strings.Contains(out, "stop it first") {
		t.Fatal("the command accepts the directory of a running node")
	}
	survivor.kill()
	survivor.launch() // it waits for a quorum, and serves no clients
	c.eventually("the node is alive", func() bool { code, _ := survivor.get("/healthz"); return code == http.StatusOK })
	waiting, _ := c.try("gregor status --timeout 1s")
	c.find(waiting, "gregor cluster recover --help")
	survivor.kill()
	if _, err := c.try("echo no | " + command); err == nil {
		t.Fatal("the command does not wait for a confirmation")
	}
	c.find(c.run("%s --dry-run --json", command), `"lost_nodes": \[ ?1, 2 ?\].*"done": false`)
	out := c.run("echo yes | %s", command)
	gone := strings.Fields(c.find(out, `All records of 2 partitions without a surviving replica: (single-\d single-\d)`))

	survivor.start()
	for id := 1; id <= 2; id++ {
		c.run("%s", c.find(out, fmt.Sprintf(`gregor cluster remove %d`, id)))
		c.replace(id, out)
	}
	c.awaitHealthy()
	c.expectVoters(3)
	lost := c.lost("single")
	if len(lost) != 20 || slices.ContainsFunc(lost, func(p position) bool { return !slices.Contains(gone, fmt.Sprint("single-", p.partition)) }) {
		t.Errorf("lost %v, but the command reported %v", lost, gone)
	}
	survivor.kill() // the replacements have everything, and are a majority
	c.produce("t", 30, 10)
	c.expectAll("t")
}

// The two voters were not lost after all. Together they are a majority of the old quorum.
func TestOldVotersReturnAfterRecovery(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.run("gregor topic create t -p 3 -r 3")
	c.produce("t", 90, 10)
	c.nodes[0].kill()
	command := "gregor cluster recover --yes --data-dir " + c.nodes[0].dir
	if out, err := c.try(command); err == nil || !strings.Contains(out, "seems to be running") {
		t.Fatal("the command recovers a cluster whose other voters are running")
	}
	c.nodes[1].kill()
	c.nodes[2].kill()
	c.run("%s", command)
	if out, err := c.try(command + " --rejoin"); err == nil || !strings.Contains(out, "is the only voter") {
		t.Fatal("the command discards the metadata of the only voter")
	}
	c.nodes[0].start()
	c.produce("t", 90, 10)
	c.expectAll("t")
	c.awaitProblem("The cluster was recovered while it was down")

	c.nodes[1].launch()
	c.nodes[2].launch()
	messages := []string{c.nodes[1].awaitExit(), c.nodes[2].awaitExit()}
	for i, message := range messages {
		c.run("echo yes | %s", c.find(message, `gregor cluster recover --rejoin --data-dir \S+`))
		c.nodes[i+1].start()
	}
	c.awaitHealthy()
	c.expectVoters(3)
	c.nodes[0].kill()
	c.expectAll("t")
}

// One survivor has missed the last records and the last changes to the metadata.
func TestTwoOfFiveVotersSurvive(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 5, "--set", "controller.quorum.voters.max=5")
	c.expectVoters(5)
	c.run("gregor topic create t -p 2 -r 5")
	c.produce("t", 20, 10)
	c.nodes[3].kill()
	c.produce("t", 20, 10)
	c.nodes[4].kill()
	for _, n := range c.nodes[:3] {
		n.loseDisk()
	}
	const recover = "gregor cluster recover --data-dir "
	c.run(recover + "data-3 --inventory > 3.json && " + recover + "data-4 --inventory > 4.json")
	refusal, _ := c.try(recover + "data-3 --survivor 4.json --yes")
	c.find(refusal, "recover on node 4 instead")
	out := c.run(recover + "data-4 --survivor 3.json --yes")
	c.nodes[4].start()
	c.run("%s data-3 --yes", c.find(out, `(gregor cluster recover --rejoin --data-dir) DIR`))
	c.nodes[3].start()
	c.expectAll("t")
	c.nodes[0].flags = nil
	c.replace(0, out)
	c.eventually("three nodes vote", func() bool { return strings.Count(c.run("gregor cluster describe -o json"), `"follower"`) == 2 })
}

func TestAllAddressesChange(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size)
		c.run("gregor topic create t -p 3")
		for _, move := range []func(i int, old []string) string{
			func(int, []string) string { return porttest.Address() },
			func(i int, old []string) string { return old[(i+1)%size] }, // each takes the next one's address
		} {
			c.produce("t", 30, 10)
			old := c.addresses()
			for i, n := range c.nodes {
				n.kill()
				n.address = move(i, old)
			}
			join := []string{"--join", strings.Join(c.addresses(), ",")}
			for _, n := range c.nodes {
				n.flags = join
				n.launch()
			}
			c.awaitHealthy()
			c.produce("t", 30, 10)
			c.expectAll("t")
		}
	})
}

// A secure cluster moves to new addresses, its nodes swap them, and then the first node loses its disk.
func TestSecureClusterMovesAndLosesItsFirstNode(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	as := func(id int) string {
		return "unset GREGOR_BOOTSTRAP; export GREGOR_CLIENT=" + filepath.Join(c.nodes[id].dir, "secrets", "admin.properties") + "; "
	}
	await := func(id int, words string) (out string) {
		c.eventually("gregor status says "+words, func() bool {
			out, _ = c.try(as(id) + "gregor status --timeout 5s") // fails while the cluster is degraded
			return strings.Contains(out, words)
		})
		return out
	}
	invite := func(id int) string { return c.find(c.run("%s gregor cluster invite", as(id)), `--join (\S+)`) }
	c.add("--secure").launch()
	await(0, "healthy")
	for id := 1; id <= 2; id++ {
		c.add().launch("--join", invite(0))
		await(id, "status      healthy")
	}
	c.run("%s gregor topic create t -p 3 -r 3 && seq 100 | gregor produce t", as(0))
	var fresh []string
	for range 3 {
		fresh = append(fresh, strings.Replace(porttest.Address(), "127.0.0.1", "127.0.0.2", 1)) // not in the certificates
	}
	for turn := range 2 {
		for i, n := range c.nodes {
			n.kill()
			n.address = fresh[(i+turn)%3]
		}
		for _, n := range c.nodes {
			n.launch("--join", strings.Join(fresh, ","))
		}
		await(0, "status      healthy")
	}

	first := c.nodes[0]
	first.loseDisk()
	first.launch()
	await(1, "A node of another cluster has answered at its address")
	first.loseDisk()
	first.launch("--node-id", "0", "--join", invite(1))
	await(1, "status      healthy")
	if out := c.run("%s gregor consume t -e | sort -un | wc -l", as(0)); !strings.HasSuffix(strings.TrimSpace(out), "100") {
		t.Errorf("read %s records, want 100", out)
	}
}

func TestFirstNodeLosesItsDisk(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.run("gregor topic create t -p 3 -r 3")
	c.produce("t", 90, 10)
	first := c.nodes[0]
	first.loseDisk()
	c.awaitProblem("Node 0 is down")
	first.refuses()
	message := first.refuses() // a service manager starts it again
	c.produce("t", 90, 10)
	status := c.awaitProblem("created a second cluster")
	c.find(status, `gregor start --node-id 0 --join [\d.:]+`)
	c.replace(0, message)
	c.awaitHealthy()
	c.expectVoters(3)
	c.nodes[1].kill()
	c.expectAll("t")
}

func TestNodeLosesItsLogs(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size)
		c.run("gregor topic create t -p 2")
		c.produce("t", 20, 10)
		n := c.nodes[0]
		n.kill()
		c.check(os.RemoveAll(filepath.Join(n.dir, "logs")))
		if size == 1 {
			message := n.refuses()
			if strings.Contains(message, "another process") {
				t.Errorf("the message blames another process: %s", message)
			}
			out := c.run("echo yes | %s", c.find(message, `gregor cluster recover --data-dir \S+`))
			c.find(out, "All records of 2 partitions without a surviving replica: t-0 t-1")
			clear(c.acked)
		}
		n.start()
		c.awaitHealthy()
		c.produce("t", 20, 10)
		c.expectAll("t")
	})
}

func TestTopicWithTooManyPartitions(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	var out string
	for _, count := range []int{15000, 10000} {
		out, _ = c.try(fmt.Sprintf("gregor topic create t -p %d", count))
		c.find(out, fmt.Sprintf(`at most 9999 partitions.* gregor topic alter t -p %d`, count))
	}
	c.run("gregor topic create t -p %s --timeout 80s", c.find(out, `create it with (\d+)`))
	c.run("%s --timeout 80s", c.find(out, `gregor topic alter t -p \d+`))
	c.find(c.run("gregor topic list"), `t 10,?000`)
}
