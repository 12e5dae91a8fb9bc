package browse

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"unicode/utf8"

	"cel.dev/cel-go/cel"
)

// explain rewrites an error from CEL's compiler for a person who has never used CEL.
func explain(text string, issue *cel.Error) *FilterError {
	message, _, _ := strings.Cut(strings.TrimPrefix(issue.Message, "Syntax error: "), " expecting {")
	message, _, _ = strings.Cut(message, " (in container")
	message = strings.Replace(message, "mismatched input '<EOF>'", "the expression is incomplete", 1)
	if token, ok := strings.CutPrefix(message, "token recognition error at: '"); ok && token != "" {
		switch token[0] {
		case '=':
			message = "use == to compare, not ="
		case '&':
			message = `use && for "and", not &`
		case '|':
			message = `use || for "or", not |`
		}
	}
	if name, ok := strings.CutPrefix(message, "undeclared reference to '"); ok {
		if name = strings.TrimSuffix(name, "'"); !strings.Contains(text, name+"(") {
			message += fmt.Sprintf(`: write value.%s for a field, or "%[1]s" for text`, name)
		}
	}
	switch {
	case strings.HasPrefix(message, "invalid duration"):
		message += `: use a duration such as "90s", "1h30m" or "7d"`
	case strings.Contains(message, "no matching overload") && strings.Contains(message, "timestamp"):
		message += `: write a time as in time > "2024-02-29T13:30" or time > now - duration("7d")`
	case strings.Contains(message, "applied to '(string, int)'"):
		message += ": put the number in quotes, or convert the text with int()"
	case strings.Contains(message, "applied to '(int, string)'"):
		message += ": write a number without quotes"
	}
	return &FilterError{message, issue.Location.Column() + 1}
}

// bareComparison matches text that begins with a condition on a name. It does not match what people search for in log
// lines, such as status=DECLINED or <status>, or the end of a value in base64.
var bareComparison = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[ (!]*([A-Za-z_][\w.]*?)` +
		`( +[=!]= +\S| *(?:[=!<>]=) *["'\d-]| +[<>] +["'\d-]| += +["']|\.(?:contains|startsWith|endsWith|matches)\(["'])`)
})

// checkWords returns an error if text that is not an expression was probably meant as a condition on a field. A search
// for its words would find nothing, and would hide the mistake.
func checkWords(text string) error {
	m := bareComparison().FindStringSubmatchIndex(text)
	if m == nil {
		return nil
	}
	name := text[m[2]:m[3]]
	message := fmt.Sprintf("write value.%s to use the field %[1]s", name)
	if strings.HasPrefix(strings.TrimSpace(text[m[4]:m[5]]), "= ") {
		message += ", and == to compare"
	} else if !strings.Contains(text, `"`) {
		message += "; to search for this text, put it in double quotes"
	}
	return &FilterError{message, utf8.RuneCountInString(text[:m[2]]) + 1}
}
