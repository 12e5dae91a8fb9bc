// Command gregor-connector-bento is a plugin that provides Bento's inputs and outputs. docs/use/connectors/bento.md describes how to
// use it.
package main

import (
	"github.com/gregorhq/gregor/connect/bento"
	"github.com/gregorhq/gregor/connect/plugin"
)

func main() { plugin.Main(bento.Connectors()...) }
