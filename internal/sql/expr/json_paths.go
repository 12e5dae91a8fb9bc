package expr

// PostgreSQL's paths are chains of arrows. Their steps are all text, so a number is an index only where it meets an array.

import (
	"strconv"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// pathStepWord marks the arrows of a path.
const pathStepWord = "STEP"

// pathFunctions has the last arrow of each.
var pathFunctions = map[string]string{
	"#>": "->", "JSON_EXTRACT_PATH": "->", "JSONB_EXTRACT_PATH": "->",
	"#>>": "->>", "JSON_EXTRACT_PATH_TEXT": "->>", "JSONB_EXTRACT_PATH_TEXT": "->>",
}

func (b *Binder) followPath(e *syntax.Expr) *Expr {
	const maxSteps = 100
	var steps []string
	for i := 1; i < len(e.Args); i++ {
		steps = append(steps, constantText(b.Bind(e.Args[i]), "path"))
	}
	isValid := len(steps) > 0
	if isOperator := e.Name[0] == '#'; isOperator {
		steps, isValid = bracedItems(steps[0])
	}
	if !isValid || len(steps) > maxSteps {
		panic(syntax.Errorf(e.Span, "invalid path").Try("write it as in a #>> '{b,0,c}'"))
	}
	chain := e.Args[0]
	if len(steps) == 0 && e.Name == "#>>" {
		return b.cast("CAST", b.Bind(chain), value.Of(value.String), e.Span)
	}
	for i, step := range steps {
		key := &syntax.Expr{Span: e.Args[1].Span, Kind: syntax.Literal, Value: value.NewString(step)}
		chain = &syntax.Expr{Span: e.Span, Kind: syntax.Call, Name: "->", Word: pathStepWord, Args: []*syntax.Expr{chain, key}}
		if i == len(steps)-1 {
			chain.Name = pathFunctions[e.Name]
		}
	}
	return b.Bind(chain)
}

// indexOfStep returns NULL unless an arrow is the step of a path, and has a number.
func indexOfStep(arrow *syntax.Expr) value.Value {
	index, err := strconv.ParseInt(arrow.Args[1].Value.Text(), 10, 32)
	if err != nil || arrow.Word != pathStepWord {
		return value.Value{}
	}
	return value.NewBigint(index)
}

// keyOrIndex is partOfJSON for a step with a number.
func keyOrIndex(index value.Value) call {
	return func(env *Env, args []value.Value) (value.Value, error) {
		if json, err := validJSON(args[0]); err == nil && json[0] == '[' {
			args[1] = index
		}
		return partOfJSON(env, args)
	}
}
