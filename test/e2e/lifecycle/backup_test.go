//go:build integration

package lifecycle

import (
	"slices"
	"strings"
)

// backUp starts the backup unless another cell has, and waits until it has all records so far. The interval is short,
// because the compaction of other cells waits for the next step.
func (c *cell) backUp() {
	c.Eventually("the backup runs", c.Succeeds("gregor backup start --interval 2s"))
	c.Run("gregor backup now --timeout 2m")
}

// restoreAs restores the cell's topic under a name, and returns the command's output.
func (c *cell) restoreAs(name, flags string) string {
	return c.Run(`gregor restore --from "$(gregor status -o json | grep -o -m 1 'file://[^"]*')" --topic %s --as %s %s`, c.topic, name, flags)
}

// restore deletes the topic, and brings it back from the backup. It gets the same offsets, but a new id.
func restore(c *cell) {
	c.write(2)
	c.backUp()
	c.Run("gregor topic delete %s", c.topic)
	c.recreated, c.restored = true, true
	out := c.restoreAs(c.topic, "--ignore-differences")
	c.groupWarned = strings.Contains(out, "group "+c.topic)
	if c.mode == stopped && strings.Contains(out, "differences") {
		c.Errorf("a warning although nothing is wrong: %s", out)
	}
}

// backedUp restores the topic under another name. The backup has it from before the event, and from after it.
func backedUp(c *cell) {
	prepare := func() {
		c.write(before)
		c.backUp()
	}
	c.inNode(prepare, func() error {
		c.backUp()
		out := c.restoreAs("copy-of-"+c.topic, "--set retention.ms=-1 --set cleanup.policy=delete")
		if told := strings.Contains(out, "an earlier topic"); told != c.recreated {
			return wrong("the topic was created again: %t, but the command says %s", c.recreated, out)
		}
		// The backup may have a record from before its compaction.
		values := slices.DeleteFunc(c.values("copy-of-"+c.topic), func(value string) bool {
			return slices.ContainsFunc(c.records, func(r *record) bool { return r.value == value && r.fate == superseded })
		})
		if err := c.hasExactly(values); err != nil {
			return wrong("%v", err)
		}
		return nil
	})
}
