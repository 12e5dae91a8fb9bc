package worker_test

import (
	"strconv"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestValueAboveAWorkersLevelIsRefused(t *testing.T) {
	plugin := putFunc(nil).plugin()
	plugin.Options = []connect.Option{{Name: "level", Level: func(value string) int { return connect.Config{"": value}.Int("") }}}
	g := newGapTest(t, plugin)
	needing := func(level int) string { return connector("sink", "Func", "topics", "t", "level", strconv.Itoa(level)) }
	g.until("POST", "/connectors", needing(wire.ConnectorLevel+1), "upgrade the worker at "+g.url+" first")
	g.until("POST", "/connectors", needing(wire.ConnectorLevel), "201")
}
