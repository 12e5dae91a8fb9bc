package monitor

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// maxEvents limits the total number of events in a snapshot. maxNewEvents limits how many of them can be new since the
// previous snapshot.
const maxEvents, maxNewEvents = 500, 100

// changes collects the differences between two snapshots.
type changes struct {
	before, now *View
	events      []diagnose.Event
}

func (c *changes) add(kind string, about diagnose.Subject, format string, args ...any) {
	if len(c.events) < maxNewEvents {
		c.events = append(c.events, diagnose.Event{Time: c.now.Time, Kind: kind, Subject: about,
			Text: fmt.Sprintf(format, args...)})
	}
}

// events returns the events of the previous view, followed by new events for the changes between that view and v.
func (t *tracker) events(v *View) []diagnose.Event {
	if len(t.previous.Nodes) == 0 {
		return nil
	}
	c := &changes{before: t.previous, now: v}
	c.nodes()
	c.topics()
	for i := range v.Groups {
		if g := &v.Groups[i]; c.members(g) {
			watched := t.group(g.Name, v.Time)
			watched.departures = append(watched.departures, v.Time)
		}
	}
	if len(c.events) == 0 {
		return t.previous.Events
	}
	all := slices.Concat(t.previous.Events, c.events)
	return all[max(len(all)-maxEvents, 0):]
}

func (c *changes) nodes() {
	for i := range c.now.Nodes {
		n := &c.now.Nodes[i]
		before, about := c.before.Node(n.ID), diagnose.NodeSubject(n.ID)
		was, is := c.before.Usage[n.ID], c.now.Usage[n.ID]
		switch {
		case before == nil:
			c.add("node_joined", about, "Node %d joined the cluster", n.ID)
		case before.Up() && n.Silent():
			c.add("node_down", about, "Node %d stopped answering", n.ID)
		case before.Up() && !n.Up():
			c.add("node_down", about, "Node %d went out of service", n.ID)
		case !before.Up() && n.Up():
			c.add("node_up", about, "Node %d is up again", n.ID)
		case was != nil && is != nil && !was.Started.Equal(is.Started):
			c.add("node_restarted", about, "Node %d restarted with version %s", n.ID, is.Version)
		}
	}
	for _, n := range c.before.Nodes {
		if c.now.Node(n.ID) == nil {
			c.add("node_removed", diagnose.NodeSubject(n.ID), "Node %d was removed", n.ID)
		}
	}
}

func (c *changes) topics() {
	for _, t := range c.before.Topics {
		if now := c.now.Topic(t.Name); !t.Internal && (now == nil || now.ID != t.ID) {
			c.add("topic_deleted", diagnose.Subject{Kind: "topic", Name: t.Name}, "%s was deleted", t.Name)
		}
	}
	for _, t := range c.now.Topics {
		before, about := c.before.Topic(t.Name), diagnose.Subject{Kind: "topic", Name: t.Name}
		switch {
		case t.Internal:
			continue
		case before == nil || before.ID != t.ID:
			c.add("topic_created", about, "%s was created with %s", t.Name, diagnose.Count(len(t.Partitions), "partition"))
			continue
		case len(t.Partitions) > len(before.Partitions):
			c.add("partitions_added", about, "%s grew from %d to %d partitions", t.Name, len(before.Partitions),
				len(t.Partitions))
		}
		for _, key := range watchedConfigs {
			if was, is := before.Config[key], t.Config[key]; was != is && was != "" && is != "" {
				c.add("config_changed", about, "%s of %s changed from %s to %s", key, t.Name, ConfigText(key, was),
					ConfigText(key, is))
			}
		}
	}
}

// members adds events for changes to a group's members, and reports whether a member has left.
func (c *changes) members(g *diagnose.Group) bool {
	before, about := c.before.Group(g.Name), diagnose.Subject{Kind: "group", Name: g.Name}
	if before == nil {
		return false
	}
	left, joined := missing(before.Members, g.Members), missing(g.Members, before.Members)
	if len(left) > 0 {
		c.add("member_left", about, "%s left %s", diagnose.Names(left), g.Name)
	}
	if len(joined) > 0 {
		c.add("member_joined", about, "%s joined %s", diagnose.Names(joined), g.Name)
	}
	return len(left) > 0
}

// missing describes the members of a that are not in b.
func missing(a, b []diagnose.Member) (names []string) {
	ids := make(map[string]bool, len(b))
	for _, m := range b {
		ids[m.ID] = true
	}
	for _, m := range a {
		if !ids[m.ID] {
			names = append(names, m.Name+" on "+m.Host)
		}
	}
	return names
}

// ConfigText returns the value of a config in human units.
func ConfigText(key, value string) string {
	n, err := strconv.ParseInt(value, 10, 64)
	const century = 100 * 365 * 24 * time.Hour
	switch isTime, isSize := strings.HasSuffix(key, ".ms"), strings.HasSuffix(key, ".bytes"); {
	case err == nil && n == math.MaxInt64:
		return "no limit"
	case err != nil || !isTime && !isSize || n < -1:
		return value
	case n == -1 && key == "retention.ms":
		return "for ever"
	case n == -1 || isTime && n > century.Milliseconds():
		return "no limit"
	case isSize:
		return bytesize.Format(n)
	}
	for _, unit := range []struct {
		name string
		ms   int64
	}{{"day", 86_400_000}, {"hour", 3_600_000}, {"minute", 60_000}, {"second", 1000}} {
		if n > 0 && n%unit.ms == 0 {
			return diagnose.Count(n/unit.ms, unit.name)
		}
	}
	return diagnose.Number(n) + " ms"
}
