//go:build integration

package operations

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// walOf returns the node's newest metadata log file.
func (n *node) walOf() string {
	files, err := filepath.Glob(filepath.Join(n.dir, "metadata", "wal-*"))
	n.c.check(err)
	return files[len(files)-1]
}

func (c *cluster) overwrite(name string, position int64, data string) {
	c.Helper()
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	c.check(err)
	defer f.Close()
	_, err = f.WriteAt([]byte(data), position)
	c.check(err)
}

func (c *cluster) stopAll() {
	for _, n := range c.nodes {
		n.stop()
	}
}

func (c *cluster) startAll() {
	for _, n := range c.nodes {
		n.launch()
	}
	for _, n := range c.nodes {
		n.awaitReady()
	}
}

func (c *cluster) expect(text, words string) {
	c.Helper()
	if !strings.Contains(strings.Join(strings.Fields(text), " "), words) {
		c.Errorf("%q is missing in:\n%s", words, text)
	}
}

// command returns the line of a message that starts with the given words.
func (c *cluster) command(text, start string) string {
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
		c.run("gregor topic create old grown deleted -p 2")
		c.produce("old", 100, 10)
		c.stopAll()
		for _, n := range c.nodes {
			c.run("cp -a %s/metadata %[1]s.backup", n.dir)
		}
		for range 2 { // each start raises the leader epochs
			c.startAll()
			c.awaitHealthy()
			c.produce("old", 100, 10)
			c.stopAll()
		}
		c.startAll()
		c.awaitHealthy()
		c.run("gregor topic create new -p 3 && gregor topic alter grown -p 4 && gregor topic delete deleted")
		c.produce("new", 1000, 10)
		c.produce("grown", 100, 10)
		c.run("gregor topic trim new:0 --before 10 && gregor group reset billing --topic new --to 20 --create")
		c.run(`echo '"string"' > name.avsc && gregor schema register names name.avsc --registry http://%s/registry`, c.nodes[0].http)
		c.stopAll()

		c.overwrite(c.nodes[0].walOf(), 300, "garbage!")
		c.expect(c.nodes[0].refuses(), "restore the directory from a backup")
		for _, n := range c.nodes {
			c.run("rm -r %s/metadata && cp -a %[1]s.backup %[1]s/metadata", n.dir)
		}
		c.startAll()
		status := c.awaitProblem("does not know the logs of")
		c.expect(status, "has seen newer metadata")
		if out, err := c.try("gregor topic create new"); err == nil || !strings.Contains(out, "gregor topic adopt new") {
			t.Errorf("a topic has taken the name of unknown logs")
		}
		c.nodes[0].kill() // the logs must outlast another crash
		c.nodes[0].start()
		c.run("%s", c.command(c.awaitProblem("does not know the logs of"), "gregor topic adopt --all"))
		c.awaitHealthy()

		for _, topic := range []string{"old", "grown", "new"} {
			c.produce(topic, 100, 10) // a new producer must not be mistaken for an old one
		}
		c.expectAll("old", "grown")
		if lost := c.lost("new"); len(lost) != 10 || lost[9] != (position{"new", 0, 9}) {
			t.Errorf("missing in new: %v; want the ten records that were trimmed", lost)
		}
		c.expect(c.run("gregor group describe billing -o json"), `"committed": 20`)
		c.expect(c.run("gregor schema show names --registry http://%s/registry", c.nodes[0].http), "string")
		c.expect(c.run("gregor config get --topic new"), "retention.ms -1")
	})
}

// TestShortenedMetadataLosesNoRecords cuts the only node's metadata log, which looks like a power failure.
func TestShortenedMetadataLosesNoRecords(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.run("gregor topic create a && gregor topic create b && gregor topic create c && gregor topic create scratch")
	for _, topic := range []string{"a", "b", "c", "scratch"} {
		c.produce(topic, 100, 10)
	}
	n.kill()
	c.check(os.Truncate(n.walOf(), 1000))
	n.start()
	c.awaitProblem("does not know the logs of")
	c.expect(c.run("gregor topic adopt"), "scratch")
	c.run("gregor topic adopt scratch --discard && gregor topic create scratch")
	c.run("%s", c.command(c.awaitProblem("does not know the logs of"), "gregor topic adopt --all"))
	c.awaitHealthy()
	c.expectAll("a", "b", "c")
	if left := c.read("scratch"); len(left) > 0 {
		t.Errorf("the new topic scratch has %d old records", len(left))
	}
}

// TestRecreatedTopicIsAdoptedUnderAnotherName restores metadata in which the name belongs to an earlier topic.
func TestRecreatedTopicIsAdoptedUnderAnotherName(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1)
	n := c.nodes[0]
	c.run("gregor topic create t && cp -a %s/metadata backup && gregor topic delete t && gregor topic create t", n.dir)
	c.produce("t", 100, 10)
	n.stop()
	c.run("rm -r %s/metadata && cp -a backup %[1]s/metadata", n.dir)
	n.start()
	c.run("%s", c.command(c.awaitProblem("does not know the logs of t"), "gregor topic adopt --as"))
	c.awaitHealthy()
	adopted := c.read("t-adopted")
	for at, value := range c.acked {
		if at.topic = "t-adopted"; adopted[at] != value {
			t.Fatalf("%v is lost", at)
		}
	}
}

// TestTopicDeletedWhileNodeIsDownIsRemoved checks that a real deletion still frees the space of a node that missed it.
func TestTopicDeletedWhileNodeIsDownIsRemoved(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	n := c.nodes[2]
	c.run("gregor topic create t -r 3")
	c.produce("t", 100, 10)
	n.stop()
	c.run("gregor topic delete t && rm -r %s/metadata", n.dir) // the node learns of the topic only after its deletion
	n.start()
	c.awaitHealthy()
	c.expect(c.run("gregor topic adopt; ls %s/logs | grep -c '^t-0$' || true", n.dir), "no logs to adopt 0")
}

// TestNewPartitionsDoNotReplaceUnknownLogs adds partitions again after a restore, instead of adopting their logs.
func TestNewPartitionsDoNotReplaceUnknownLogs(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3)
	c.run("gregor topic create t -r 2")
	c.stopAll()
	for _, n := range c.nodes {
		c.run("cp -a %s/metadata %[1]s.backup", n.dir)
	}
	c.startAll()
	c.awaitHealthy()
	c.run("gregor topic alter t -p 6")
	c.produce("t", 600, 10)
	c.stopAll()
	for _, n := range c.nodes {
		c.run("rm -r %s/metadata && cp -a %[1]s.backup %[1]s/metadata", n.dir)
	}
	c.startAll()
	c.awaitProblem("does not know the logs of t")
	c.run("gregor topic alter t -p 6")
	c.eventually("all nodes have given the logs one new id", func() bool {
		return strings.Count(c.run("gregor topic adopt -o json"), `"id"`) == 1 && strings.Contains(c.awaitProblem("does not know"), "--as")
	})
	c.run("%s", c.command(c.awaitProblem("does not know"), "gregor topic adopt --as"))
	c.awaitHealthy()
	adopted := c.read("t-adopted")
	for at, value := range c.acked {
		if at.topic = "t-adopted"; at.partition > 0 && adopted[at] != value {
			t.Fatalf("%v is lost", at)
		}
	}
}
