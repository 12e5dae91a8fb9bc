package tables

// A name matches exactly, or else without regard to case. The sample settles that for most names, but a declared one can precede all
// records. So each object settles it again: a declared name takes its own member, or else the only one that differs in case and is no other
// column's. That needs a second pass, but only over the objects that have such a member.

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// findDeclared returns the column that a declared name stands for, or nil.
func (t *Table) findDeclared(name syntax.Name, d *syntax.Declaration) *Column {
	c := t.Find(name)
	if c == nil || c.Name == name.Text || c.IsExtra || !t.Version.Has(planversion.SteadyDeclarations) {
		return c
	}
	if c.IsDeclared || slices.ContainsFunc(d.Columns, func(other syntax.Column) bool { return other.Name.Text == c.Name }) {
		return nil
	}
	return c
}

// respell gives a column and its fields their declared names, which they would also have without a sample. The names are part of a
// continuous query's results and of the meaning of its state.
func (t *Table) respell(c *Column, declared syntax.Column) {
	if !t.IsContinuous || !t.Version.Has(planversion.SteadyDeclarations) {
		return
	}
	if !c.IsExtra {
		t.rename(nil, &c.Name, declared.Name.Text)
	}
	t.respellFields([]string{c.Name}, &c.Type, declared.Type)
}

func (t *Table) respellFields(path []string, found *value.Type, declared value.Type) {
	found.Fields = slices.Clone(found.Fields)
	for _, f := range declared.Fields {
		if i := (syntax.Name{Text: f.Name}).Find(value.Names(found.Fields)); i >= 0 {
			t.rename(path, &found.Fields[i].Name, f.Name)
			t.respellFields(append(slices.Clip(path), f.Name), &found.Fields[i].Type, f.Type)
		}
	}
}

func (t *Table) rename(parent []string, name *string, declared string) {
	if *name == declared {
		return
	}
	if t.sampledNames == nil {
		t.sampledNames = map[string]string{}
	}
	t.sampledNames[pathKey(append(slices.Clip(parent), declared))], *name = *name, declared
}

// spelling says which other names stand for a declared node.
type spelling struct {
	name   []byte
	rivals []string // the other columns or fields that differ from it only in case
	isRead bool     // false in a plan version that only warns of them
}

func (s *spelling) matches(name []byte) bool {
	return s != nil && len(s.name) == len(name) && bytes.EqualFold(s.name, name) && !slices.Contains(s.rivals, string(name))
}

// spell prepares the nodes below one, which has those fields.
func (t *Table) spell(n *node, fields []value.Field) {
	for _, c := range n.children {
		own := c.name
		if i := slices.IndexFunc(fields, func(f value.Field) bool { return f.Name == own }); i >= 0 {
			t.spell(c, fields[i].Type.Fields)
		}
		if !c.isDeclared {
			continue
		}
		n.hasDeclared = true
		c.spelling = &spelling{name: []byte(own), isRead: t.Version.Has(planversion.SteadyDeclarations)}
		for _, f := range fields {
			if f.Name != own && strings.EqualFold(f.Name, own) {
				c.spelling.rivals = append(c.spelling.rivals, f.Name)
			}
		}
		if sampled, isRenamed := t.sampledNames[pathKey(c.path)]; isRenamed {
			c.name, n.lengths = sampled, n.lengths|lengthBit(len(sampled))
		}
	}
}

// spellAll prepares the nodes of a new decoder.
func (d *Decoder) spellAll() {
	t, fields := d.table, make([]value.Field, len(d.table.Columns))
	for i, c := range t.Columns {
		fields[i] = value.Field{Name: c.Name, Type: c.Type}
	}
	t.spell(&d.field, fields)
	t.spell(&d.key, t.Column(KeyColumn).Type.Fields)
	t.spell(&d.whole, t.Column(ValueColumn).Type.Fields)
	d.reader.ignoresCase = t.Version.Has(planversion.SteadyDeclarations)
}

// inOtherCase returns the index of the child that a name stands for although it is not the child's, or -1.
func (n *node) inOtherCase(name []byte) int {
	return slices.IndexFunc(n.children, func(c *node) bool { return c.spelling.matches(name) })
}

// variant is what an object has for a declared name.
type variant struct {
	json     []byte // of a member whose name differs in case
	count    int    // of such members
	hasExact bool
}

func (v variant) isTaken() bool { return v.count > 0 && !v.hasExact }

// variantsIn returns one for each of n names. The functions return the index of a member's name, or -1.
func variantsIn(object []byte, n int, exact, other func(name []byte) int) []variant {
	all := make([]variant, n)
	_ = jsonscan.Members(object, func(name, json []byte) error { // the first pass has validated it
		if i := exact(name); i >= 0 {
			all[i].hasExact = true
		} else if i := other(name); i >= 0 {
			all[i].json, all[i].count = json, all[i].count+1
		}
		return nil
	})
	return all
}

func ambiguity(name string) error {
	return fmt.Errorf("several fields that differ from %s only in case", value.QuoteName(name))
}

// decodeOtherCases is the second pass of decodeMembers.
func (d *Decoder) decodeOtherCases(n *node, object []byte, row []value.Value) (err error) {
	exact := func(name []byte) int { return slices.Index(n.children, n.exactChild(name)) }
	for i, v := range variantsIn(object, len(n.children), exact, n.inOtherCase) {
		switch c := n.children[i]; {
		case !v.isTaken():
		case !c.spelling.isRead:
			d.table.NoteFault(fmt.Sprintf("the declared field %s of %s is NULL in records that spell it in another case", PathText(c.path), d.table.Name))
			c.spelling = nil
		case v.count > 1:
			err = &Misfit{Problem: "the record has " + ambiguity(c.path[len(c.path)-1]).Error(), Remedy: "declare it as the records spell it"}
		default:
			err = d.decodeMember(c, v.json, row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func fieldInOtherCase(fields []value.Field, name []byte) int {
	return slices.IndexFunc(fields, func(f value.Field) bool { return len(f.Name) == len(name) && strings.EqualFold(f.Name, string(name)) })
}

// readOtherCases is the second pass of reader.row.
func (r *reader) readOtherCases(object []byte, fields []value.Field, items []value.Value) (err error) {
	exact := func(name []byte) int { return fieldIndex(fields, name) }
	other := func(name []byte) int { return fieldInOtherCase(fields, name) }
	for i, v := range variantsIn(object, len(fields), exact, other) {
		switch {
		case !v.isTaken():
		case v.count > 1:
			err = ambiguity(fields[i].Name)
		default:
			items[i], err = r.read(v.json, &fields[i].Type)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
