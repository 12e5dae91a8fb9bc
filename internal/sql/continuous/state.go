package continuous

// The bytes of a store say nothing about the expressions that have filled it. So each step with state has a text that says what
// its state means. A replacement must have the same texts, and a digest of each is the format of the step's topics.
//
// A column is named there by what it is made from. So aliases, the order of a list, and the subqueries on the way do not count.

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// The steps with state. Their topics and stores begin with these names.
const (
	JoinStep    = "join"
	GroupStep   = "group"
	SilenceStep = "first"
	RowsStep    = "rows"
)

// LookupPrefix begins the steps of lookups.
const LookupPrefix = "lookup-"

// keptText marks the meaning of a step that keeps its windows without a WATERMARK.
const keptText = " kept "

// LookupStep returns the step of a lookup, which counts from 0.
func LookupStep(i int) string { return LookupPrefix + strconv.Itoa(i+1) }

// InsertsStep returns the step that remembers the keys of an input, if that SkipsSnapshots or NeedsKeyChecker.
func (p *Plan) InsertsStep(t *tables.Table) string {
	return "inserts-" + strconv.Itoa(slices.Index(p.Inputs(), t.Name)+1)
}

// Meaning says what the state of a step is made from.
type Meaning struct {
	Step  string
	Parts []Part
}

// Part is one thing that a step's state depends on.
type Part struct{ What, Text string }

// identity returns a digest of what a slot's values are.
func (p *Plan) identity(slot int) string {
	if known, isKnown := p.identities[slot]; isKnown {
		return known
	}
	text := p.texts(p.Definitions(slot)...)
	for _, s := range p.Sources {
		if i := slices.IndexFunc(s.Uses, func(u tables.Use) bool { return u.Slot == slot }); i >= 0 {
			text = fmt.Sprint(p.sourceText(s), tables.PathText(s.Uses[i].Path), " ", s.Uses[i].Type)
			if s.Uses[i].IsOfRecord {
				text += " of the record"
			}
		}
	}
	if text == "" {
		text = p.boundText(slot)
	}
	tree.Walk(p.Root, func(n tree.Node) { text += p.columnText(n, slot) })
	p.identities[slot] = fmt.Sprintf("%.6x", sha256.Sum256([]byte(text)))
	return p.identities[slot]
}

// sourceText tells the uses of one topic apart.
func (p *Plan) sourceText(s *plan.Source) string {
	earlier := slices.DeleteFunc(slices.Clone(p.Sources[:slices.Index(p.Sources, s)]), func(other *plan.Source) bool { return other.Table != s.Table })
	if s.Table.UsesBefore {
		return fmt.Sprintf("%s#%d by before ", s.Table.Name, len(earlier))
	}
	return fmt.Sprintf("%s#%d ", s.Table.Name, len(earlier))
}

// boundText describes a window's bound or a row's number, or else PROCTIME().
func (p *Plan) boundText(slot int) (text string) {
	tree.Walk(p.Root, func(n tree.Node) {
		if w, isWindow := n.(*tree.Window); isWindow && (w.Start.Slot == slot || w.End.Slot == slot) {
			text = fmt.Sprint(p.windowText(w.Window), " end=", w.End.Slot == slot)
		} else if r, isRank := n.(*tree.Rank); isRank && r.Number.Slot == slot {
			text = p.rankText(r)
		}
	})
	return text
}

func (p *Plan) rankText(r *tree.Rank) string {
	text := fmt.Sprint("first ", r.Limit, " ", p.orderText(r.PartitionBy, r.Order))
	if r.Offset > 0 {
		text += fmt.Sprint(" after ", r.Offset)
	}
	return text
}

func (p *Plan) orderText(partitionBy []*expr.Expr, order []plan.SortKey) string {
	text := "for " + p.texts(partitionBy...)
	for _, key := range order {
		text += fmt.Sprint("by ", p.texts(key.Expr), key.IsDescending, key.NullsFirst)
	}
	return text
}

func (p *Plan) windowText(w *plan.Window) string {
	if w == nil {
		return ""
	}
	return fmt.Sprint(w.Function, " ", p.texts(w.Time), w.Size, " ", w.Slide)
}

// texts describes expressions, which may be nil.
func (p *Plan) texts(all ...*expr.Expr) string {
	var b strings.Builder
	for _, e := range all {
		if e == nil {
			continue
		}
		named := e.Rewrite(func(part *expr.Expr) *expr.Expr {
			if part.Op != expr.Column {
				return nil
			}
			return expr.NewColumn(p.identity(part.Slot), part.Slot, part.Type, part.At)
		})
		fmt.Fprintf(&b, "%s %s; ", named, e.Type)
	}
	return b.String()
}

// conditionText does not depend on the order of the parts.
func (p *Plan) conditionText(condition *expr.Expr) string {
	var parts []string
	for _, part := range condition.Conjuncts() {
		parts = append(parts, p.texts(part))
	}
	return strings.Join(slices.Sorted(slices.Values(parts)), "")
}

// rowsOf describes what decides which rows some nodes have.
func (p *Plan) rowsOf(nodes ...tree.Node) []Part {
	var filters, others strings.Builder
	var waiting *expr.Expr // the conditions since the last operator of another kind
	operators := 0
	note := func(text string) {
		if waiting != nil {
			fmt.Fprintf(&filters, "%d: %s", operators, p.conditionText(waiting))
		}
		others.WriteString(text + "\n")
		waiting, operators = nil, operators+1
	}
	for _, root := range nodes {
		tree.Walk(root, func(n tree.Node) {
			switch n := n.(type) {
			case *tree.Scan:
				note(p.sourceText(n.Source) + p.texts(n.Source.PrimaryKey...) + p.texts(n.Source.WholeRow...))
			case *tree.Filter:
				waiting = expr.And(waiting, n.Condition)
			case *tree.Union:
				note(fmt.Sprint("union of ", len(n.Inputs)))
			case *tree.Window:
				note(p.windowText(n.Window))
			case *tree.Join:
				note(p.joinText(n.Join) + p.conditionText(n.Residual))
			case *tree.Aggregate:
				keys := n.Keys
				if g := p.GroupOf(n); g != nil {
					keys = g.By
				}
				note("group by " + p.texts(keys...))
			case *tree.Rank:
				note(p.rankText(n))
			case *tree.Unnest:
				note(fmt.Sprint("unnest left=", n.IsLeft, " ", p.texts(n.Of), p.conditionText(n.On)))
			case *tree.Match:
				note(p.sequenceText(n))
			}
		})
	}
	note("")
	return []Part{{"WHERE", filters.String()}, {"join", others.String()}, {"time zone", p.Settings.Zone.String()}}
}

func (p *Plan) joinText(j *plan.Join) string {
	text := fmt.Sprint("left=", j.IsLeft, " ", p.texts(j.Left...), "= ", p.texts(j.Right...), p.texts(j.AsOf))
	if j.IsRight {
		text += "right"
	}
	if i := j.Interval; i != nil {
		text += fmt.Sprint(p.texts(i.Left, i.Right), i.Lower, " to ", i.Upper)
	}
	return text
}

// Meanings returns one for each step with state. Within a plan version, they never change.
func (p *Plan) Meanings() (all []Meaning) {
	if !p.Version.Has(planversion.Batches) {
		return p.firstMeanings()
	}
	for i, s := range p.Sources {
		isFirstUse := !slices.ContainsFunc(p.Sources[:i], func(other *plan.Source) bool { return other.Table == s.Table })
		if t := s.Table; (t.SkipsSnapshots() || t.NeedsKeyChecker()) && isFirstUse {
			all = append(all, Meaning{p.InsertsStep(t), []Part{{"way in which it compares keys", t.Name + " " + string(t.KeyComparison())}}})
		}
	}
	if j := p.Interval; j != nil {
		join := Part{"join", p.joinText(j.Join.Join) + p.conditionText(j.OfLeft) + p.conditionText(j.OfRight)}
		all = append(all, Meaning{JoinStep, append([]Part{join}, p.rowsOf(j.Inputs...)...)})
	}
	for i, l := range p.Lookups {
		key := Part{"join", p.texts(l.Left...) + "= " + p.texts(l.Key.Exprs...) + "at " + p.texts(l.Source.Time)}
		all = append(all, Meaning{LookupStep(i), append([]Part{key}, p.rowsOf(l.Node.Inputs[1])...)})
	}
	for _, g := range p.Groups {
		parts := []Part{{"GROUP BY", p.texts(g.By...)}, {"window", fmt.Sprint(p.windowText(g.Window), " closes=", g.Closes)}}
		if g.Corrects {
			parts[1].Text += keptText
		}
		if g.Window.IsSession() { // the library's store has no layouts
			parts = append(parts, Part{"aggregates", p.texts(g.Aggregates...)})
		}
		all = append(all, Meaning{g.Step, append(parts, p.rowsOf(g.Input())...)})
	}
	for _, o := range p.Operators {
		all = append(all, p.meaningOf(o))
	}
	if p.Changes == tree.Retracts {
		last := &all[len(all)-1]
		last.Parts = append(p.rowsMeaning(p.texts(p.Outputs...), p.rowsOf(p.Root)).Parts, last.Parts...)
	}
	if p.Silence > 0 {
		text := fmt.Sprint(p.texts(p.Per...), " in place=", p.IsSilencedInPlace())
		if p.KeepsSilence {
			text += keptText + p.Silence.String()
		}
		all = append(all, Meaning{SilenceStep, []Part{{"EMIT FIRST", text}}})
	}
	if p.FollowsTable() {
		all = append(all, p.rowsMeaning(p.texts(p.Outputs...), p.rowsOf(p.Root)))
	}
	return all
}

func (p *Plan) meaningOf(o *Operator) Meaning {
	var columns, keys strings.Builder
	for _, side := range o.Sides {
		for _, slot := range side.Slots {
			columns.WriteString(p.identity(slot) + " ")
		}
		fmt.Fprint(&keys, p.texts(side.Key...), p.texts(side.End), p.conditionText(side.Condition), side.Changes == tree.Retracts, "\n")
	}
	if o.KeepsWindows {
		keys.WriteString(keptText)
	}
	if o.TableKey != nil {
		keys.WriteString(p.texts(o.TableKey.Exprs...))
	} else if scan, isTable := o.Node.(*tree.Scan); isTable {
		keys.WriteString(string(scan.Source.Table.KeyComparison()))
	}
	parts := p.rowsOf(cmp.Or(o.Node, p.Root))
	if o.Sequence != nil {
		parts = append([]Part{{"OVER or the pattern", p.sequenceText(o.Node)}}, parts...)
	}
	return Meaning{o.Step, append(parts, Part{"keys or conditions of " + o.Step, keys.String()}, Part{"columns that it keeps", columns.String()})}
}

// rowsMeaning has the columns, because the output keeps the rows that do not change again.
func (p *Plan) rowsMeaning(outputs string, upstream []Part) Meaning {
	columns := Part{"columns", fmt.Sprint(outputs, p.Table().Names())}
	if p.Output.IsCopy { // it has all columns, whichever the sample has shown
		columns.Text = "*"
	}
	parts := append([]Part{columns}, upstream...)
	if p.IdentifiesRows() {
		parts = append(parts, Part{"way in which it compares keys", string(p.Sources[0].Table.KeyComparison())})
	}
	return Meaning{RowsStep, parts}
}

// Difference names what keeps p from going on with the offsets and the state of an earlier plan. It returns "" if nothing does.
func (p *Plan) Difference(earlier *Plan) string {
	switch difference := p.differenceOfState(earlier); {
	case difference != "":
		return difference
	case p.Output.IsUpdating && p.Output.KeyText() != earlier.Output.KeyText(), p.Output.HasTypedKey != earlier.Output.HasTypedKey:
		return "key of its results"
	case p.Output.IsUpdating && !p.FollowsTable() && p.Changes != tree.Retracts: // the meanings of the others cover their results
		return p.differenceOfRows(earlier)
	}
	return ""
}

func (p *Plan) differenceOfState(earlier *Plan) string {
	own, others := p.Meanings(), earlier.Meanings()
	switch {
	case !slices.Equal(p.readings(), earlier.readings()):
		return "topics that it reads"
	case p.Output.Topic != earlier.Output.Topic, p.Output.IsUpdating != earlier.Output.IsUpdating:
		return "output"
	case !slices.EqualFunc(own, others, func(a, b Meaning) bool { return a.Step == b.Step && len(a.Parts) == len(b.Parts) }):
		return "steps that keep state"
	case p.Expires != earlier.Expires:
		return "setting " + plan.TTLSetting + " from or to 0"
	case !slices.Equal(p.rankTexts(), earlier.rankTexts()):
		return "ROW_NUMBER"
	case !slices.Equal(p.repartitions(), earlier.repartitions()):
		return "unions before its state"
	}
	for i, m := range own {
		for j, part := range m.Parts {
			if part != others[i].Parts[j] {
				return part.What
			}
		}
	}
	for i, l := range p.layouts {
		if !l.canRead(earlier.layouts[i]) {
			return l.what
		}
	}
	return ""
}

// differenceOfRows names what would make new results contradict the rows that an output of updates keeps.
func (p *Plan) differenceOfRows(earlier *Plan) string {
	switch {
	case !slices.Equal(p.rowsOf(p.Root), earlier.rowsOf(earlier.Root)):
		return "HAVING"
	case !slices.Equal(p.columnTexts(), earlier.columnTexts()):
		return "columns"
	}
	return ""
}

// columnTexts does not depend on the order of the columns.
func (p *Plan) columnTexts() (all []string) {
	for i, c := range p.Columns {
		all = append(all, c.Name+" "+p.texts(p.Outputs[i]))
	}
	return slices.Sorted(slices.Values(all))
}

func (p *Plan) rankTexts() (all []string) {
	for _, o := range p.Operators {
		if r, isRank := o.Node.(*tree.Rank); isRank {
			all = append(all, p.rankText(r))
		}
	}
	return all
}

// readings has each input once, and how it is read. A query with state also depends on their order.
func (p *Plan) readings() (all []string) {
	for _, s := range p.Sources {
		all = append(all, s.Table.Name+" "+string(s.Table.Read))
	}
	if len(p.Meanings()) == 0 {
		all = slices.Compact(slices.Sorted(slices.Values(all)))
	}
	return all
}

// repartitions has the number of topics that lead to each lookup and to EMIT FIRST, whose meanings leave their inputs out.
func (p *Plan) repartitions() (counts []int) {
	for _, l := range p.Lookups {
		counts = append(counts, countBranches(l.Node.Input()))
	}
	if p.Silence > 0 {
		counts = append(counts, countBranches(p.Root))
	}
	return counts
}

func countBranches(n tree.Node) (count int) {
	switch n := n.(type) {
	case *tree.Filter, *tree.Project, *tree.Window, *tree.Unnest:
		return countBranches(n.Base().Input())
	case *tree.Union:
		for _, input := range n.Inputs {
			count += countBranches(input)
		}
		return count
	}
	return 1
}

// databases returns how many databases the query has for each partition of its internal topics.
func (p *Plan) databases() int {
	count := len(p.Meanings())
	if p.Silence > 0 && p.IsSilencedInPlace() {
		count--
	}
	for _, g := range p.Groups {
		if g.IsInPlace {
			count--
		}
	}
	for _, l := range p.Lookups {
		if l.Source.FollowsCommits { // it also keeps the time of each key
			count++
		}
	}
	return count
}
