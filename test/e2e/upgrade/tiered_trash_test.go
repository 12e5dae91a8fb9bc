//go:build integration

package main

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

var previous = flag.String("previous", "", "path of the binary of the previous release")

// Each version restores what the one before has deleted, whichever of them the controller runs.
func TestTieredTopicComesBackAtEachStepOfAnUpgrade(t *testing.T) {
	if *previous == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	const records, objects = 130, 110 // more than a document takes
	c, bucket := harness.NewCluster(t, "../../../bin/gregor"), t.TempDir()
	for i := range nodeCount {
		n := c.Add("--bucket", "file://"+bucket, "--set", "offsets.topic.num.partitions=1",
			"--set", "log.retention.check.interval.ms=300", "--set", "remote.log.manager.task.interval.ms=300")
		if i > 0 {
			n.Flags = append(n.Flags, "--join", c.Nodes[0].Address)
		}
		n.Binary = *previous
		n.Start()
	}
	c.AwaitHealthy()
	countObjects := func() int {
		names, err := filepath.Glob(bucket + "/*/tiered/*/*/*")
		c.Check(err)
		return len(names)
	}
	fillAndDelete := func(topic string) (undo string) {
		before := countObjects()
		c.Run("gregor topic create %s -p %d -r 3 -c remote.storage.enable=true -c local.retention.ms=1 -c segment.ms=100", topic, records)
		c.Produce(topic, 20*records, 10)
		c.Eventually("the records are in the bucket", func() bool { return countObjects() >= before+objects })
		return c.Find(c.Run("gregor topic delete %s", topic), `gregor trash restore \w+`)
	}
	for step, n := range []*harness.Node{c.Nodes[2], c.Nodes[0], c.Nodes[1], c.Nodes[2]} {
		topic := fmt.Sprint("t", step)
		undo := fillAndDelete(topic)
		n.Stop()
		n.Binary = c.Binary
		n.Start()
		c.AwaitHealthy()
		c.Run("%s --timeout 100s --set remote.storage.enable=false", undo)
		c.ExpectAll(topic)
	}
}
