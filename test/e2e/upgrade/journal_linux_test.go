//go:build integration

package main

import (
	"math/rand/v2"
	"testing"

	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/saturated"
)

func TestOlderVersionRefusesACompressedJournal(t *testing.T) {
	if *withoutLevels == "" {
		t.Fatal(`run this test with "make upgrade"`)
	}
	c := harness.NewCluster(t, "../../../bin/gregor")
	n := saturated.Start(c)
	current := n.Binary
	c.Run("gregor topic create t -p 1")
	n.ProduceUntilCompressed("t", "key", "text ")
	n.Kill()
	c.Check(n.Disk.CutPower(rand.New(rand.NewPCG(1, 1)), 1))

	n.Binary = *withoutLevels
	c.Find(n.Refuses(), "unsupported journal version.*start version 0.7 or later once, and stop it cleanly")
	for _, n.Binary = range []string{current, *withoutLevels} {
		n.Start()
		c.AwaitHealthy()
		c.ExpectAll("t")
		n.Stop()
	}
}
