package manage

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/flow"
)

// writeFlow writes the trees around a box. If center is nil, it writes a tree for each box at which data enters.
func writeFlow(w *strings.Builder, m flow.Map, center *flow.Box, now time.Time) error {
	if len(m.Boxes) == 0 {
		return nil
	}
	if center == nil {
		t := newFlowTree(m, flow.Downstream, "FLOW", now)
		t.addAll()
		return t.write(w)
	}
	upstream := newFlowTree(m, flow.Upstream, "UPSTREAM", now)
	upstream.add(center.ID, nil, "", "")
	if err := upstream.table.Write(w); err != nil {
		return err
	}
	w.WriteString("\n")
	downstream := newFlowTree(m, flow.Downstream, "DOWNSTREAM", now)
	downstream.add(center.ID, nil, "", "")
	return downstream.write(w)
}

// flowTree prints a map as trees. A box that several arrows lead to is expanded once.
type flowTree struct {
	flow.Map
	direction flow.Direction
	exits     map[string][]*flow.Arrow
	expanded  map[string]bool
	table     *command.Table
	now       time.Time
}

func newFlowTree(m flow.Map, d flow.Direction, title string, now time.Time) *flowTree {
	return &flowTree{Map: m, direction: d, exits: m.Exits(d), expanded: map[string]bool{}, now: now,
		table: command.NewTable(title, "KIND", "RECORDS/S", "LAG", "LAST USED")}
}

func (t *flowTree) addAll() {
	entries := t.Exits(flow.Upstream)
	isStart := func(id string) bool { return len(entries[id]) == 0 && len(t.exits[id]) > 0 }
	isInCycle := func(id string) bool { return len(t.exits[id]) > 0 }
	isAlone := func(string) bool { return true }
	for _, isRoot := range []func(string) bool{isStart, isInCycle, isAlone} {
		for _, b := range t.Boxes {
			if !t.expanded[b.ID] && isRoot(b.ID) {
				t.add(b.ID, nil, "", "")
			}
		}
	}
}

// maxIndent is the number of characters beyond which a tree is not indented further.
const maxIndent = 120

// add adds the row of a box and those below it. through is the arrow that leads to it, or nil for a root.
func (t *flowTree) add(id string, through *flow.Arrow, branch, indent string) {
	box, exits := t.Box(id), t.exits[id]
	name := branch + diagnose.Clip(box.Name, 100)
	if through != nil && through.Guessed {
		name += " (a guess)"
	}
	if through != nil && through.Loss != "" {
		name += " (records " + through.Loss + ")"
	}
	if t.expanded[id] && len(exits) > 0 {
		name, exits = name+" (see above)", nil
	}
	t.expanded[id] = true
	t.table.Add(append([]any{name, box.What()}, t.traffic(box, through)...)...)
	for i, a := range exits {
		branch, below := "├─ ", "│  "
		if i == len(exits)-1 {
			branch, below = "└─ ", "   "
		}
		if len(indent) > maxIndent {
			below = ""
		}
		_, far := t.direction.Ends(a)
		t.add(far, a, indent+branch, indent+below)
	}
}

// traffic returns the cells for the rate, the lag and the last use.
func (t *flowTree) traffic(box *flow.Box, a *flow.Arrow) []any {
	if a == nil {
		last := cmp.Or(box.LastWrite, box.LastRead)
		if box.LastRead != nil && box.LastRead.After(*last) {
			last = box.LastRead
		}
		return []any{"", "", t.ago(last)}
	}
	rate, lag := "?", ""
	if a.Records != nil {
		rate = strings.ReplaceAll(diagnose.Rate(*a.Records), ",", "") // a table aligns only plain numbers
	}
	if a.Lag != nil {
		lag = strconv.FormatInt(*a.Lag, 10)
	}
	if a.LagUpTo {
		lag = "up to " + lag
	}
	return []any{rate, lag, t.ago(a.LastUsed)}
}

// justNow is the age up to which a use counts as going on.
const justNow = 10 * time.Second

func (t *flowTree) ago(last *time.Time) string {
	switch {
	case last == nil:
		return ""
	case t.now.Sub(*last) < justNow:
		return "now"
	}
	return diagnose.Duration(t.now.Sub(*last)) + " ago"
}

// write writes the trees, and the problems of their boxes.
func (t *flowTree) write(w *strings.Builder) error {
	if err := t.table.Write(w); err != nil {
		return err
	}
	var problems []string
	for _, b := range t.Boxes {
		for _, p := range b.Problems {
			problems = append(problems, command.Cell(p.Summary))
		}
	}
	writeItems(w, "problems", problems)
	return nil
}
