package browse

import (
	"strconv"
	"strings"
)

// wordSample is how many records a search for words inspects for hints.
const wordSample = 1000

// conditionPattern matches words such as status=failed. Logs have such text, so only the records can tell whether the
// user means a field.
var conditionPattern = pattern(`([A-Za-z_][\w.]*) *([=!<>]=|[=<>:]) *("[^"]*"|'[^']*'|[^\s=]+)`)

// wordCheck finds out why a search for words may find nothing.
type wordCheck struct {
	conditions [][]string // the matches of conditionPattern, if the filter has nothing else
	inspected  int
	expression string // what the words mean as conditions on fields
	encoded    bool   // a value has a schema, but was not decoded
}

func findConditions(text string) [][]string {
	for rest := range strings.FieldsSeq(conditionPattern().ReplaceAllString(text, "")) {
		if !strings.EqualFold(rest, "and") {
			return nil
		}
	}
	return conditionPattern().FindAllStringSubmatch(text, -1)
}

func (w *wordCheck) inspect(value content) {
	w.inspected++
	w.encoded = w.encoded || value.isEncoded()
	if w.expression != "" {
		return
	}
	var all []string
	for _, parts := range w.conditions {
		name, operator, wanted := parts[1], parts[2], strings.Trim(parts[3], `"'`)
		path, found := findField(value.data, name, 2)
		if found == nil {
			return
		}
		if operator == "=" || operator == ":" {
			operator = "=="
		}
		if quoted := strconv.Quote(wanted); found[0] == '"' || !quotedScalar().MatchString(quoted) {
			wanted = quoted
		}
		all = append(all, "value."+path+" "+operator+" "+wanted)
	}
	w.expression = strings.Join(all, " && ")
}

var identifier = pattern(`^[A-Za-z_]\w{0,63}$`)

// findField looks for a field in a JSON object, and in the objects up to depth levels below it.
func findField(object []byte, name string, depth int) (path string, found []byte) {
	if found = Field(object, name); found != nil || depth == 0 {
		return name, found
	}
	for parent, inner := range Members(object) {
		if path, found = findField(inner, name, depth-1); found != nil && identifier().Match(parent) {
			return string(parent) + "." + path, found
		}
	}
	return "", nil
}
