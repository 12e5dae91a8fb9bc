package expr

// Flink's regular expressions are Java's. Much of their syntax is also RE2's, but often with another meaning: \s has a further character,
// a dot passes fewer, and (?i) knows only ASCII. So a pattern is translated part by part, and each part that has no translation is
// rejected by its name.

import (
	"fmt"
	"regexp"
	regexpsyntax "regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
)

// foreignConstruct is a part of Java's syntax, with what to write instead.
type foreignConstruct struct {
	start         *regexp.Regexp
	name, instead string
}

func foreign(start, name, instead string) foreignConstruct {
	return foreignConstruct{regexp.MustCompile("^(?:" + start + ")"), name, instead}
}

var (
	foreignParts = []foreignConstruct{
		foreign(`\(\?[=!]`, "a lookahead", "match that text too, and put the wanted part into a group"),
		foreign(`\(\?<[=!]`, "a lookbehind", "match that text too, and put the wanted part into a group"),
		foreign(`\(\?>`, "an atomic group", "use a plain group"),
		foreign(`\\[1-9k]`, "a backreference", "extract both groups, and compare them"),
		foreign(`(?:[*+?]|\{[\d,]+\})\+`, "a possessive quantifier", "remove its last +, if giving characters back does no harm"),
		foreign(`\\R`, "a line break matcher", `list the breaks, as in (?:\r\n|\v)`),
		foreign(`\\G`, "the end of the previous match", "match the whole text at once"),
		foreign(`\\X|\\b\{g\}`, "a grapheme cluster", `match a character and its marks with \P{M}\p{M}*`),
	}
	foreignItems = []foreignConstruct{
		foreign(`&&`, "an intersection of classes", "list the characters that remain"),
		foreign(`\[:\^?[a-z]+:\]`, "a POSIX class in brackets", `Java reads it as its letters; its own classes look like \p{Alpha}`),
		foreign(`\[`, "a nested class", "list all characters in one class, or put a backslash before the bracket"),
		foreign(`\\Q|\\v-`, "a quotation or a vertical space in this place of a class", "list the characters one by one"),
	}
	foreignEscapes = []foreignConstruct{
		foreign(`\\N`, "a character's name", "use the character itself"),
		foreign(`\\u[dD][89a-fA-F]|\\x\{0*[dD][89a-fA-F][[:xdigit:]]{2}\}`, "a surrogate", "use the character itself"),
	}

	javaGroup      = regexp.MustCompile(`^\((?:\?<[A-Za-z][A-Za-z0-9]*>|\?([a-zA-Z]*)(?:-([a-zA-Z]*))?([:)]))?`)
	javaQuantifier = regexp.MustCompile(`^(?:[*+?]|\{(?:0|[1-9]\d*)(?:,(?:0|[1-9]\d*)?)?\})\??`)
	javaProperty   = regexp.MustCompile(`^\\([pP])(?:\{([^}]*)\}|([A-Z]))`)
	javaCharacter  = regexp.MustCompile(`(?s)^\\(?:0([0-3][0-7]{2}|[0-7]{1,2})|` +
		`(x[[:xdigit:]]{2}|x\{[[:xdigit:]]{1,6}\}|u[[:xdigit:]]{4})|c([ -~])|([tnrfae])|([^A-Za-z0-9]))`)
)

// javaClasses has the items of a class in RE2 for each of Java's escapes.
var javaClasses = map[string]string{
	`\d`: `\d`, `\D`: `\D`, `\w`: `\w`, `\W`: `\W`, `\s`: `[:space:]`, `\S`: `[:^space:]`,
	`\h`: `\t\x{180e}\p{Zs}`,
	`\H`: `\x00-\x08\n-\x1f!-\x9f\xa1-\x{167f}\x{1681}-\x{180d}\x{180f}-\x{1fff}\x{200b}-\x{202e}\x{2030}-\x{205e}\x{2060}-\x{2fff}` +
		`\x{3001}-\x{10ffff}`,
	`\v`: `\n-\r\x85\x{2028}\x{2029}`,
	`\V`: `\x00-\t\x0e-\x84\x86-\x{2027}\x{202a}-\x{10ffff}`,
}

var posixClasses = strings.Fields("Lower Upper ASCII Alpha Digit Alnum Punct Graph Print Blank Cntrl XDigit Space")

// javaPattern translates one.
type javaPattern struct {
	javaMeaning
	at        syntax.Span
	rest      string
	out       strings.Builder
	flags     string // those that are on
	open      []openGroup
	groups    int   // that have begun, and capture
	inner     []int // the groups within the latest part
	canRepeat bool  // the latest part takes a quantifier
	endsLines bool  // it has $ with the flag m
}

// openGroup has the flags around a group, and the number of the first group within it.
type openGroup struct {
	flags      string
	firstInner int
}

// compileJava is like compile for one of Java's patterns.
func (b *Binder) compileJava(source string, at *Expr) pattern {
	requireShortPattern(at)
	j := &javaPattern{at: at.At, rest: source}
	for j.rest != "" {
		j.part()
	}
	if j.endsLines && j.endsOnlyText {
		j.reject("the end of a line together with that of the text", `end the text with \z`)
	}
	parsed, err := regexpsyntax.Parse(j.out.String(), regexpsyntax.Perl)
	if err != nil { // its text would be that of the translation
		j.invalid(string(err.(*regexpsyntax.Error).Code))
	}
	j.checkRepeats(parsed)
	j.canBeEmpty = canBeEmpty(parsed)
	p := b.compile(j.out.String(), at)
	p.java = j.javaMeaning
	return p
}

func (j *javaPattern) reject(name, instead string) {
	panic(syntax.Errorf(j.at, "the pattern has %s, which Gregor cannot match as Flink does", name).Try("%s", instead))
}

func (j *javaPattern) invalid(problem string) {
	panic(syntax.Errorf(j.at, "the pattern is no valid regular expression: %s", problem).Try("use the syntax of Java, as in Flink"))
}

func (j *javaPattern) rejectAny(all []foreignConstruct) {
	for _, c := range all {
		if text := c.start.FindString(j.rest); text != "" {
			j.reject(c.name+", "+text, c.instead)
		}
	}
}

// take removes a prefix, and reports whether it was there.
func (j *javaPattern) take(prefix string) (isThere bool) {
	j.rest, isThere = strings.CutPrefix(j.rest, prefix)
	return isThere
}

// takeMatch is like take, and returns the groups or nil.
func (j *javaPattern) takeMatch(start *regexp.Regexp) []string {
	groups := start.FindStringSubmatch(j.rest)
	if groups != nil {
		j.take(groups[0])
	}
	return groups
}

func (j *javaPattern) has(flag string) bool { return strings.Contains(j.flags, flag) }

func (j *javaPattern) add(text string, canRepeat bool) {
	j.out.WriteString(text)
	j.canRepeat, j.inner = canRepeat, nil
}

func (j *javaPattern) anchor(text string) {
	j.add(text, true)
	j.hasAnchors = true
}

func (j *javaPattern) part() {
	j.rejectAny(foreignParts)
	switch {
	case strings.ContainsAny(j.rest[:1], "*+?{"):
		quantifier := j.takeMatch(javaQuantifier)
		if quantifier == nil || !j.canRepeat {
			j.invalid("a malformed, misplaced or repeated quantifier")
		}
		if quantifier[0][0] != '?' {
			j.repeated = append(j.repeated, j.inner...)
		}
		j.add(quantifier[0], false)
	case j.rest[0] == '(':
		j.beginGroup(j.takeMatch(javaGroup))
	case j.take(")"):
		j.endGroup()
	case j.take("|"):
		j.add("|", false)
	case j.has("s") && j.take("."):
		j.add(`(?s:.)`, true)
	case j.take("."):
		j.add("[^"+javaTerminators+"]", true)
	case j.has("m") && j.take("^"):
		j.anchor(`(?m:^)`)
	case j.has("m") && j.take("$"):
		j.anchor(`(?m:$)`)
		j.endsLines = true
	case j.take("$"), j.take(`\Z`):
		j.anchor(`(?m:$)`)
		j.endsOnlyText = true
	case j.take("^"), j.take(`\A`):
		j.add(`\A`, true)
	case j.take(`\z`):
		j.add(`\z`, true)
	case j.take(`\b`):
		j.anchor(`\b`)
	case j.take(`\B`):
		j.anchor(`\B`)
	case j.take(`\Q`):
		var quoted string
		quoted, j.rest, _ = strings.Cut(j.rest, `\E`)
		for _, c := range quoted {
			j.add("["+j.characters(c, c)+"]", true)
		}
	case j.take("["):
		j.add(j.class(), true)
	default:
		j.add("["+j.item(false)+"]", true)
	}
}

// beginGroup takes the match of javaGroup.
func (j *javaPattern) beginGroup(match []string) {
	on, off, end := match[1], match[2], match[3]
	for _, flag := range on + off {
		if !strings.ContainsRune("ims", flag) {
			j.reject("the flag "+string(flag), "use only the flags i, m and s, and list both cases of a letter such as é")
		}
	}
	switch end {
	case "":
		j.add("(", false)
		j.groups++
		j.open = append(j.open, openGroup{j.flags, j.groups + 1})
	case ":":
		j.add("(?:", false)
		j.open = append(j.open, openGroup{j.flags, j.groups + 1})
	default:
		j.canRepeat = false
	}
	j.flags += on
	for _, flag := range off {
		j.flags = strings.ReplaceAll(j.flags, string(flag), "")
	}
}

func (j *javaPattern) endGroup() {
	if len(j.open) == 0 {
		j.invalid("unexpected )")
	}
	j.add(")", true)
	group := j.open[len(j.open)-1]
	j.flags, j.open = group.flags, j.open[:len(j.open)-1]
	for inner := group.firstInner; inner <= j.groups; inner++ {
		j.inner = append(j.inner, inner)
	}
}

// class begins after its bracket.
func (j *javaPattern) class() string {
	text := "["
	if j.take("^") {
		text += "^"
	}
	for isFirst := true; isFirst || !j.take("]"); isFirst = false {
		if j.rest == "" {
			j.invalid("missing closing ]")
		}
		j.rejectAny(foreignItems)
		text += j.item(true)
	}
	return text + "]"
}

// item returns the items of a class for a character, an escape, or within a class for a range.
func (j *javaPattern) item(isInClass bool) string {
	if escape := j.rest[:min(2, len(j.rest))]; javaClasses[escape] != "" {
		j.take(escape)
		return javaClasses[escape]
	}
	if match := j.takeMatch(javaProperty); match != nil {
		return j.property(match[1], match[2]+match[3])
	}
	first := j.character()
	if !isInClass || len(j.rest) < 2 || strings.ContainsAny(j.rest[1:2], "[]") || !j.take("-") {
		return j.characters(first, first)
	}
	return j.characters(first, j.character())
}

func (j *javaPattern) character() rune {
	j.rejectAny(foreignEscapes)
	c, size := utf8.DecodeRuneInString(j.rest)
	if c != '\\' {
		j.rest = j.rest[size:]
		return c
	}
	var code int64 // the syntax allows no error in its digits
	switch match := j.takeMatch(javaCharacter); {
	case match == nil:
		j.invalid("invalid escape sequence")
	case match[1] != "":
		code, _ = strconv.ParseInt(match[1], 8, 32)
	case match[2] != "":
		code, _ = strconv.ParseInt(strings.Trim(match[2], "xu{}"), 16, 32)
	case match[3] != "":
		code = int64(match[3][0] ^ '@')
	case match[4] != "":
		code = int64("\t\n\r\f\a\x1b"[strings.Index("tnrfae", match[4])])
	default:
		code = int64([]rune(match[5])[0])
	}
	return rune(code)
}

// characters returns the items for a range, and with the flag i for the other case of its ASCII letters.
func (j *javaPattern) characters(first, last rune) string {
	items := fmt.Sprintf(`\x{%x}-\x{%x}`, first, last)
	for c := max(first, 'A'); j.has("i") && c <= min(last, 'z'); c++ {
		if unicode.IsLetter(c) {
			items += string(c ^ ('a' - 'A'))
		}
	}
	return items
}

// property takes p or P, and a name.
func (j *javaPattern) property(sign, name string) string {
	written := `\` + sign + "{" + name + "}"
	short, hasPrefix := strings.CutPrefix(name, "Is")
	switch {
	case j.has("i") && slices.Contains([]string{"Lower", "Upper", "Ll", "Lu", "Lt"}, short):
		j.reject("a class of one case with the flag i, "+written, "use the class of all letters")
	case slices.Contains(posixClasses, name):
		return "[:" + map[string]string{"P": "^"}[sign] + strings.ToLower(name) + ":]"
	case unicode.Categories[short] != nil, hasPrefix && unicode.Scripts[short] != nil:
		return `\` + sign + "{" + short + "}"
	}
	j.reject("the property "+written, `use a category such as \p{L}, a script such as \p{IsGreek}, or a class such as \p{Alpha}`)
	return ""
}

// checkRepeats rejects the loops in which Java would take a last, empty round.
func (j *javaPattern) checkRepeats(re *regexpsyntax.Regexp) {
	isLoop := re.Op == regexpsyntax.OpStar || re.Op == regexpsyntax.OpPlus || re.Op == regexpsyntax.OpRepeat
	if isLoop && canBeEmpty(re.Sub[0]) {
		j.reject("a repetition of what can be empty", "let the repeated part take at least one character")
	}
	for _, part := range re.Sub {
		j.checkRepeats(part)
	}
}

func canBeEmpty(re *regexpsyntax.Regexp) bool {
	switch re.Op {
	case regexpsyntax.OpLiteral, regexpsyntax.OpCharClass, regexpsyntax.OpAnyChar, regexpsyntax.OpAnyCharNotNL, regexpsyntax.OpNoMatch:
		return false
	case regexpsyntax.OpStar, regexpsyntax.OpQuest:
		return true
	case regexpsyntax.OpAlternate:
		return slices.ContainsFunc(re.Sub, canBeEmpty)
	}
	takesCharacters := func(part *regexpsyntax.Regexp) bool { return !canBeEmpty(part) }
	return re.Op == regexpsyntax.OpRepeat && re.Min == 0 || !slices.ContainsFunc(re.Sub, takesCharacters)
}
