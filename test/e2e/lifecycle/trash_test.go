//go:build integration

package lifecycle

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// trashEntries returns the entries with the name of the cell's topic, the newest first.
func (c *cell) trashEntries() (entries []wire.TrashEntry) {
	c.Check(json.Unmarshal([]byte(c.Run("gregor trash list %s -o json 2>/dev/null", c.topic)), &entries))
	return slices.DeleteFunc(entries, func(e wire.TrashEntry) bool { return e.Topic != c.topic })
}

// undelete deletes the topic, and brings it back from the trash. It gets the same offsets, but a new id.
func undelete(c *cell) {
	c.write(2)
	undo := c.Find(c.Run("gregor topic delete %s", c.topic), `gregor trash restore \w+`)
	c.recreated, c.restored, c.undeleted = true, true, true
	if out := c.Run("%s --timeout 100s", undo); c.mode == stopped && strings.Contains(out, "note:") {
		c.Errorf("a warning although nothing is wrong: %s", out)
	}
}

// trashed restores all entries under other names. Before the event, the trash has an earlier topic with the name, and the first
// records of this one. Afterwards, it must also have what the event has removed. Only an erasure discards entries,
// and the earlier topic lacks its key.
func trashed(c *cell) {
	c.Run("gregor topic create %s -p 1 -c retention.ms=-1", c.topic)
	c.write(2)
	c.Run("gregor topic delete %s", c.topic)
	c.remove(dropped)
	prepare := func() {
		if c.old == nil { // a link's copy cannot be trimmed
			trim(c)
		}
		c.write(before)
	}
	c.inNode(prepare, func() error {
		isErased := slices.ContainsFunc(c.records, func(r *record) bool { return r.fate == erased })
		entries := c.trashEntries()
		if len(entries) == 0 {
			return wrong("the trash lists nothing")
		}
		earlier := entries[len(entries)-1].ID
		var values []string
		for _, e := range entries {
			isErased := isErased && e.ID != earlier
			name := "restored-" + e.ID
			out, err := c.Try(fmt.Sprintf("gregor trash restore %s --as %s --timeout 100s", e.ID, name))
			switch {
			case isErased && (err == nil || !strings.Contains(out, "erased") || !strings.Contains(e.Gone, "erased")):
				return wrong("the entry %+v has outlasted an erasure: %s", e, out)
			case !isErased && err != nil:
				return wrong("the entry %+v cannot be restored: %s", e, out)
			case !isErased:
				values = append(values, c.values(name)...)
			}
		}
		var want []string
		for i, r := range c.records {
			wasDeletedAndRestored := c.restored && i < len(c.records)-3 // all but those that were written after the event
			if r.fate == dropped || !isErased && (r.fate == deleted || wasDeletedAndRestored) {
				want = append(want, r.value)
			}
		}
		if slices.Sort(values); !slices.Equal(values, want) {
			return wrong("the trash has %v, want %v", values, want)
		}
		return nil
	})
}
