//go:build integration

package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness"
)

var withoutTrash = flag.String("without-trash", "", "path of a released binary that has no trash")

// Programs may rely on a deletion to remove data, so an upgraded cluster keeps nothing until its operator asks for that.
func TestUpgradedClusterDeletesAsBefore(t *testing.T) {
	if *withoutTrash == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	released, err := filepath.Abs(*withoutTrash)
	if err != nil {
		t.Fatal(err)
	}
	c := harness.NewCluster(t, "../../../bin/gregor")
	start := func(n *harness.Node, binary string) {
		n.Binary = binary
		n.Start()
	}
	upgrade := func(n *harness.Node) {
		n.Stop()
		start(n, c.Binary)
		c.AwaitHealthy()
	}
	for i := range nodeCount {
		n := c.Add("--set", "offsets.topic.num.partitions=1", "--set", "log.retention.check.interval.ms=300")
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		start(n, released)
	}
	c.AwaitHealthy()
	create := func(topic, flags string) {
		c.Run("gregor topic create %s -p 1 -r 3 %s && gregor produce %[1]s record-of-%[1]s", topic, flags)
		c.Eventually("the files have the record", c.Succeeds("grep -rq record-of-"+topic+" data-*"))
	}
	entries := func() (all []wire.TrashEntry) {
		c.Check(json.Unmarshal([]byte(c.Run("gregor trash list -o json 2>/dev/null")), &all))
		return all
	}
	expectFinal := func(command, topic string) string {
		out := c.Run("gregor topic "+command, topic)
		if strings.Contains(out, "trash restore") {
			t.Errorf("the command offers a way back: %s", out)
		}
		for _, e := range entries() {
			if e.Gone == "" {
				t.Errorf("the trash has %+v", e)
			}
		}
		return out
	}
	for _, topic := range []string{"deleted", "trimmed", "mixed-1", "mixed-2", "kept"} {
		create(topic, "")
	}

	for i, n := range []*harness.Node{c.Nodes[2], c.Nodes[0]} { // the first node is the controller
		upgrade(n)
		c.Find(c.Run("gregor config set --broker-defaults trash.retention.ms=3600000 -b %s", n.Address), "has no effect")
		c.Find(expectFinal("delete %s", fmt.Sprint("mixed-", i+1)), "older version")
		c.AwaitHealthy()
	}
	upgrade(c.Nodes[1])
	c.Run("gregor config unset --broker-defaults trash.retention.ms")

	c.Eventually("the trash is off", c.Succeeds("gregor trash list 2>&1 | grep 'the trash is off'"))
	listed := len(entries())
	expectFinal("delete %s", "deleted")
	expectFinal("trim %s --before latest", "trimmed")
	if all := entries(); len(all) != listed {
		t.Errorf("the trash lists %+v", all)
	}
	for _, n := range c.Nodes { // a node removes deleted files after a minute, or when it starts
		upgrade(n)
	}
	c.Eventually("only one topic's record is left", c.Succeeds(`test "$(grep -rhoa 'record-of-[a-z]*' data-*/logs | sort -u)" = record-of-kept`))

	c.Run("gregor config set --broker-defaults trash.retention.ms=3600000")
	c.Run("%s --timeout 100s", c.Find(c.Run("gregor topic delete kept"), `gregor trash restore \w+`))
	c.Find(c.Run("gregor consume kept -e"), "^record-of-kept$")
	c.AwaitHealthy()
}
