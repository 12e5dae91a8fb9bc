//go:build integration

package main

import (
	"flag"
	"os"
	"regexp"
	"strconv"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
)

var withoutLevels = flag.String("without-levels", "", "path of the binary of version 0.6")

// Nodes 0 and 1 run version 0.6. One of them is the active controller at first, and again after node 2 has stored the policy.
func TestOlderControllerCreatesTopicsUnderTheManualsPolicy(t *testing.T) {
	if *withoutLevels == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	c := harness.NewCluster(t, "../../../bin/gregor")
	page, err := os.ReadFile("../../../docs/operate/policies.md")
	c.Check(err)
	rules := regexp.MustCompile("(?s)```sh\n(.*?)\n```").FindSubmatch(page)[1]
	message := regexp.MustCompile(`gregor config set .*topic.policy.message=.*`).Find(page)
	old := c.Add()
	old.Binary = *withoutLevels
	old.Start()
	other := c.Add("--join", old.Address)
	other.Binary = *withoutLevels
	other.Start()
	c.Add("--join", old.Address).Start()
	c.AwaitHealthy()
	c.Run("%s", rules)
	c.Run("gregor topic create first")

	electUntil(c, func(id int) bool { return id == 2 })
	c.Run("gregor config unset --broker-defaults topic.policy.configs && %s && %s", rules, message)
	c.AwaitRefusal("gregor topic create wide -p 65", "Ask the platform team")

	electUntil(c, func(id int) bool { return id != 2 })
	c.Run("gregor topic create second __debezium-heartbeat.crm -c max.message.bytes=8388608")
	c.AwaitRefusal("gregor topic create large -c max.message.bytes=8388609", "max.message.bytes=..8388608")
}

// electUntil restarts the active controller until a wanted node has taken over.
func electUntil(c *harness.Cluster, isWanted func(id int) bool) {
	for range 30 {
		id, err := strconv.Atoi(c.Find(c.Run("gregor cluster describe -o json"), `"leader": *(\d+)`))
		c.Check(err)
		if isWanted(id) {
			return
		}
		c.Nodes[id].Stop()
		c.Nodes[id].Start()
		c.AwaitHealthy()
	}
	c.T.Fatal("the wanted node was never elected")
}
