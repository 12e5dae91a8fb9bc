package debezium

import (
	"slices"
	"testing"

	"github.com/gregorhq/gregor/connect"
)

func TestIncludeThatMatchesNoTableIsFound(t *testing.T) {
	f, err := NewFilter(connect.Config{"table.include.list": `orders, public\.u.*`}, "schema")
	if err != nil {
		t.Fatal(err)
	}
	if idle := f.IdleIncludes([]string{"public.orders", "public.users"}); !slices.Equal(idle, []string{"orders"}) {
		t.Errorf("got %q", idle)
	}
}
