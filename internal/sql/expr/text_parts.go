package expr

// The functions that cut, pad, search and join text. All of them count characters, and not bytes.

import (
	"errors"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var textFunctions = map[string]function{
	"SUBSTR":           alias("SUBSTRING", 2, 3),
	"CHARACTER_LENGTH": alias("CHAR_LENGTH", 1, 1),
	"LENGTH":           {1, 1, textLength},
	"LEFT":             {2, 2, leftOrRight},
	"RIGHT":            {2, 2, leftOrRight},
	"LPAD":             simple(value.String, pad(true), 2, value.String, value.Bigint, value.String),
	"RPAD":             simple(value.String, pad(false), 2, value.String, value.Bigint, value.String),
	"LTRIM":            trimOf("LEADING"),
	"RTRIM":            trimOf("TRAILING"),
	"BTRIM":            trimOf("BOTH"),
	"REPEAT":           simple(value.String, repeat, 2, value.String, value.Bigint),
	"REVERSE":          simple(value.String, mapText(reverse), 1, value.String),
	"INITCAP":          simple(value.String, mapText(capitalize), 1, value.String),
	"CONCAT_WS":        {2, anyNumber, concatWithSeparator},
	"INSTR":            {2, 2, positionIn},
	"STRPOS":           {2, 2, positionIn},
	"LOCATE":           simple(value.Bigint, locate, 2, value.String, value.String, value.Bigint),
	"OVERLAY":          simple(value.String, overlay, 3, value.String, value.String, value.Bigint, value.Bigint),
	"TRANSLATE":        simple(value.String, translate, 3, value.String, value.String, value.String),
	"ASCII":            simple(value.Bigint, firstCodePoint, 1, value.String),
	"CHR":              simple(value.String, character, 1, value.Bigint),
	"STARTSWITH":       simple(value.Boolean, testOfTexts(strings.HasPrefix), 2, value.String, value.String),
	"STARTS_WITH":      simple(value.Boolean, testOfTexts(strings.HasPrefix), 2, value.String, value.String),
	"ENDSWITH":         simple(value.Boolean, testOfTexts(strings.HasSuffix), 2, value.String, value.String),
	"SPLIT":            {2, 2, split},
	"STRING_TO_ARRAY":  {2, 2, split},
	"SPLIT_PART":       simple(value.String, splitPart, 3, value.String, value.String, value.Bigint),
	"IS_DIGIT":         textTest(consistsOf(unicode.IsDigit)),
	"IS_ALPHA":         textTest(consistsOf(unicode.IsLetter)),
	"IS_DECIMAL":       textTest(regexp.MustCompile(`^\s*[-+]?(\d+\.?\d*|\.\d+)([eE][-+]?\d+)?\s*$`).MatchString),
}

func countCharacters(text string) int64 { return int64(utf8.RuneCountInString(text)) }

func requireTexts(e Expr) {
	for _, arg := range e.Args {
		require(arg, e.Op, value.String)
	}
}

func textLength(b *Binder, e Expr) *Expr {
	if arg := e.Args[0]; arg.Type.Item != nil {
		panic(syntax.Errorf(e.At, "LENGTH needs a STRING, but %s", describe(arg)).Try("write CARDINALITY(%s)", arg.brief()))
	}
	return alias("CHAR_LENGTH", 1, 1).bind(b, e)
}

func leftOrRight(b *Binder, e Expr) *Expr {
	return simple(value.String, func(env *Env, args []value.Value) (value.Value, error) {
		text, n := args[0].Text(), max(args[1].Int(), 0)
		if e.Op == "LEFT" {
			return env.text(strings.Clone(text[:skipCharacters(text, n)]))
		}
		return env.text(strings.Clone(text[skipCharacters(text, max(countCharacters(text)-n, 0)):]))
	}, 2, value.String, value.Bigint).bind(b, e)
}

// pad also shortens a text to the length. It gives NULL for a negative length, and for an empty filler.
func pad(isLeft bool) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		text, length, filler := args[0].Text(), args[1].Int(), " "
		if len(args) > 2 {
			filler = args[2].Text()
		}
		if length < 0 || filler == "" {
			return value.Value{}, nil
		}
		missing, perFiller := length-countCharacters(text), countCharacters(filler)
		if missing <= 0 {
			return env.text(strings.Clone(text[:skipCharacters(text, length)]))
		}
		padding, err := env.repeated(filler, missing/perFiller)
		if err != nil {
			return value.Value{}, err
		}
		rest := filler[:skipCharacters(filler, missing%perFiller)]
		if isLeft {
			return value.NewString(padding + rest + text), env.create(len(rest) + len(text))
		}
		return value.NewString(text + padding + rest), env.create(len(rest) + len(text))
	}
}

// repeated counts the text before it creates that.
func (env *Env) repeated(text string, times int64) (string, error) {
	count := int(min(max(times, 0), MaxTextBytes+1))
	if err := env.create(count * len(text)); err != nil {
		return "", err
	}
	return strings.Repeat(text, count), nil
}

func repeat(env *Env, args []value.Value) (value.Value, error) {
	text, err := env.repeated(args[0].Text(), args[1].Int())
	return value.NewString(text), err
}

func trimOf(side string) function {
	return function{1, 2, func(b *Binder, e Expr) *Expr {
		e.Op, e.Detail = "TRIM", side
		return trim(b, e)
	}}
}

func reverse(text string) string {
	characters := []rune(text)
	slices.Reverse(characters)
	return string(characters)
}

// capitalize takes each run of letters and digits for a word.
func capitalize(text string) string {
	isInWord := false
	return strings.Map(func(c rune) rune {
		isFirst := !isInWord
		if isInWord = unicode.IsLetter(c) || unicode.IsDigit(c) || unicode.IsMark(c); isFirst {
			return unicode.ToUpper(c)
		}
		return unicode.ToLower(c)
	}, text)
}

func concatWithSeparator(b *Binder, e Expr) *Expr {
	b.requireJoinable(e)
	e.Type = value.Of(value.String)
	e.eval = strictIn(1, func(env *Env, args []value.Value) (value.Value, error) {
		return env.join(args[1:], args[0].Text(), value.Value{})
	})
	return b.node(e)
}

// join leaves out each NULL, unless it has a replacement for that.
func (env *Env) join(parts []value.Value, separator string, replacement value.Value) (value.Value, error) {
	var joined strings.Builder
	before := ""
	for _, part := range parts {
		if part.IsNull() {
			part = replacement
		}
		if part.IsNull() {
			continue
		}
		if err := env.create(len(before) + len(part.Text())); err != nil {
			return value.Value{}, err
		}
		joined.WriteString(before)
		joined.WriteString(part.Text())
		before = separator
	}
	return value.NewString(joined.String()), nil
}

// positionIn is POSITION with the text first.
func positionIn(b *Binder, e Expr) *Expr {
	requireTexts(e)
	slices.Reverse(e.Args)
	return alias("POSITION", 2, 2).bind(b, e)
}

func locate(_ *Env, args []value.Value) (value.Value, error) {
	part, text, skipped := args[0].Text(), args[1].Text(), int64(0)
	if len(args) > 2 && part != "" {
		skipped = max(args[2].Int(), 1) - 1
	}
	before, _, isFound := strings.Cut(text[skipCharacters(text, skipped):], part)
	if !isFound {
		return value.NewBigint(0), nil
	}
	return value.NewBigint(skipped + countCharacters(before) + 1), nil
}

// overlay leaves a text as it is if the start is outside it.
func overlay(env *Env, args []value.Value) (value.Value, error) {
	text, replacement, start := args[0].Text(), args[1].Text(), args[2].Int()
	length := countCharacters(replacement)
	if len(args) > 3 {
		length = args[3].Int()
	}
	if length < 0 {
		return value.Value{}, errors.New("the length is negative")
	}
	if start < 1 || start > countCharacters(text) {
		return args[0], nil
	}
	at := skipCharacters(text, start-1)
	return env.text(text[:at] + replacement + text[at+skipCharacters(text[at:], length):])
}

// translate removes the characters that have no counterpart.
func translate(env *Env, args []value.Value) (value.Value, error) {
	const removed = -1 // as strings.Map has it
	counterparts, rest := map[rune]rune{}, args[2].Text()
	for _, c := range args[1].Text() {
		counterpart, size := utf8.DecodeRuneInString(rest)
		if rest = rest[size:]; size == 0 {
			counterpart = removed
		}
		if _, isKnown := counterparts[c]; !isKnown {
			counterparts[c] = counterpart
		}
	}
	return env.text(strings.Map(func(c rune) rune {
		if counterpart, isKnown := counterparts[c]; isKnown {
			return counterpart
		}
		return c
	}, args[0].Text()))
}

func firstCodePoint(_ *Env, args []value.Value) (value.Value, error) {
	for _, c := range args[0].Text() {
		return value.NewBigint(int64(c)), nil
	}
	return value.NewBigint(0), nil
}

func character(env *Env, args []value.Value) (value.Value, error) {
	switch code := args[0].Int(); {
	case code < 0:
		return value.NewString(""), nil
	case code > unicode.MaxRune || !utf8.ValidRune(rune(code)):
		return value.Value{}, errors.New("the number is no code point of Unicode")
	default:
		return env.text(string(rune(code)))
	}
}

func testOfTexts(holds func(a, b string) bool) call {
	return func(_ *Env, args []value.Value) (value.Value, error) {
		return value.NewBoolean(holds(args[0].Text(), args[1].Text())), nil
	}
}

// textTest returns a function that gives FALSE for NULL.
func textTest(holds func(string) bool) function {
	return function{1, 1, func(b *Binder, e Expr) *Expr {
		requireTexts(e)
		e.Type = boolean
		e.eval = strictIn(0, func(_ *Env, args []value.Value) (value.Value, error) {
			return value.NewBoolean(!args[0].IsNull() && holds(args[0].Text())), nil
		})
		return b.node(e)
	}}
}

func consistsOf(belongs func(rune) bool) func(string) bool {
	return func(text string) bool { return text != "" && strings.TrimLeftFunc(text, belongs) == "" }
}

// partsOf is like strings.SplitSeq, but an empty separator separates nothing.
func partsOf(text, separator string) iter.Seq[string] {
	if separator == "" {
		return slices.Values([]string{text})
	}
	return strings.SplitSeq(text, separator)
}

// split gives single characters for an empty separator. STRING_TO_ARRAY does so for NULL instead.
func split(b *Binder, e Expr) *Expr {
	requireTexts(e)
	isPostgres := e.Op == "STRING_TO_ARRAY"
	e.Type = arrayOf(value.Of(value.String))
	e.eval = strictIn(1, func(env *Env, args []value.Value) (value.Value, error) {
		text, separator := args[0].Text(), args[1]
		parts := strings.SplitSeq(text, separator.Text())
		switch {
		case separator.IsNull() && !isPostgres:
			return value.Value{}, nil
		case text == "":
			return env.nested(value.Array, nil)
		case !separator.IsNull() && isPostgres:
			parts = partsOf(text, separator.Text())
		}
		var items []value.Value
		for part := range parts {
			if err := env.add(&items, value.NewString(strings.Clone(part))); err != nil {
				return value.Value{}, err
			}
		}
		return value.NewNested(value.Array, items), nil
	})
	return b.node(e)
}

// splitPart counts from 1, or from the end for a negative number. A part that is missing is empty.
func splitPart(env *Env, args []value.Value) (value.Value, error) {
	text, separator, number := args[0].Text(), args[1].Text(), args[2].Int()
	if number == 0 {
		return value.Value{}, errors.New("the parts of SPLIT_PART count from 1")
	}
	if args[2].Int() < 0 {
		number++
		for range partsOf(text, separator) {
			number++
		}
	}
	for part := range partsOf(text, separator) {
		if number--; number == 0 {
			return env.text(strings.Clone(part))
		}
	}
	return value.NewString(""), nil
}
