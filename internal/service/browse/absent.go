package browse

import (
	"bytes"
	"slices"
	"strings"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	batch "github.com/gregorhq/gregor/internal/protocol/record"
)

// In a && b, the records that fail a give a result even if b has a misspelt field. So an expression keeps a list of the
// fields that no record has had. It is usually empty after the first record, and then costs nothing.

// maxProbes limits the records that are evaluated only to learn whether an absent field is needed.
const maxProbes = 10_000

// absentField is a field or a header that the expression uses without has(), and that no record has had.
type absentField struct {
	path     []string // begins with the variable
	name     []byte   // the end of the path
	isPlain  bool     // JSON has no reason to escape the name
	literals [][]byte // of the condition that it is in
	advice   string   // set once a record has failed for lack of it
}

// fieldPath returns the names in an expression such as value.card["kind"], or nil.
func fieldPath(e ast.Expr) []string {
	var parent []string
	var name string
	switch {
	case slices.Contains([]string{"key", "value", "headers"}, e.AsIdent()):
		return []string{e.AsIdent()}
	case e.Kind() == ast.SelectKind:
		parent, name = fieldPath(e.AsSelect().Operand()), e.AsSelect().FieldName()
	case e.AsCall().FunctionName() == operators.Index:
		parent = fieldPath(e.AsCall().Args()[0])
		name, _ = stringLiteral(e.AsCall().Args()[1])
	}
	if parent == nil || name == "" {
		return nil
	}
	return append(parent, name)
}

// isGuarded reports whether an expression tests a field with has().
func isGuarded(root ast.Expr, path []string) (found bool) {
	ast.PreOrderVisit(root, ast.NewExprVisitor(func(node ast.Expr) {
		found = found || node.AsSelect().IsTestOnly() && slices.Equal(fieldPath(node), path)
	}))
	return found && path != nil
}

func unguardedFields(root, condition ast.Expr) (all []*absentField) {
	if call := condition.AsCall(); call.FunctionName() == operators.LogicalAnd {
		return append(unguardedFields(root, call.Args()[0]), unguardedFields(root, call.Args()[1])...)
	}
	ast.PreOrderVisit(condition, ast.NewExprVisitor(func(node ast.Expr) {
		if path := fieldPath(node); len(path) > 1 && !isGuarded(root, path) {
			name := []byte(path[len(path)-1])
			field := &absentField{path: path, name: name, isPlain: identifier().Match(name), literals: literals(condition)}
			all = append(all, field)
		}
	}))
	return all
}

func (f *absentField) isIn(r *Record, key, value []byte) bool {
	data := value
	switch f.path[0] {
	case "headers":
		return hasHeader(r, f.name)
	case "key":
		data = key
	}
	if f.isPlain && !bytes.Contains(data, f.name) {
		return false
	}
	for _, name := range f.path[1:] {
		data = member(data, name)
	}
	return data != nil
}

func hasHeader(r *Record, name []byte) bool {
	if r.headers == nil && !bytes.Contains(r.EncodedHeaders(), name) { // decoding headers allocates
		return false
	}
	return slices.ContainsFunc(r.Headers(), func(h batch.Header) bool { return h.Key == string(name) })
}

// notePresent drops the fields that a record has from the absent ones. After a match, none of them matters.
func (e *expression) notePresent(r *Record, key, value []byte) {
	e.absent = slices.DeleteFunc(e.absent, func(f *absentField) bool { return e.matched || f.isIn(r, key, value) })
}

// noteNeeded marks the absent field for lack of which the current record has failed.
func (e *expression) noteNeeded(err error) {
	for _, f := range e.absent {
		if f.advice != "" || err.Error() != "no such key: "+string(f.name) {
			continue
		}
		if f.path[0] == "headers" {
			f.advice = e.adviseOnHeader(string(f.name))
		} else if e.lacks != "" { // or else the record is no object
			f.advice = e.adviseOnField(strings.Join(f.path, "."))
		}
	}
}

// mayNeedAbsent reports whether a value lacks only the literals that are compared with absent fields.
func (e *expression) mayNeedAbsent(value []byte) bool {
	isOpen := func(f *absentField) bool { return f.advice == "" && len(f.literals) > 0 }
	if e.probes == maxProbes || !slices.ContainsFunc(e.absent, isOpen) {
		return false
	}
	for _, literal := range e.literals {
		isSame := func(other []byte) bool { return bytes.Equal(literal, other) }
		isOwner := func(f *absentField) bool { return slices.ContainsFunc(f.literals, isSame) }
		if !slices.ContainsFunc(e.absent, isOwner) && !bytes.Contains(value, literal) {
			return false
		}
	}
	e.probes++
	return true
}
