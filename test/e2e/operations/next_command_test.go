//go:build integration

package operations

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

var changeCount = flag.Int("changes", 20, "how many changes TestNextCommandSeesTheChange makes")

// visibleChanges undo themselves. In each round, # stands for a new number.
var visibleChanges = []struct {
	change, read, text string
	present            bool // whether the output of read has the text
}{
	{"topic create t#x -p 1", "topic list", "t#x", true},
	{"topic alter t#x -c segment.ms=777000#", "config get --topic t#x segment.ms", "777000#", true},
	{"topic alter t#x -p 2", "topic describe t#x -o json", `"partition": 1`, true},
	{"user create u#x", "user whoami --command-config u#x/java.properties", "u#x", true},
	{"user allow u#x --produce t#x", "topic list --command-config u#x/java.properties", "t#x", true},
	{"user allow u#x --consume other#x", "acl list", "other#x", true},
	{"config set --broker-defaults log.roll.ms=888000#", "config get --broker-defaults log.roll.ms", "888000#", true},
	{"user deny u#x --right describe=t#x", "topic list --command-config u#x/java.properties", "t#x", false},
	{"user delete u#x", "user list", "u#x", false},
	{"topic delete t#x", "topic list", "t#x", false},
}

// Half of the changes are read through a slow follower, and the others through a slow controller.
func TestNextCommandSeesTheChange(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for range 3 {
		c.Add()
	}
	startSecure(c)
	c.AwaitHealthy()
	round := 0
	for _, slow := range []*harness.Node{c.Nodes[2], c.Nodes[0]} {
		endDelay := slow.Delay(harness.Syncs, 400*time.Millisecond)
		for range max(*changeCount/len(visibleChanges)/2, 1) {
			round++
			changeAndRead(c, round, c.Nodes[1], slow)
		}
		c.Run("gregor user create web%d -b %s", round, c.Nodes[1].Address)
		c.Run("gregor schema list --command-config web%d/java.properties --registry https://%s/registry", round, slow.HTTP)
		readAfterBurst(c, round, c.Nodes[1], slow)
		endDelay()
	}

	c.Run("gregor topic create kept -c segment.ms=999000 && gregor user create ann && gregor user allow ann --produce kept")
	last := c.Nodes[2]
	c.Run("gregor topic list -b %s", last.Address)
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	for read, text := range map[string]string{
		"topic list": "kept", "config get --topic kept segment.ms": "999000", "acl list": "kept", "user list": "ann",
	} {
		c.Find(c.Run("gregor %s -b %s", read, last.Address), text)
	}
}

func changeAndRead(c *cluster, round int, writer, reader *harness.Node) {
	numbered := strings.NewReplacer("#", strconv.Itoa(round)).Replace
	for _, step := range visibleChanges {
		c.Run("gregor %s -b %s", numbered(step.change), writer.Address)
		out, err := c.Try(fmt.Sprintf("gregor %s -b %s", numbered(step.read), reader.Address))
		if err != nil || strings.Contains(out, numbered(step.text)) != step.present {
			c.Errorf("%q has not seen %q: %v", numbered(step.read), numbered(step.change), err)
		}
	}
}

// readAfterBurst leaves the reader many seconds behind. A command asks any node, so it lists the topics several times.
func readAfterBurst(c *cluster, round int, writer, reader *harness.Node) {
	c.Run("for n in $(seq 12); do gregor topic create burst%d-$n -p 1 -b %s || exit; done", round, writer.Address)
	for range 6 {
		c.Find(c.Run("gregor topic list -b %s", reader.Address), fmt.Sprintf("burst%d-12", round))
	}
	c.Run("gregor config get --broker %d log.roll.ms", slices.Index(c.Nodes, reader)) // it returns when the reader has caught up
}
