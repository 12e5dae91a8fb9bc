package continuous

// A row in a topic or a store has the values of some columns, and the number of their layout. The configuration lists all layouts that
// each step has had, so a replacement can read the rows of its predecessors by their columns. It may drop any column. It may add one only
// to the rows on their way to a lookup, because their record can be read again.

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

const layoutsOption = wire.QueryAssignedPrefix + "layouts"

// Layout has the columns of the rows in one place.
type Layout struct {
	Name    string
	Slots   []int    // in the order of the values
	Columns []string // their identities
	Number  int
	// Refilled is the number with which the output last got its rows from this state. Earlier rows do not say whether it has them.
	Refilled int

	what       string     // names the columns for the user
	all        [][]string // the columns of each number
	isReadable []bool     // for each column, whether the row's record has it; nil in a store
}

func (p *Plan) addLayout(name, what string, slots []int) *Layout {
	l := &Layout{Name: name, what: what, Slots: p.byIdentity(slots)}
	l.Columns = []string{}
	for _, slot := range l.Slots {
		l.Columns = append(l.Columns, p.identity(slot))
	}
	l.all, p.layouts = [][]string{l.Columns}, append(p.layouts, l)
	return l
}

// planLayouts also orders the keys and aggregates by what they mean, so that the order in the statement does not matter.
func (p *Plan) planLayouts() {
	const joined = "columns that it joins"
	if j := p.Interval; j != nil {
		j.Lefts = p.addLayout(JoinStep+"-left", joined, j.Inputs[0].Base().Live)
		j.Rights = p.addLayout(JoinStep+"-right", joined, j.Inputs[1].Base().Live)
	}
	for i, l := range p.Lookups {
		l.Rows = p.addLayout(LookupStep(i)+"-rows", "columns that it takes from "+l.Source.Table.Name, l.Node.Inputs[1].Base().Live)
		l.Lefts = p.addLayout(LookupStep(i), joined, l.Node.Input().Base().Live)
		for _, slot := range l.Lefts.Slots {
			origins := p.origins(l.Node.Input(), expr.NewColumn("", slot, l.Left[0].Type, l.Left[0].At))
			scan, isScan := origins[0].node.(*tree.Scan)
			l.Lefts.isReadable = append(l.Lefts.isReadable, isScan && slices.Contains(scan.Source.Slots, slot))
		}
	}
	for _, g := range p.Groups {
		g.Layout = p.addLayout(g.Step, "aggregates", g.AggregateSlots)
		g.Aggregates, g.AggregateSlots = reordered(g.Aggregates, g.AggregateSlots, g.Layout.Slots), g.Layout.Slots
		sorted := p.byIdentity(g.BySlots)
		g.By, g.BySlots = reordered(g.By, g.BySlots, sorted), sorted
	}
}

func (p *Plan) byIdentity(slots []int) []int {
	return slices.SortedStableFunc(slices.Values(slots), func(a, b int) int { return cmp.Compare(p.identity(a), p.identity(b)) })
}

func reordered(all []*expr.Expr, slots, wanted []int) (ordered []*expr.Expr) {
	for _, slot := range wanted {
		ordered = append(ordered, all[slices.Index(slots, slot)])
	}
	return ordered
}

// Places returns the position that each column has in the rows with a number, or -1 where they lack it. Such rows may be unknown because
// another task already runs a replacement.
func (l *Layout) Places(number int) (places []int, width int, isKnown bool) {
	if number < 0 || number >= len(l.all) {
		return nil, 0, false
	}
	for _, column := range l.Columns {
		places = append(places, slices.Index(l.all[number], column))
	}
	return places, len(l.all[number]), true
}

// follow takes the layouts that a step has had, and the last of them that is its own, unless it needs a new number.
func (l *Layout) follow(earlier [][]string, isNew bool) {
	l.all, l.Number = earlier, -1
	for i, columns := range earlier {
		if slices.Equal(columns, l.Columns) {
			l.Number = i
		}
	}
	if l.Number < 0 || isNew {
		l.all, l.Number = append(slices.Clip(earlier), l.Columns), len(earlier)
	}
}

// canRead reports whether the rows of all earlier layouts can give its columns.
func (l *Layout) canRead(earlier *Layout) bool {
	for _, columns := range earlier.all[earlier.Refilled:] { // an aggregate that was added then has no earlier rows
		for i, column := range l.Columns {
			if !slices.Contains(columns, column) && (l.isReadable == nil || !l.isReadable[i]) {
				return false
			}
		}
	}
	return true
}

// followLayouts takes the text of layoutsOption, which is empty for a query that begins. It returns the text with its own layouts.
func (p *Plan) followLayouts(text string, refills bool) (string, error) {
	if p.layouts == nil {
		return "", nil
	}
	byName := map[string][][]string{}
	if err := json.Unmarshal([]byte(cmp.Or(text, "{}")), &byName); err != nil {
		return "", fmt.Errorf("invalid %s: %w", layoutsOption, err)
	}
	for _, l := range p.layouts {
		l.follow(byName[l.Name], refills && l == p.LastGroup().Layout)
		byName[l.Name] = l.all
	}
	encoded, err := json.Marshal(byName)
	return string(encoded), err
}
