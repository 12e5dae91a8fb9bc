package tabletopic

import (
	"regexp"
	"testing"

	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestOnlyAccidentsCollide(t *testing.T) {
	captured := func(name string) Table { return Table{Name: name, Topic: Legal(name), Exact: name} }
	queried := func(name string) Table { return Table{Name: name, Topic: "db.orders"} }
	mapped := func(name string) Table { return Table{Name: name, Topic: "a.all", IsMapped: true} }
	for _, c := range []struct {
		first, second      Table
		regex, replacement string
		want               bool
	}{
		{captured("a.заказы"), captured("a.товары"), "", "", true},
		{captured("a.x_y"), captured("a.x y"), "", "", true},
		{captured("a.заказы"), captured("a.заказы"), "", "", false},
		{captured("a.заказы"), captured("b.товары"), "", "", false},
		{captured("a.заказы"), captured("b.товары"), `.*\.(.*)`, "$1", true},
		{captured("a.заказы"), captured("b.заказы"), `.*\.(.*)`, "$1", false},
		{captured("a.заказы_1"), captured("a.товары_2"), `(.*)_\d`, "$1", true},
		{captured("a.заказы_1"), captured("a.заказы_2"), `(.*)_\d`, "$1", false},
		{captured("a.orders 1"), captured("a.orders 2"), `(.*)_\d`, "$1", false},
		{captured("a.заказы"), captured("a.товары"), ".*", "all", false},
		{queried("a.orders"), queried("b.orders"), "", "", true},
		{queried("a.orders"), queried("b.orders"), `db\.(.*)`, "$1", true},
		{queried("a.orders"), queried("b.orders"), ".*", "all", false},
		{mapped("a.x"), mapped("a.y"), "", "", false},
		{mapped("a.x"), captured("a.all"), "", "", true},
	} {
		router := regexp.MustCompile("^" + c.regex + "$")
		s := Set{Host: host.Host{OnRoute: func(topic string) string { return router.ReplaceAllString(topic, c.replacement) }}}
		s.Add(c.first)
		if got := s.Collides(c.second); got != c.want {
			t.Errorf("%s and %s with the router %q: got %v", c.first.Name, c.second.Name, c.regex, got)
		}
	}
}

func TestInvalidMapsAreRejected(t *testing.T) {
	for _, text := range []string{"a:b", `{"a": 1}`, `{"a": ""}`, `{"a": "b c"}`} {
		if checkMap(text) == nil {
			t.Errorf("%s was accepted", text)
		}
	}
}
