package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/gregorhq/gregor/test/harness"
)

func (n *node) clock() harness.ClockFile { return harness.ClockFile(filepath.Join(n.home, "clock")) }

// ownClock makes the node run test/harness/shiftedclock, whose wall clock can jump. The host's clock does not change.
func (n *node) ownClock() error {
	if out, err := exec.Command("make", "skewed").CombinedOutput(); err != nil {
		return fmt.Errorf("build a node whose clock can jump: %w: %s", err, out)
	}
	n.Binary = "bin/skewed/gregor"
	n.UseClock(n.clock())
	return n.clock().Shift(0)
}

// jumpClock sets the node's clock an hour ahead, restores it, sets it an hour behind, and restores it again. It waits
// two seconds after each jump.
func jumpClock(_ context.Context, n *node) error {
	for _, ahead := range []time.Duration{time.Hour, 0, -time.Hour, 0} {
		if err := n.clock().Shift(ahead); err != nil {
			return err
		}
		time.Sleep(2 * time.Second)
	}
	return nil
}
