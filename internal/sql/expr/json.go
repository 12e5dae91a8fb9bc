package expr

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/jsonscan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var (
	errNoJSON = errors.New("the text is not valid JSON; to get NULL instead, pass TRY_CAST(text AS JSON)")
	pathStep  = regexp.MustCompile(`^(?:\.([^.\[\]*"]+)|\."([^"]*)"|\['([^']*)'\]|\["([^"]*)"\]|\[(\d{1,9})\])`)
)

// step leads to an array's element, or to an object's member if index is -1.
type step struct {
	name  string
	index int
}

func parseJSONPath(e *Expr) (steps []step) {
	const maxSteps = 100
	rest, hasRoot := strings.CutPrefix(strings.TrimPrefix(constantText(e, "path"), "lax "), "$")
	for !hasRoot || rest != "" {
		match := pathStep.FindStringSubmatch(rest)
		if !hasRoot || match == nil || len(steps) == maxSteps {
			panic(syntax.Errorf(e.At, "invalid JSON path").Try("write it as in '$.items[0].price', without wildcards"))
		}
		index, err := strconv.Atoi(match[5])
		if err != nil {
			index = -1
		}
		steps = append(steps, step{strings.Join(match[1:5], ""), index})
		rest = rest[len(match[0]):]
	}
	return steps
}

// follow returns nil if there is no such part.
func (s step) follow(json []byte) (found []byte) {
	if s.index < 0 {
		return jsonscan.Member(json, s.name)
	}
	n := 0
	_ = jsonscan.Elements(json, func(element []byte) error { // it fails only for what is no array
		if n == s.index {
			found = element
		}
		n++
		return nil
	})
	return found
}

// isAbsent reports whether a path has led to nothing, or to null.
func isAbsent(json []byte) bool { return json == nil || json[0] == 'n' }

func isContainer(json []byte) bool { return json != nil && (json[0] == '{' || json[0] == '[') }

// validJSON returns the JSON in a STRING, or in a value of the type JSON.
func validJSON(v value.Value) ([]byte, error) {
	json := jsonscan.Trim([]byte(v.Text()))
	if !jsonscan.Valid(json) {
		return nil, errNoJSON
	}
	return json, nil
}

// atPath completes a function of JSON and a path. f gets the part that the path leads to, or nil.
func (b *Binder) atPath(e Expr, result value.Kind, f func(env *Env, json []byte) (value.Value, error)) *Expr {
	require(e.Args[0], e.Op, value.String, value.JSON)
	steps := parseJSONPath(e.Args[1])
	isLenient := b.followsFlink() && e.Detail != syntax.FailsOnError
	e.Detail = ""
	if b.followsFlink() && !isLenient {
		e.Detail = syntax.FailsOnError
	}
	return b.strictNode(e, result, func(env *Env, args []value.Value) (value.Value, error) {
		json, err := validJSON(args[0])
		if err != nil && isLenient {
			json = firstJSON(args[0])
		} else if err != nil {
			return value.Value{}, err
		}
		for _, s := range steps {
			json = s.follow(json)
		}
		return f(env, json)
	})
}

// jsonValue gives NULL if the path leads to nothing, to an object or to an array.
func jsonValue(b *Binder, e Expr) *Expr {
	return b.atPath(e, value.String, func(env *Env, json []byte) (value.Value, error) {
		if isAbsent(json) || isContainer(json) {
			return value.Value{}, nil
		}
		text, err := scalarText(json)
		if err != nil {
			return value.Value{}, err
		}
		return env.text(text)
	})
}
