package expr

// PostgreSQL's functions of text, in the locale C: only ASCII's letters have a case.

import (
	"crypto/md5"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/sql/pgvalue"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var textOverloads = func() map[string][]overload {
	const ofText, ofTwo, test = "text: text", "text text: text", "text text: bool"
	length := computed(charLength, "text: int4")
	padding := []string{"text int4: text", "text int4 text: text"}
	part := computed(substringAsPostgres, "text int4: text", "text int4 int4: text")
	return map[string][]overload{
		"LENGTH": slices.Concat(length, computed(octetLength, "bytea: int4")), "CHAR_LENGTH": length, "CHARACTER_LENGTH": length,
		"OCTET_LENGTH": computed(octetLength, "text: int4", "bytea: int4"),
		"LOWER":        computed(mapText(lowerASCII), ofText),
		"UPPER":        computed(mapText(upperASCII), ofText),
		"INITCAP":      computed(mapText(capitalizeASCII), ofText),
		"MD5":          computed(mapText(md5Hex), ofText, "bytea: text"),
		"SUBSTR":       part,
		"SUBSTRING":    slices.Concat(prepared(regularAsPostgres("SUBSTRING"), ofTwo), part),
		"LEFT":         computed(endAsPostgres(true), "text int4: text"),
		"RIGHT":        computed(endAsPostgres(false), "text int4: text"),
		"LPAD":         computed(padAsPostgres(true), padding...),
		"RPAD":         computed(padAsPostgres(false), padding...),
		"OVERLAY":      computed(overlayAsPostgres, "text text int4: text", "text text int4 int4: text"),
		"TRIM":         shared("TRIM", ofText, ofTwo),
		"LTRIM":        shared("LTRIM", ofText, ofTwo),
		"RTRIM":        shared("RTRIM", ofText, ofTwo),
		"BTRIM":        shared("BTRIM", ofText, ofTwo),
		"REPEAT":       shared("REPEAT", "text int4: text"),
		"REVERSE":      shared("REVERSE", ofText),
		"REPLACE":      shared("REPLACE", "text text text: text"),
		"TRANSLATE":    shared("TRANSLATE", "text text text: text"),
		"POSITION":     shared("POSITION", "text text: int4"),
		"STRPOS":       shared("STRPOS", "text text: int4"),
		"STARTS_WITH":  shared("STARTS_WITH", test),
		"SPLIT_PART":   shared("SPLIT_PART", "text text int4: text"),
		"ASCII":        shared("ASCII", "text: int4"),
		"CHR":          shared("CHR", "int4: text"),

		"STRING_TO_ARRAY": define(everydayFunctions["STRING_TO_ARRAY"].bind, "text text: text[]"),
		"LIKE":            prepared(likeAsPostgres, test, "text text text: bool"),
		"ILIKE":           prepared(likeAsPostgres, test),
		"~":               prepared(regularAsPostgres("~"), test),
		"~*":              prepared(regularAsPostgres("~*"), test),
		"REGEXP_MATCH":    prepared(regularAsPostgres("REGEXP_MATCH"), "text text: text[]"),
		"REGEXP_REPLACE":  prepared(regularAsPostgres("REGEXP_REPLACE"), "text text text: text", "text text text text: text"),
	}
}()

func isLowerASCII(c byte) bool { return c >= 'a' && c <= 'z' }

// withCase takes a function that gets the byte before a letter, or 0.
func withCase(text string, isUpper func(before byte) bool) string {
	changed, before := []byte(text), byte(0)
	for i, c := range changed {
		if lower := c | ' '; isLowerASCII(lower) && isUpper(before) {
			changed[i] = lower &^ ' '
		} else if isLowerASCII(lower) {
			changed[i] = lower
		}
		before = c
	}
	return string(changed)
}

func lowerASCII(text string) string { return withCase(text, func(byte) bool { return false }) }
func upperASCII(text string) string { return withCase(text, func(byte) bool { return true }) }

func capitalizeASCII(text string) string {
	return withCase(text, func(before byte) bool { return !isLowerASCII(before|' ') && (before < '0' || before > '9') })
}

func md5Hex(text string) string {
	sum := md5.Sum([]byte(text))
	return hex.EncodeToString(sum[:])
}

func octetLength(_ *Env, args []value.Value) (value.Value, error) {
	return value.NewBigint(int64(len(args[0].Text()))), nil
}

var errSubstring = coded(syntax.SubstringError, "negative substring length not allowed")

// substringAsPostgres counts the positions before 1 too.
func substringAsPostgres(env *Env, args []value.Value) (value.Value, error) {
	text, before := args[0].Text(), args[1].Int()-1
	if len(args) > 2 {
		if args[2].Int() < 0 {
			return value.Value{}, errSubstring
		}
		text = text[:skipCharacters(text, before+args[2].Int())]
	}
	return env.text(strings.Clone(text[skipCharacters(text, before):]))
}

// endAsPostgres gives all but so many characters for a negative length.
func endAsPostgres(isLeft bool) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		text, n := args[0].Text(), args[1].Int()
		if n < 0 {
			n += countCharacters(text)
		}
		if isLeft {
			return env.text(strings.Clone(text[:skipCharacters(text, n)]))
		}
		return env.text(strings.Clone(text[skipCharacters(text, countCharacters(text)-n):]))
	}
}

func padAsPostgres(isLeft bool) call {
	padded, cut := pad(isLeft), endAsPostgres(true)
	return func(env *Env, args []value.Value) (value.Value, error) {
		if args[1] = value.NewBigint(max(args[1].Int(), 0)); len(args) > 2 && args[2].Text() == "" {
			return cut(env, args)
		}
		return padded(env, args)
	}
}

func overlayAsPostgres(env *Env, args []value.Value) (value.Value, error) {
	text, before, length := args[0].Text(), args[2].Int()-1, countCharacters(args[1].Text())
	if before < 0 {
		return value.Value{}, errSubstring
	} else if len(args) > 3 {
		length = args[3].Int()
	}
	return env.text(text[:skipCharacters(text, before)] + args[1].Text() + text[skipCharacters(text, before+length):])
}

// concatAsPostgres binds CONCAT and CONCAT_WS, which skip NULL.
func concatAsPostgres(b *Binder, e Expr) *Expr {
	types, separators := make([]value.Type, len(e.Args)), 0
	for i, arg := range e.Args {
		e.Args[i] = b.settle(arg, textType)
		types[i] = e.Args[i].Type
	}
	if e.Op == "CONCAT_WS" {
		separators = 1
		require(e.Args[0], e.Op, value.String)
	}
	return b.typedNode(e, textType, strictIn(separators, func(env *Env, args []value.Value) (value.Value, error) {
		separator := ""
		if separators > 0 {
			separator = args[0].Text()
		}
		return env.joinTexts(args[separators:], func(i int) value.Type { return types[separators+i] }, separator)
	}))
}

// joinTexts skips NULL.
func (env *Env) joinTexts(all []value.Value, typeOf func(int) value.Type, separator string) (value.Value, error) {
	var joined []byte
	between := ""
	for i, v := range all {
		if v.IsNull() {
			continue
		}
		before := len(joined)
		joined, between = pgvalue.AppendText(append(joined, between...), v, typeOf(i), env.Zone), separator
		if err := env.create(len(joined) - before); err != nil {
			return value.Value{}, err
		}
	}
	return value.NewString(string(joined)), nil
}

// joinAsPostgres binds ||.
func joinAsPostgres(b *Binder, e Expr) *Expr {
	isText := func(arg *Expr) bool { return arg.Type.Kind == value.String && !arg.isOpen }
	isOfOwnKind := func(arg *Expr) bool {
		return arg.Type.Kind == value.Bytes && arg.Type.OID == 0 || seenType(arg.Type).Equal(jsonbType)
	}
	switch {
	case isPlainArray(e.Args[0].Type) || isPlainArray(e.Args[1].Type):
		return joinArrays(b, e)
	case slices.ContainsFunc(e.Args, isText):
	case slices.ContainsFunc(e.Args, isOfOwnKind), !slices.ContainsFunc(e.Args, (*Expr).lacksType):
		panic(unsupported(e.At, "|| of these types").Try("cast one side to text"))
	}
	for i, arg := range e.Args {
		if e.Args[i] = b.settle(arg, textType); !isText(e.Args[i]) {
			e.Args[i] = b.castAsPostgres(e.Args[i], textType, arg.At)
		}
	}
	return concat(b, e)
}

// likeAsPostgres has the backslash as its escape.
func likeAsPostgres(b *Binder, e Expr) *Expr {
	if e.Op == "ILIKE" {
		for i, arg := range e.Args {
			e.Args[i] = b.strictNode(Expr{Op: "LOWER", Args: []*Expr{arg}, At: arg.At}, value.String, mapText(lowerASCII))
		}
	}
	if e.Op = "LIKE"; len(e.Args) == 2 && e.Args[1].Op != Constant {
		return b.computedLike(e, true)
	}
	e.Args = append(e.Args, newText(`\`, e.At))[:3]
	return like(b, e)
}

var (
	// foreignPattern finds the escapes, flags and classes that RE2 reads otherwise than PostgreSQL.
	foreignPattern = regexp.MustCompile(`^(?:[^\\]|\\[^A-Za-z0-9]|\\[dDwWsSnrt])*\\[^dDwWsSnrt[:^alnum:]]|\(\?[^:]|\[[.=]|\[:[<>^]|^\*\*\*`)
	// choosingPattern finds alternatives, repeated groups and lazy repeats. PostgreSQL prefers the longest match, and RE2 the first.
	choosingPattern = regexp.MustCompile(`\||\)[*+?{]|[*+?}]\?`)
)

// regularAsPostgres binds a function whose second argument is a regular expression.
func regularAsPostgres(name string) func(*Binder, Expr) *Expr {
	f, exists := functions[name]
	if !exists {
		f = everydayFunctions[name]
	}
	return func(b *Binder, e Expr) *Expr {
		source, ignoresCase := constantText(e.Args[1], "pattern"), name == "~*"
		if name == "REGEXP_REPLACE" {
			e.Args = append(e.Args, newText("", e.At))[:4]
			ignoresCase = strings.Contains(e.Args[3].Value.Text(), "i")
		}
		switch {
		case foreignPattern.MatchString(source):
			panic(unsupported(e.Args[1].At, "this escape, flag or class in a pattern").Try(`the escapes are \d, \s, \w, \n, \r and \t`))
		case ignoresCase && int64(len(source)) != countCharacters(source):
			panic(unsupported(e.Args[1].At, "ignoring the case of letters beyond ASCII").Try("list both forms in brackets"))
		case e.Type.Kind != value.Boolean && choosingPattern.MatchString(source):
			panic(unsupported(e.Args[1].At, "a pattern with |, a repeated group or a lazy repeat in "+strings.ToLower(name)).
				Try("use regexp_extract, which takes the first match instead of the longest"))
		}
		return f.bind(b, e)
	}
}
