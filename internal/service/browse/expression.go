package browse

import (
	"bytes"
	"errors"
	"maps"
	"regexp/syntax"
	"slices"
	"strings"
	"sync"
	"time"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/gregorhq/gregor/internal/base/must"
	"github.com/gregorhq/gregor/internal/service/schema"
)

// Parsing each value as JSON would make an expression ten times slower than a search for text. Two measures avoid
// that. First, if the expression can match only values that contain a certain string, such as "DECLINED", values
// without that string are skipped and never parsed. Second, all other values are parsed lazily: the object type looks
// up only the fields that the expression asks for.

// These limits bound the time and memory that an expression can use on one record.
const (
	maxAdditions    = 4       // each can double the length of a string
	maxInstructions = 300     // total size of the compiled regular expressions
	maxCost         = 100_000 // in CEL's cost units; applies only to expressions with loops
	maxFailures     = 8       // how many distinct missing fields, or distinct errors, are tracked
	// maxWork limits the bytes that an expression scans. CEL's cost ignores the size of the record, but a loop
	// can scan the whole record in each iteration. Each value that is converted for CEL, and each header, counts as
	// valueWork bytes.
	maxWork, valueWork = 256 << 20, 1 << 10
	// elementWork is what each visit to an element of a list counts as, and each byte of a time or a decimal.
	elementWork = 32
)

var variables = []string{"key", "value", "headers", "partition", "offset", "time", "now", "size", "schema"}

var environment = sync.OnceValue(func() *cel.Env {
	env, err := cel.NewEnv(cel.Variable("key", cel.DynType), cel.Variable("value", cel.DynType),
		cel.Variable("headers", cel.MapType(cel.StringType, cel.StringType)), cel.Variable("partition", cel.IntType),
		cel.Variable("offset", cel.IntType), cel.Variable("time", cel.TimestampType),
		cel.Variable("now", cel.TimestampType), cel.Variable("size", cel.IntType), cel.Variable("schema", cel.IntType),
		cel.CrossTypeNumericComparisons(true), cel.ASTValidators(cel.ValidateComprehensionNestingLimit(2),
			cel.ValidateDurationLiterals(), cel.ValidateTimestampLiterals(), cel.ValidateRegexLiterals()))
	must.NoError(err, "create the CEL environment")
	return env
})

// expression is a compiled CEL expression. It is also the activation that supplies its variables.
type expression struct {
	program       cel.Program
	literals      [][]byte // a matching value contains all of them
	hasNumeral    bool     // among the literals
	comparisons   map[int64]*comparison
	inOrder       []*comparison
	text          string
	selects       selectedParts
	lacksRegistry bool
	now           time.Time // see Filter.StopClock

	record     *Record
	key, value content
	lacks      string       // the last field that the current record lacked
	doubt      *FilterError // why the current record may have been compared in the wrong way
	work       int          // bytes scanned for the current record; see maxWork
	misfits    bool         // the operands of the current comparison have different types

	missing, failures map[string]int64

	matched bool  // any record so far
	refusal error // the last one that did not end the search

	evaluated    bool   // any record so far gave true or false
	firstFailure string // with advice
	needed       []byte // the name of a field without which a record fails like the first one
	metEncoded   bool   // the expression has looked for fields in data that was not decoded

	absent []*absentField
	probes int // see maxProbes
}

// selectedParts says in which parts of a record an expression looks for fields.
type selectedParts struct{ key, value bool }

func findSelected(root ast.Expr) (parts selectedParts) {
	ast.PreOrderVisit(root, ast.NewExprVisitor(func(node ast.Expr) {
		var name string
		if node.Kind() == ast.SelectKind {
			name = node.AsSelect().Operand().AsIdent()
		} else if node.AsCall().FunctionName() == operators.Index {
			name = node.AsCall().Args()[0].AsIdent()
		}
		parts.key = parts.key || name == "key"
		parts.value = parts.value || name == "value"
	}))
	return parts
}

// content is a key or value after decoding.
type content struct {
	data    []byte
	format  schema.Format // of the schema that the data was decoded with; "" if there is none
	meaning *schema.Meaning
}

func (c content) hasSchema() bool { return c.format != "" || c.meaning != nil }

// isEncoded reports whether the data still begins with the id of a schema.
func (c content) isEncoded() bool { return SchemaID(c.data) != 0 }

// compile compiles text as a CEL expression. It returns nil if text looks like a plain text search instead.
func compile(text string) (*expression, error) {
	words := strings.FieldsFunc(text, func(r rune) bool { return r == '-' || !isPlain(r) })
	if !slices.ContainsFunc(words, func(w string) bool { return slices.Contains(variables, w) }) ||
		!strings.ContainsAny(text, ".[(=<>!") && !strings.Contains(text, " in ") {
		return nil, checkWords(text)
	}
	checked, issues := environment().Parse(text)
	if issues.Err() == nil {
		if err := acceptTimes(checked.NativeRep()); err != nil {
			return nil, err
		}
		checked, issues = environment().Check(checked)
	}
	if err := checkBareDates(text); err != nil && (issues.Err() == nil || resemblesExpression(text)) {
		return nil, err
	}
	if issues.Err() != nil {
		if !resemblesExpression(text) {
			return nil, checkWords(text)
		}
		return nil, explain(text, issues.Errors()[0])
	}
	if t := checked.OutputType(); t.Kind() != types.BoolKind && t.Kind() != types.DynKind {
		return nil, &FilterError{Message: "the expression must be true or false: compare it with something"}
	}
	root := checked.NativeRep().Expr()
	options, err := limits(root)
	if err != nil {
		return nil, err
	}
	e := &expression{literals: literals(root), missing: map[string]int64{}, failures: map[string]int64{}}
	e.hasNumeral = slices.ContainsFunc(e.literals, func(word []byte) bool { return len(bytes.Trim(word, "0123456789-TZ")) == 0 })
	e.comparisons = findComparisons(checked.NativeRep(), text)
	for _, id := range slices.Sorted(maps.Keys(e.comparisons)) {
		e.inOrder = append(e.inOrder, e.comparisons[id])
	}
	e.text, e.selects = text, findSelected(root)
	if strings.ContainsAny(text, "&|?") { // a single condition needs its fields in every record
		e.absent = unguardedFields(root, root)
	}
	prepare(checked.NativeRep(), text)
	options = append(options, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(e.convertOperands))
	if e.program, err = environment().Program(checked, options...); err != nil {
		return nil, &FilterError{Message: err.Error()}
	}
	return e, nil
}

// resemblesExpression reports whether text that does not compile was probably meant as an expression. Treating a
// mistyped expression as a plain text search would find nothing, and would hide the mistake.
func resemblesExpression(text string) bool {
	text = strings.TrimLeft(text, " (!")
	return slices.ContainsFunc(variables, func(name string) bool {
		rest, ok := strings.CutPrefix(text, name)
		return ok && rest != "" && (rest[0] == '.' || rest[0] == '[' || strings.HasPrefix(rest, "==") ||
			strings.HasPrefix(rest, " =") || strings.IndexAny(strings.TrimSpace(rest), "<>!") == 0)
	}) || strings.Contains(text, "&&") || strings.Contains(text, "||") || strings.Contains(text, " == ")
}

// limits returns the options that bound an expression's cost, or an error if the cost cannot be bounded.
func limits(root ast.Expr) (options []cel.ProgramOption, err error) {
	additions, instructions := 0, 0
	ast.PreOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if e.Kind() == ast.ComprehensionKind {
			options = []cel.ProgramOption{cel.CostLimit(maxCost)} // cost tracking is slow, so only loops get it
		}
		if e.Kind() != ast.CallKind {
			return
		}
		switch call := e.AsCall(); call.FunctionName() {
		case operators.Add:
			additions++
		case "matches":
			pattern, ok := stringLiteral(call.Args()[len(call.Args())-1])
			parsed, invalid := syntax.Parse(pattern, syntax.Perl)
			if !ok || invalid != nil {
				err = &FilterError{Message: "matches needs a regular expression in quotes"}
			} else if program, _ := syntax.Compile(parsed.Simplify()); program != nil {
				instructions += len(program.Inst)
			}
		}
	}))
	switch {
	case additions > maxAdditions:
		err = &FilterError{Message: "the expression has too many additions: use at most 4"}
	case instructions > maxInstructions:
		err = &FilterError{Message: "the regular expressions are too large"}
	}
	return options, err
}

func stringLiteral(e ast.Expr) (string, bool) {
	if e.Kind() != ast.LiteralKind {
		return "", false
	}
	s, ok := e.AsLiteral().(types.String)
	return string(s), ok
}

// isPlain reports whether a character has no JSON escape sequence other than \u.
func isPlain(r rune) bool {
	return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '-' || r == '_'
}

// literals returns strings that a value has to contain for e to be true.
func literals(e ast.Expr) (all [][]byte) {
	if e.Kind() != ast.CallKind {
		return nil
	}
	call := e.AsCall()
	var field, literal ast.Expr
	switch arguments := call.Args(); call.FunctionName() {
	case operators.LogicalAnd:
		return append(literals(arguments[0]), literals(arguments[1])...)
	case operators.Equals:
		if field, literal = arguments[0], arguments[1]; field.Kind() == ast.LiteralKind {
			field, literal = literal, field
		}
	case "contains", "startsWith", "endsWith":
		field, literal = call.Target(), arguments[0]
	default:
		return nil
	}
	for field.Kind() == ast.SelectKind {
		field = field.AsSelect().Operand()
	}
	text, ok := stringLiteral(literal)
	hasSpellings := written(types.String(text)).Kind != "" || readTime(text).kind == instantText
	if hasSpellings && call.FunctionName() == operators.Equals {
		return nil // the record can spell the same time or decimal differently
	} else if ok && field.Kind() == ast.IdentKind && field.AsIdent() == "value" {
		return bytes.FieldsFunc([]byte(text), func(r rune) bool { return !isPlain(r) })
	}
	return nil
}

// match fails if it refuses a comparison in a record with a schema, because other records have the same types. Without a
// schema, one odd record must not end a search.
func (e *expression) match(r *Record, key, value content) (bool, error) {
	if len(e.absent) > 0 {
		e.notePresent(r, key.data, value.data)
	}
	mayMatch := e.mayMatch(&value)
	if !mayMatch && !e.isInDoubt(value.data) {
		return false, nil
	}
	e.record, e.key, e.value, e.lacks, e.doubt, e.work = r, key, value, "", nil, 0
	result, _, err := e.program.Eval(e)
	isEncoded := e.selects.value && value.isEncoded() || e.selects.key && key.isEncoded()
	e.metEncoded = e.metEncoded || isEncoded
	refusal, refused := errors.AsType[*FilterError](err)
	reason, counts, isMissing := "", e.failures, false
	switch _, isBool := result.(types.Bool); {
	case e.work > maxWork:
		reason = "the record is too large for this expression"
	case refused && value.hasSchema():
		return false, refusal
	case refused:
		e.refusal, reason = refusal, refusal.Message
	case e.doubt != nil && result != types.True:
		e.refusal, reason = e.doubt, e.doubt.Message
	case isEncoded && (err != nil || result != types.True && e.lacksRegistry):
		reason = "the record is binary, and was not decoded with a schema"
	case errors.Is(err, errOptionalNull):
		e.evaluated = true
		return false, nil
	case isMisfit(err):
		reason = err.Error()
	case err != nil && e.lacks != "":
		reason, counts, isMissing = e.lacks, e.missing, true
	case err != nil:
		reason = strings.ToValidUTF8(err.Error()[:min(len(err.Error()), 100)], "")
	case !isBool:
		reason = "the result is not true or false"
	default:
		matches := mayMatch && result == types.True
		e.evaluated = true
		e.matched = e.matched || matches
		return matches, nil
	}
	if err != nil {
		e.noteNeeded(err)
	}
	e.noteFailure(reason, isMissing)
	if mayMatch {
		count(counts, reason)
	}
	return false, nil
}

// mayMatch reports whether a value has the expression's literals.
func (e *expression) mayMatch(value *content) bool {
	if e.hasNumeral && value.meaning != nil {
		return true // skipping the record would hide a misspelled time or decimal
	}
	for _, literal := range e.literals {
		if !bytes.Contains(value.data, literal) && !bytes.Contains(value.data, []byte(`\u`)) {
			return false
		}
	}
	return true
}

// spend adds to the work on the current record. Once spend has returned false, match ignores the expression's result.
func (e *expression) spend(work int) bool {
	if e.work <= maxWork {
		e.work += work
	}
	return e.work <= maxWork
}

func count(counts map[string]int64, key string) {
	if len(counts) < maxFailures || counts[key] > 0 {
		counts[key]++
	}
}

// Parent implements cel.Activation.
func (e *expression) Parent() cel.Activation { return nil }

// StopClock gives the variable "now" one value, so that the filter selects the same records later.
func (f *Filter) StopClock(at time.Time) {
	if f != nil && f.expression != nil {
		f.expression.now = at
	}
}

// ResolveName implements cel.Activation.
func (e *expression) ResolveName(name string) (any, bool) {
	r := e.record
	if !e.spend(len(e.key.data) + len(e.value.data) + len(r.EncodedHeaders()) +
		valueWork*min(r.HeaderCount(), maxHeaders)) {
		return types.NullValue, true
	}
	switch name {
	case "value":
		return e.variable(name, e.value), true
	case "key":
		return e.variable(name, e.key), true
	case "headers":
		headers := map[string]string{}
		for _, h := range r.Headers() {
			headers[h.Key] = string(h.Value)
		}
		return headers, true
	case "partition":
		return types.Int(r.Partition), true
	case "offset":
		return types.Int(r.Offset), true
	case "time":
		return types.Timestamp{Time: r.Time()}, true
	case "now":
		if e.now.IsZero() {
			return types.Timestamp{Time: time.Now()}, true
		}
		return types.Timestamp{Time: e.now}, true
	case "size":
		return types.Int(r.Size()), true
	case "schema":
		return types.Int(SchemaID(r.Value)), true
	}
	return nil, false
}

// variable converts a record's key or value for CEL. It parses the content as JSON if the content is a JSON object or
// array, or was decoded with a schema. Otherwise, it returns a string.
func (e *expression) variable(name string, c content) ref.Val {
	if c.data == nil {
		return types.NullValue
	}
	if text := skipSpace(c.data); c.format != "" || len(text) > 0 && (text[0] == '{' || text[0] == '[') {
		if v := e.fromJSON(text, nil, name, c.meaning); !types.IsError(v) {
			return v
		}
	}
	return types.String(c.data)
}

// Time returns the record's timestamp.
func (r *Record) Time() time.Time { return Time(r.Timestamp) }

// Time converts a timestamp in Unix milliseconds. Producers can send any number, so Time clamps the result to the years
// that RFC 3339 can express.
func Time(ms int64) time.Time {
	const endOf9999 = 253402300799999
	return time.UnixMilli(min(max(ms, -1), endOf9999)).UTC()
}

// Size returns the size of the key, the value and the headers in bytes.
func (r *Record) Size() int {
	size := len(r.Key) + len(r.Value)
	for _, h := range r.Headers() {
		size += len(h.Key) + len(h.Value)
	}
	return size
}
