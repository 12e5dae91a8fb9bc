package auth

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// NameRules derive user names from the distinguished names of client certificates.
type NameRules []nameRule

// nameRule is one rule. It is DEFAULT if pattern is nil.
//
// A rule searches for one match at a time. It cannot use ReplaceAllString, because Java finds more matches: it also
// accepts an empty match that starts where the previous match ended. For example, in "abc", Java finds two matches of
// (.*): "abc", and the empty string at the end.
type nameRule struct {
	pattern     *regexp.Regexp
	whole       *regexp.Regexp // matches if pattern matches the whole name
	next        *regexp.Regexp // like pattern, but skips the first character, which is only context for ^ and \b
	replacement string         // in Go's syntax
	changeCase  func(string) string
}

var (
	ruleSyntax = regexp.MustCompile(`(?s)\A\s*(DEFAULT|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))?\s*(?:,|\z)`)

	// portable matches expressions without back references, \v and nested sets. Go rejects some of these constructs,
	// and interprets the others differently from Java.
	portable = regexp.MustCompile(`(?s)\A(?:\\[^0-9v]|[^\\[]|\[\^?\]?(?:\\[^0-9v]|[^\\[\]])*\])*\z`)

	reference = regexp.MustCompile(`(?s)\\.|\$[0-9]+|\$\{[a-zA-Z][a-zA-Z0-9]*\}|\$`)
)

// ParseNameRules parses the value of ssl.principal.mapping.rules: a list of DEFAULT and RULE:pattern/replacement/[LU],
// separated by commas. If a rule uses an expression that Go does not support, the error names that rule.
func ParseNameRules(text string) (NameRules, error) {
	var rules NameRules
	for text != "" {
		m := ruleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("invalid mapping rule at %q: use DEFAULT or RULE:pattern/replacement/[LU]", text)
		}
		text = text[len(m[0]):]
		switch m[1] {
		case "":
		case "DEFAULT":
			rules = append(rules, nameRule{})
		default:
			r, err := newNameRule(m[2], m[3], m[4])
			if err != nil {
				return nil, fmt.Errorf("invalid mapping rule %s: %w", m[1], err)
			}
			rules = append(rules, r)
		}
	}
	return rules, nil
}

func newNameRule(pattern, replacement, letterCase string) (r nameRule, err error) {
	if r.pattern, err = regexp.Compile(pattern); err != nil {
		return r, err
	}
	if !portable.MatchString(pattern) || strings.Contains(pattern, "&&") || strings.Contains(pattern, "(?U") {
		return r, errors.New(`unsupported regular expression: do not use back references, \v, &&, (?U) or nested sets`)
	}
	if r.whole, err = regexp.Compile(`\A(?:` + pattern + `)\z`); err != nil {
		return r, err
	}
	if r.next, err = regexp.Compile(`\A(?s:..*?)(` + pattern + `)`); err != nil {
		return r, err
	}
	r.changeCase = map[string]func(string) string{"L": strings.ToLower, "U": strings.ToUpper}[letterCase]
	r.replacement, err = convertReplacement(replacement, r.pattern)
	return r, err
}

// convertReplacement converts a replacement from Java's syntax to Go's. As in Kafka, if the pattern has one group, $12
// is that group followed by the literal "2", and $5 is literal text because there is no group 5.
func convertReplacement(text string, pattern *regexp.Regexp) (converted string, err error) {
	groups := pattern.NumSubexp()
	converted = reference.ReplaceAllStringFunc(text, func(s string) string {
		switch {
		case s[0] == '\\':
			return strings.ReplaceAll(s[1:], "$", "$$")
		case s == "$":
			err = errors.New(`"$" without a group in the replacement: write \$ for a dollar sign`)
			return s
		case s[1] == '{':
			if pattern.SubexpIndex(s[2:len(s)-1]) < 0 {
				err = fmt.Errorf("the pattern has no group for %s", s)
			}
			return s
		}
		for end := len(s); end > 1; end-- {
			if n, _ := strconv.Atoi(s[1:end]); n <= groups {
				return fmt.Sprintf("${%d}%s", n, s[end:])
			}
		}
		if groups == 0 { // without this error, all clients would get the same name
			err = fmt.Errorf("the pattern has no group for %s", s)
		}
		return "$" + s
	})
	return converted, err
}

// Apply returns the user name for a distinguished name, or false if no rule matches. In that case, the node must refuse
// the client, as Kafka does.
func (rules NameRules) Apply(distinguishedName string) (user string, ok bool) {
	for _, r := range rules {
		switch {
		case r.pattern == nil:
			return distinguishedName, true
		case !r.whole.MatchString(distinguishedName):
			continue
		}
		user = r.replaceAll(distinguishedName)
		if r.changeCase != nil {
			user = r.changeCase(user)
		}
		return user, true
	}
	return "", false
}

// replaceAll replaces all matches like Java's String.replaceAll.
func (r *nameRule) replaceAll(name string) string {
	var result []byte
	copied := 0
	for at := 0; at <= len(name); {
		offset, match := r.find(name, at)
		if match == nil {
			break
		}
		start, end := offset+match[0], offset+match[1]
		result = append(result, name[copied:start]...)
		result = r.pattern.ExpandString(result, r.replacement, name[offset:], match)
		copied, at = end, end
		if start == end {
			_, size := utf8.DecodeRuneInString(name[end:])
			at += max(size, 1)
		}
	}
	return string(append(result, name[copied:]...))
}

// find returns the first match at or after a position. The indexes in the match are relative to offset.
func (r *nameRule) find(name string, at int) (offset int, match []int) {
	if at == 0 {
		return 0, r.pattern.FindStringSubmatchIndex(name)
	}
	_, size := utf8.DecodeLastRuneInString(name[:at])
	if match = r.next.FindStringSubmatchIndex(name[at-size:]); match != nil {
		match = match[2:]
	}
	return at - size, match
}
