package syntax

// The dialect of the PostgreSQL port has PostgreSQL's tokens, names and precedence. It shares the clauses with Gregor's own.

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/pglex"
)

// The database and the schema in which the port shows the topics, and the schema of PostgreSQL's functions and types.
const (
	Database      = "gregor"
	PublicSchema  = "public"
	catalogSchema = "pg_catalog"
)

// ParsePostgres parses a query of the PostgreSQL port, from a position to the end of the text. The error is an *Error.
func ParsePostgres(text string, start int) (*Select, error) {
	if !utf8.ValidString(text[start:]) {
		return nil, Errorf(Span{start, start}, "the statement is not valid UTF-8").WithCode(CharacterNotInRepertoire)
	}
	p := &parser{script: text, start: start, isPostgres: true}
	query, err := p.wholeQuery()
	if err == nil {
		return query, nil
	}
	if at, isFound := findWrite(text[:min(len(text), start+maxStatementBytes)], start); isFound {
		return nil, Errorf(at, "this port only reads, so a query can neither write nor lock rows").
			Try("create tables and views with the command gregor sql").WithCode(ReadOnlyTransaction)
	}
	if mistake, _ := errors.AsType[*Error](err); mistake.Code == "" && strings.Contains(mistake.Message, "not supported") {
		mistake.Code = FeatureNotSupported
	}
	return nil, err
}

func (p *parser) wholeQuery() (query *Select, err error) {
	defer Catch(&err)
	p.continueAt(p.start)
	query = p.query()
	if p.accept(";"); p.next.kind != endOfScript {
		p.unexpected("the end of the statement")
	}
	return query, nil
}

// findWrite looks for INTO, FOR UPDATE and its like, and a statement that writes in or after WITH. The parser accepts none of them.
func findWrite(text string, start int) (_ Span, isFound bool) {
	var before pglex.Token
	for at := start; ; at = before.End {
		t, err := pglex.Next(text, at)
		if err != nil || t.Kind == pglex.End {
			return Span{}, false
		}
		isInto := t.Is("into") && !before.Is("as") && !before.Is(".")
		locks := before.Is("for") && slices.ContainsFunc([]string{"update", "share", "no", "key"}, t.Is)
		writes := (before.Is("(") || before.Is(")")) && (t.Is("update") || t.Is("delete"))
		if isInto || locks || writes {
			return Span{t.Start, t.End}, true
		}
		before = t
	}
}

var postgresTokens = map[pglex.Kind]tokenKind{
	pglex.End: endOfScript, pglex.Word: word, pglex.QuotedName: quotedName, pglex.Text: text, pglex.Number: number,
	pglex.Parameter: parameter, pglex.Symbol: symbol,
}

func lexPostgres(script string, at int) (token, *Error) {
	read, err := pglex.Next(script, at)
	if mistake, isMistake := errors.AsType[*pglex.Error](err); isMistake {
		return token{}, Errorf(Span{mistake.Start, mistake.End}, "%s", mistake.Message)
	}
	t := token{Span: Span{read.Start, read.End}, kind: postgresTokens[read.Kind], text: read.Text}
	if t.kind == word || t.kind == symbol {
		t.key = strings.ToUpper(t.text)
	}
	return t, nil
}

// relation parses x, public.x or gregor.public.x.
func (p *parser) relation() Name {
	start := p.next.Start
	names := []Name{p.name("a topic")}
	for p.accept(".") {
		names = append(names, p.anyName("a topic"))
	}
	rest := withoutSchema(names, 1)
	if len(rest) > 1 || p.sees("-") {
		panic(Errorf(p.from(start), "the relation %s does not exist", p.script[start:p.end]).
			Try(`topics are in the schema public; put a name with dots or dashes in double quotes, as in "shop.orders"`).
			WithCode(UndefinedTable))
	}
	name := rest[0]
	name.Span, name.HasSchema = p.from(start), len(names) > 1
	return name
}

// withoutSchema drops public or gregor.public, if enough names follow.
func withoutSchema(names []Name, least int) []Name {
	switch {
	case len(names) >= least+2 && names[0].Text == Database && names[1].Text == PublicSchema:
		return names[2:]
	case len(names) >= least+1 && names[0].Text == PublicSchema:
		return names[1:]
	}
	return names
}

// RowCounts has the expressions of LIMIT and OFFSET. Either may be nil.
type RowCounts struct{ Limit, Offset *Expr }

// rowCounts is like limits, but leaves the numbers to the binder, since they can be parameters.
func (p *parser) rowCounts(s *Select) {
	var counts RowCounts
	offset := func() {
		if counts.Offset == nil && p.accept("OFFSET") {
			counts.Offset = p.expression()
			_ = p.accept("ROWS") || p.accept("ROW")
		}
	}
	offset()
	switch start := p.next.Start; {
	case p.accept("LIMIT", "ALL"):
	case p.accept("LIMIT"):
		counts.Limit = p.expression()
	case p.accept("FETCH"):
		p.oneOf("FIRST", "NEXT")
		if counts.Limit = p.numeral(start, "1"); !p.sees("ROWS") && !p.sees("ROW") {
			counts.Limit = p.expression()
		}
		p.oneOf("ROWS", "ROW")
		p.expect("ONLY")
	}
	if offset(); counts != (RowCounts{}) {
		s.Limit, s.Counts = AllRows, &counts
	}
}

// unnamedOutput is the name of an output that nothing else names.
const unnamedOutput = "?column?"

// wordOperators are the operators whose names look like those of functions.
var wordOperators = strings.Fields("AND OR NOT IN BETWEEN LIKE ILIKE ANY ALL")

var trimNames = map[string]string{"BOTH": "btrim", "LEADING": "ltrim", "TRAILING": "rtrim"}

// outputName returns what PostgreSQL calls an expression without an alias. A cast or a CASE around it keeps only a firm name.
func outputName(e *Expr) (name string, isFirm bool) {
	within := func(inner *Expr, otherwise string) (string, bool) {
		if name, isFirm := outputName(inner); isFirm {
			return name, true
		}
		return otherwise, false
	}
	switch {
	case e.Kind == Path, e.Kind == Member:
		return e.Names[len(e.Names)-1].Text, true
	case e.Kind == Subquery && e.Name == "" && e.Args == nil:
		return firstOutputName(e.Query), true
	case e.Name == "::":
		return within(e.Args[0], e.Spelling.Name)
	case e.Name == "CASE":
		return within(e.Args[len(e.Args)-1], "case")
	case e.Name == "[]":
		return outputName(e.Args[0])
	case e.Name == "TRIM":
		return trimNames[e.Word], true
	case e.Name == "AT TIME ZONE":
		return "timezone", true
	case e.Name == "" || lengthOf(e.Name, isWordPart) < len(e.Name) || slices.Contains(wordOperators, e.Name):
		return unnamedOutput, false
	}
	return strings.ToLower(e.Name), true
}

func firstOutputName(s *Select) string {
	switch {
	case s.Items[0].Expr != nil:
		return s.Items[0].Alias.Text
	case len(s.Sources) > 0 && s.Sources[0].Columns != nil:
		return s.Sources[0].Columns[0].Text
	case len(s.Sources) > 0 && s.Sources[0].Queries != nil:
		return firstOutputName(s.Sources[0].Queries[0])
	}
	return unnamedOutput
}
