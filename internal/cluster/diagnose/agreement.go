package diagnose

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const maxClockDifference = 2 * time.Second

// clock reports a node whose clock differs from the others'.
func (s *Snapshot) clock(n *Node) *Problem {
	ahead, direction := s.clockAhead(n), " ahead"
	if ahead.Abs() < maxClockDifference {
		return nil
	} else if ahead < 0 {
		direction = " behind"
	}
	p := s.nodeProblem("clock_differs", Warning, n, "has a clock that is", Duration(ahead.Abs())+direction, "")
	switch a := n.Health.Agreement; {
	case a == nil:
		p.Cause = "Timestamps, retention and the expiry of tokens depend on which node leads."
	case a.ClocksSplit:
		p.Cause = "No majority of the nodes has the same time, so this clock may be the right one. Records, offsets and backups may " +
			"stay too long, and delayed records may be late. That ends when most nodes run with the same time; remove those that are gone."
	default:
		p.Cause = "It uses the other nodes' time for timestamps and for what expires, but checks certificates and tokens with its own."
	}
	p.remedy(Remedy{Text: "Synchronize the clocks of all nodes, for example with chrony."})
	return p
}

// clockAhead returns what a node has measured. If it has not, it compares the node's clock with the median of all clocks.
func (s *Snapshot) clockAhead(n *Node) time.Duration {
	allMeasure := !slices.ContainsFunc(s.Nodes, func(other Node) bool { return other.Version != "" && other.Health.Agreement == nil })
	if a := n.Health.Agreement; a != nil && (a.ClockAheadMs != 0 || allMeasure && !a.Unconfirmed) {
		return time.Duration(a.ClockAheadMs) * time.Millisecond
	}
	if n.Version == "" {
		return 0
	}
	var all []time.Duration
	for _, other := range s.Nodes {
		if other.Version != "" {
			all = append(all, other.ClockAhead)
		}
	}
	slices.Sort(all)
	return n.ClockAhead - all[len(all)/2]
}

// controllerTime returns the time of the snapshot by the active controller's clock, if that is known to be wrong.
func (s *Snapshot) controllerTime() time.Time {
	if n := s.Node(s.Controller); n != nil && n.Health.Agreement != nil {
		return s.Time.Add(time.Duration(n.Health.Agreement.ClockAheadMs) * time.Millisecond)
	}
	return s.Time
}

// deletionWaits reports a node that keeps expired records, because running nodes do not answer it.
func (s *Snapshot) deletionWaits(n *Node) *Problem {
	a := n.Health.Agreement
	if a == nil || len(a.Unanswered) == 0 {
		return nil
	}
	p := s.nodeProblem("deletion_waits", Warning, n, "is", "keeping expired records", "")
	p.Cause = "It deletes only after it has compared its clock and its settings with the other nodes', and gets no answer from " +
		nodeList(a.Unanswered) + "."
	p.remedy(Remedy{Text: "Check that all nodes can reach each other.", Command: Command("doctor")})
	return p
}

// differingSettings returns a problem for each broker config in which the nodes differ by accident.
func (s *Snapshot) differingSettings() (problems []*Problem) {
	var all []wire.Disagreement
	for _, n := range s.Nodes {
		if a := n.Health.Agreement; a != nil {
			all = append(all, a.Settings...)
		}
	}
	// Of several reports about a config, the one that knows the most nodes counts.
	slices.SortStableFunc(all, func(a, b wire.Disagreement) int {
		return cmp.Or(strings.Compare(a.Key, b.Key), cmp.Compare(countNodes(b), countNodes(a)))
	})
	for _, d := range slices.CompactFunc(all, func(a, b wire.Disagreement) bool { return a.Key == b.Key }) {
		if len(d.Values) > 1 {
			problems = append(problems, s.differingSetting(d))
		}
	}
	return problems
}

func countNodes(d wire.Disagreement) (n int) {
	for _, v := range d.Values {
		n += len(v.Nodes)
	}
	return n
}

func (s *Snapshot) differingSetting(d wire.Disagreement) *Problem {
	var values []string
	for _, v := range d.Values {
		values = append(values, cmp.Or(v.Value, `""`)+" on "+nodeList(v.Nodes))
	}
	p := s.problem("settings_differ/"+d.Key, Warning, Subject{"cluster", ""}, "The nodes ", "differ in "+d.Key,
		": "+strings.Join(values, "; "))
	p.Kind = "settings_differ"
	p.Cause = "A topic without a config of its own behaves differently, depending on which node leads it."
	if d.HoldsDeletions {
		p.Cause = "Until they agree, every node keeps what any of these values would keep. The value of a dead node stops counting."
	}
	p.remedy(Remedy{Text: "Start all nodes with the same value. If you are changing it node by node, continue."})
	if setting := d.Key + "=" + d.Values[0].Value; config.CheckBrokerChange(d.Key, d.Values[0].Value, false) == nil {
		p.remedy(Remedy{Text: "Or set one value for all nodes, present and future.", Command: Command("config", "set", "--broker-defaults", setting)})
	}
	return p
}

// ApplyDifferences notes in the topics what depends on their leaders, because the nodes' settings differ.
func (s *Snapshot) ApplyDifferences() {
	const key = "min.insync.replicas"
	byNode := map[int32]int{}
	for _, n := range s.Nodes {
		maps.Copy(byNode, n.Health.Agreement.Numbers(key))
	}
	for i := range s.Topics {
		if t := &s.Topics[i]; len(byNode) > 0 && t.MinInSync > 0 && !slices.Contains(t.OwnConfigs, key) {
			t.minInSyncOn = byNode
		}
	}
}

// nodeList returns "node 1" or "nodes 1, 2 and 3".
func nodeList(ids []int32) string {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = fmt.Sprint(id)
	}
	if len(list) < 2 {
		return "node " + strings.Join(list, "")
	}
	return "nodes " + strings.Join(list[:len(list)-1], ", ") + " and " + list[len(list)-1]
}
