package suggest

import (
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/expr"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// Names is what a cluster has. Its methods return nil for what they cannot find out.
type Names interface {
	Topics() []string
	Columns(topic syntax.Name) []value.Field
}

// cursor stands in for the rest of the word at the cursor, so that an empty word is a token too.
const cursor = "x"

// At returns the start of a word that a user has typed, and the words that can replace it, in quotes where they need them. before
// and after are the texts on the two sides of the cursor.
func At(before, after string, names Names) (typed string, words []string) {
	tokens := scan(before + cursor)
	last := tokens[len(tokens)-1]
	if last.kind == other {
		return "", nil
	}
	parts := []string{last.text}
	if last.kind == path {
		parts = pathPart.FindAllString(last.text, -1)
	}
	typed = strings.TrimSuffix(parts[len(parts)-1], cursor)
	m := matcher{start: strings.ToLower(nameOf(typed).Text)}
	next := After(strings.TrimSuffix(before, typed))
	if last.kind == topic {
		m.addAll(names.Topics(), tables.QuoteTopic)
	} else if next.Columns || len(parts) > 1 {
		whole := scan(strings.TrimSuffix(before, typed) + cursor + " " + after) // without a quote that is still open
		m.addNames(sourcesOf(statementAt(whole, len(tokens)-1)), parts[:len(parts)-1], names)
	}
	isBareWord := typed != "" && len(parts) == 1 && !nameOf(typed).IsQuoted
	if isBareWord && (last.kind == path || m.words == nil) {
		m.addAll(next.Keywords, strings.ToUpper)
	}
	if isBareWord && last.kind == path && next.Functions {
		m.addAll(expr.FunctionNames(), strings.ToUpper)
	}
	slices.Sort(m.words)
	return typed, slices.Compact(m.words)
}

// matcher collects the names that begin with a text, in any letter case.
type matcher struct {
	start string
	words []string
}

func (m *matcher) addAll(names []string, write func(string) string) {
	for _, name := range names {
		if strings.HasPrefix(strings.ToLower(name), m.start) {
			m.words = append(m.words, write(name))
		}
	}
}

// addNames adds the columns or fields that can follow a path.
func (m *matcher) addNames(sources []source, parents []string, names Names) {
	if len(parents) > 0 {
		isNamed := func(s source) bool { return strings.EqualFold(s.alias, nameOf(parents[0]).Text) }
		if i := slices.IndexFunc(sources, isNamed); i >= 0 {
			m.addFields(names.Columns(sources[i].topic), parents[1:])
			return
		}
	}
	for _, s := range sources {
		m.addFields(names.Columns(s.topic), parents)
		if len(parents) == 0 && len(sources) > 1 {
			m.addAll([]string{s.alias}, value.QuoteName)
		}
	}
}

func (m *matcher) addFields(fields []value.Field, parents []string) {
	for _, parent := range parents {
		i := nameOf(parent).Find(value.Names(fields))
		if i < 0 {
			return
		}
		fields = fields[i].Type.Fields
	}
	m.addAll(value.Names(fields), value.QuoteName)
}
