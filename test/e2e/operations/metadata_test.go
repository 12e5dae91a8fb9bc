//go:build integration

package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// walOf returns the node's newest metadata log file.
func walOf(n *node) string {
	files, err := filepath.Glob(filepath.Join(n.Dir, "metadata", "wal-*"))
	n.Cluster.Check(err)
	return files[len(files)-1]
}

func overwrite(c *cluster, name string, position int64, data string) {
	c.Helper()
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	c.Check(err)
	defer f.Close()
	_, err = f.WriteAt([]byte(data), position)
	c.Check(err)
}

func stopAll(c *cluster) {
	for _, n := range c.Nodes {
		n.Stop()
	}
}

func startAll(c *cluster) {
	for _, n := range c.Nodes {
		n.Launch()
	}
	for _, n := range c.Nodes {
		n.AwaitReady()
	}
}

func expect(c *cluster, text, words string) {
	c.Helper()
	if !strings.Contains(strings.Join(strings.Fields(text), " "), words) {
		c.Errorf("%q is missing in:\n%s", words, text)
	}
}

// command returns the line of a message that starts with the given words.
func command(c *cluster, text, start string) string {
	c.Helper()
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, start) {
			return line
		}
	}
	c.Fatalf("no command starts with %q in:\n%s", start, text)
	return ""
}

// TestOlderMetadataLosesNoRecords restores a backup of the metadata, as the error about damaged metadata advises.
func TestOlderMetadataLosesNoRecords(t *testing.T) {
	withOneAndThreeNodes(t, func(t *testing.T, size int) {
		c := startCluster(t, size, "--set", "log.segment.delete.delay.ms=100", "--set", "offsets.topic.num.partitions=3")
		c.Run("gregor topic create old grown deleted -p 2")
		c.Produce("old", 100, 10)
		stopAll(c)
		for _, n := range c.Nodes {
			c.Run("cp -a %s/metadata %[1]s.backup", n.Dir)
		}
		for range 2 { // each start raises the leader epochs
			startAll(c)
			c.AwaitHealthy()
			c.Produce("old", 100, 10)
			stopAll(c)
		}
		startAll(c)
		c.AwaitHealthy()
		c.Run("gregor topic create new -p 3 && gregor topic alter grown -p 4 && gregor topic delete deleted")
		c.Produce("new", 1000, 10)
		c.Produce("grown", 100, 10)
		c.Run("gregor topic trim new:0 --before 10 && gregor group reset billing --topic new --to 20 --create")
		c.Run(`echo '"string"' > name.avsc && gregor schema register names name.avsc --registry http://%s/registry`, c.Nodes[0].HTTP)
		stopAll(c)

		overwrite(c, walOf(c.Nodes[0]), 300, "garbage!")
		expect(c, c.Nodes[0].Refuses(), "restore the directory from a backup")
		for _, n := range c.Nodes {
			c.Run("rm -r %s/metadata && cp -a %[1]s.backup %[1]s/metadata", n.Dir)
		}
		startAll(c)
		status := c.AwaitProblem("does not know the logs of")
		expect(c, status, "has seen newer metadata")
		if out, err := c.Try("gregor topic create new"); err == nil || !strings.Contains(out, "gregor topic adopt new") {
			t.Errorf("a topic has taken the name of unknown logs")
		}
		c.Nodes[0].Kill() // the logs must outlast another crash
		c.Nodes[0].Start()
		c.Run("%s", command(c, c.AwaitProblem("does not know the logs of"), "gregor topic adopt --all"))
		c.AwaitHealthy()

		for _, topic := range []string{"old", "grown", "new"} {
			c.Produce(topic, 100, 10) // a new producer must not be mistaken for an old one
		}
		c.ExpectAll("old", "grown")
		if lost := c.Lost("new"); len(lost) != 10 || lost[9] != (position{Topic: "new", Offset: 9}) {
			t.Errorf("missing in new: %v; want the ten records that were trimmed", lost)
		}
		expect(c, c.Run("gregor group describe billing -o json"), `"committed": 20`)
		expect(c, c.Run("gregor schema show names --registry http://%s/registry", c.Nodes[0].HTTP), "string")
		expect(c, c.Run("gregor config get --topic new"), "retention.ms -1")
	})
}

// TestShortenedMetadataLosesNoRecords cuts the only node's metadata log, which looks like a power failure.
func TestShortenedMetadataLosesNoRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.Nodes[0]
	c.Run("gregor topic create a && gregor topic create b && gregor topic create c && gregor topic create scratch")
	for _, topic := range []string{"a", "b", "c", "scratch"} {
		c.Produce(topic, 100, 10)
	}
	n.Kill()
	c.Check(os.Truncate(walOf(n), 1000))
	n.Start()
	c.AwaitProblem("does not know the logs of")
	expect(c, c.Run("gregor topic adopt"), "scratch")
	c.Run("gregor topic adopt scratch --discard && gregor topic create scratch")
	c.Run("%s", command(c, c.AwaitProblem("does not know the logs of"), "gregor topic adopt --all"))
	c.AwaitHealthy()
	c.ExpectAll("a", "b", "c")
	if left := c.Read("scratch"); len(left) > 0 {
		t.Errorf("the new topic scratch has %d old records", len(left))
	}
}

// TestRecreatedTopicIsAdoptedUnderAnotherName restores metadata in which the name belongs to an earlier topic.
func TestRecreatedTopicIsAdoptedUnderAnotherName(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.Nodes[0]
	c.Run("gregor topic create t && cp -a %s/metadata backup && gregor topic delete t && gregor topic create t", n.Dir)
	c.Produce("t", 100, 10)
	n.Stop()
	c.Run("rm -r %s/metadata && cp -a backup %[1]s/metadata", n.Dir)
	n.Start()
	c.Run("%s", command(c, c.AwaitProblem("does not know the logs of t"), "gregor topic adopt --as"))
	c.AwaitHealthy()
	adopted := c.Read("t-adopted")
	for at, value := range c.Acked {
		if at.Topic = "t-adopted"; adopted[at] != value {
			t.Fatalf("%v is lost", at)
		}
	}
}

// TestTopicDeletedWhileNodeIsDownIsRemoved checks that a real deletion still frees the space of a node that missed it.
func TestTopicDeletedWhileNodeIsDownIsRemoved(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	n := c.Nodes[2]
	c.Run("gregor topic create t -r 3")
	c.Produce("t", 100, 10)
	n.Stop()
	c.Run("gregor topic delete t && rm -r %s/metadata", n.Dir) // the node learns of the topic only after its deletion
	n.Start()
	c.AwaitHealthy()
	expect(c, c.Run("gregor topic adopt; ls %s/logs | grep -c '^t-0$' || true", n.Dir), "no logs to adopt 0")
}

// TestNewPartitionsDoNotReplaceUnknownLogs adds partitions again after a restore, instead of adopting their logs.
func TestNewPartitionsDoNotReplaceUnknownLogs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.Run("gregor topic create t -r 2")
	stopAll(c)
	for _, n := range c.Nodes {
		c.Run("cp -a %s/metadata %[1]s.backup", n.Dir)
	}
	startAll(c)
	c.AwaitHealthy()
	c.Run("gregor topic alter t -p 6")
	c.Produce("t", 600, 10)
	stopAll(c)
	for _, n := range c.Nodes {
		c.Run("rm -r %s/metadata && cp -a %[1]s.backup %[1]s/metadata", n.Dir)
	}
	startAll(c)
	c.AwaitProblem("does not know the logs of t")
	c.Run("gregor topic alter t -p 6")
	c.Eventually("all nodes have given the logs one new id", func() bool {
		return strings.Count(c.Run("gregor topic adopt -o json"), `"id"`) == 1 && strings.Contains(c.AwaitProblem("does not know"), "--as")
	})
	c.Run("%s", command(c, c.AwaitProblem("does not know"), "gregor topic adopt --as"))
	c.AwaitHealthy()
	adopted := c.Read("t-adopted")
	for at, value := range c.Acked {
		if at.Topic = "t-adopted"; at.Partition > 0 && adopted[at] != value {
			t.Fatalf("%v is lost", at)
		}
	}
}
