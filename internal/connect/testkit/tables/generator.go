package tables

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
)

// generator builds one table.
type generator struct {
	*Table
	rand    *rand.Rand
	without []Trait
	next    []int // for each column, how many values it has been given
}

// typesInTurn is how many of a table's columns take the next types of the list. The other columns have random types.
const typesInTurn = 4

func (g *generator) chance(oneIn int) bool { return g.rand.IntN(oneIn) == 0 }

// may reports, by chance, whether to use a trait, and records it if so.
func (g *generator) may(trait Trait, oneIn int) bool {
	if !g.chance(oneIn) || slices.Contains(g.without, trait) {
		return false
	}
	g.Traits = append(g.Traits, trait)
	return true
}

var oddNames = []string{"order", "Mixed Case", "größe", "a-b", "1st", `q"uo'te`, "x.y"}

func (g *generator) chooseColumns(types []Type, number int) {
	integer := Type{SQL: "integer", Family: "integer"}
	g.Columns = []Column{{Name: "n", Type: integer, NotNull: true}}
	for i := range typesInTurn + g.rand.IntN(4) {
		t := types[(number*typesInTurn+i)%len(types)]
		if i >= typesInTurn {
			t = types[g.rand.IntN(len(types))]
		}
		if g.Database != PostgreSQL && g.Kind == Partitioned && slices.Contains(shapes, t.Family) {
			g.Kind = Plain // a table with geometry cannot be partitioned
		}
		g.addColumn(t)
	}
	if !g.may(NoKey, 8) {
		g.chooseKey()
	}
	if g.Kind == Generated {
		g.Columns = append(g.Columns, Column{Name: "stored", Type: integer, Generated: "GENERATED ALWAYS AS (n * 2) STORED"})
		if g.Database != PostgreSQL {
			g.Columns = append(g.Columns, Column{Name: "computed", Type: integer, Generated: "GENERATED ALWAYS AS (n + 1) VIRTUAL"})
		}
	}
	g.next = make([]int, len(g.Columns))
}

func (g *generator) addColumn(t Type) {
	t.Values = slices.DeleteFunc(slices.Clone(t.Values), func(v Value) bool { return overlap(v.Traits, g.without) })
	if len(t.Values) == 0 {
		return
	}
	g.rand.Shuffle(len(t.Values), func(i, j int) { t.Values[i], t.Values[j] = t.Values[j], t.Values[i] })
	i := len(g.Columns)
	c := Column{Name: "c" + strconv.Itoa(i), Type: t, NotNull: g.chance(3)}
	if g.may(OddName, 12) {
		c.Name = oddNames[i%len(oddNames)]
	}
	unfit := []Trait{Large}
	if g.Database != PostgreSQL && (strings.HasSuffix(t.Family, "text") || t.Family == "json") {
		unfit = append(unfit, Unicode) // MariaDB stores such a default in the table's character set
	}
	if v := t.Values[g.rand.IntN(len(t.Values))]; g.chance(4) && !overlap(v.Traits, unfit) {
		c.Default = v.SQL
		if g.Database == MySQL && needsExpression(t) {
			c.Default = "(" + v.SQL + ")"
		}
		g.Traits = append(g.Traits, v.Traits...)
	}
	g.Columns = append(g.Columns, c)
}

// chooseKey makes "n" the primary key, often with other columns before or after it.
func (g *generator) chooseKey() {
	g.Key = []string{"n"}
	for i := range g.Columns {
		if c := &g.Columns[i]; c.key && len(g.Key) < 3 && g.chance(4) {
			c.NotNull = true
			g.Key = slices.Insert(g.Key, g.rand.IntN(len(g.Key)+1), c.Name)
		}
	}
}

func (g *generator) create() {
	create := "CREATE TABLE " + g.Name + " (" + g.definition(g.Columns) + ")"
	g.Parts = []string{g.Name}
	if g.Database != PostgreSQL {
		g.Create = []string{create + map[Kind]string{Partitioned: " PARTITION BY HASH (n) PARTITIONS 2", Versioned: " WITH SYSTEM VERSIONING"}[g.Kind]}
		return
	}
	g.Create = []string{create}
	switch g.Kind {
	case Partitioned:
		g.Parts = []string{g.Name + "_a", g.Name + "_b"}
		g.Create = []string{
			create + " PARTITION BY RANGE (n)",
			fmt.Sprintf("CREATE TABLE %s PARTITION OF %s FOR VALUES FROM (0) TO (4)", g.Parts[0], g.Name),
			fmt.Sprintf("CREATE TABLE %s PARTITION OF %s DEFAULT", g.Parts[1], g.Name),
		}
	case Inherited:
		key := ""
		if len(g.Key) > 0 {
			key = g.primaryKey()
		}
		g.Parts = append(g.Parts, g.Name+"_child")
		g.Create = append(g.Create, fmt.Sprintf("CREATE TABLE %s (%s) INHERITS (%s)", g.Parts[1], key, g.Name))
	}
	if len(g.Key) == 0 || g.chance(3) { // PostgreSQL refuses to update a published table that has no replica identity
		for _, name := range slices.Compact(append([]string{g.Name}, g.Parts...)) {
			g.Create = append(g.Create, "ALTER TABLE "+name+" REPLICA IDENTITY FULL")
		}
	}
}

// fill generates the rows and changes. The number of rows is such that most values of each column occur.
func (g *generator) fill() {
	const initial, later = 6, 4
	for n := 1; n <= initial; n++ {
		g.Rows = append(g.Rows, g.insert(n))
	}
	var present []int
	for n := 1; n <= initial+later; n++ {
		present = append(present, n)
		if n <= initial {
			continue
		}
		g.Changes = append(g.Changes, g.insert(n))
		i := g.rand.IntN(len(present))
		where := " WHERE n = " + strconv.Itoa(present[i])
		switch {
		case n == initial+later || g.chance(5):
			g.Changes = append(g.Changes, "DELETE FROM "+g.Name+where)
			present = slices.Delete(present, i, i+1)
		case len(g.Key) > 0 && g.may(KeyChange, 5):
			present[i] += 100
			g.Changes = append(g.Changes, "UPDATE "+g.Name+" SET n = n + 100"+where)
		default:
			if set := g.assignments(); set != "" {
				g.Changes = append(g.Changes, "UPDATE "+g.Name+" SET "+set+where)
			}
		}
	}
	g.Changes = append(g.Changes, g.insert(Last))
}

func (g *generator) insert(n int) string {
	names, row := []string{"n"}, []string{strconv.Itoa(n)}
	for i, c := range g.Columns {
		if i > 0 && c.Generated == "" && (c.Default == "" || !g.chance(5)) {
			names, row = append(names, g.Database.Quote(c.Name)), append(row, g.value(i))
		}
	}
	into := g.Name
	if g.Kind == Inherited && n%2 == 0 {
		into = g.Parts[1]
	}
	return "INSERT INTO " + into + " (" + strings.Join(names, ", ") + ") VALUES (" + strings.Join(row, ", ") + ")"
}

// assignments returns the SET clause for about half of the columns outside the key.
func (g *generator) assignments() string {
	var set []string
	for i, c := range g.Columns {
		if i > 0 && c.Generated == "" && !slices.Contains(g.Key, c.Name) && g.chance(2) {
			set = append(set, g.Database.Quote(c.Name)+" = "+g.value(i))
		}
	}
	return strings.Join(set, ", ")
}

// value returns the next value for a column.
func (g *generator) value(column int) string {
	c := g.Columns[column]
	if !c.NotNull && (c.Default == "" && g.chance(6) || c.Default != "" && g.may(NullWithDefault, 6)) {
		return "NULL"
	}
	v := c.Values[g.next[column]%len(c.Values)]
	g.next[column]++
	g.Traits = append(g.Traits, v.Traits...)
	return v.SQL
}
