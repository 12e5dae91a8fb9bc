package debezium

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestExpressionsThatHideNothing(t *testing.T) {
	for _, c := range []struct{ expression, before, after, want string }{
		{`t.v`, "", "id v", "does not match public.t.v"},
		{`v`, "", "id v", "does not match public.t.v"},
		{`public.t.v`, "", "id w", "that public.t lacks"},
		{`PUBLIC\.t[.]v`, "", "id w", "that public.t lacks"},
		{`public.parent.v`, "", "id w", "that public.t lacks"},
		{`.*\.v`, "id v", "id w", "that public.t lacks"},
		{`public.t.(v|x)`, "id v x", "id w x", "that public.t lacks"},
		{`public.t.(v|w)`, "id v", "id w", ""},
		{`public.t.v`, "id v", "id v w", ""},
		{`.*\.v`, "id v", "id", ""},
		{`public.t.*\.v,public.other.v,public.t2.v`, "", "id w", ""},
	} {
		for _, option := range []string{"column.exclude.list", "column.mask.with.3.chars"} {
			changes := NewChanges(connect.Config{option: c.expression}, "postgresql")
			check := func(columns string) error {
				return changes.CheckHidden("public", "t", strings.Fields(columns), []string{"public.parent"})
			}
			if c.before != "" && check(c.before) != nil {
				t.Errorf("%+v: refused too early", c)
			}
			if err := check(c.after); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s: %+v: %v", option, c, err)
			}
			changes.config[unmatchedOption] = "ignore"
			if err := check(c.after); err != nil {
				t.Errorf("despite the override: %v", err)
			}
		}
	}
}
