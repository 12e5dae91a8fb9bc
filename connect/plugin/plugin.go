// Package plugin turns connectors written in Go into a program that Gregor can run. Name the program
// gregor-connector-NAME, and put it in one of the node's plugin.path directories.
package plugin

import (
	"fmt"
	"os"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/plugin"
)

// Main runs the connectors for the node that started this program. It returns when the node no longer needs them.
// Anything that the program prints goes to the node's log.
func Main(connectors ...*connect.Plugin) {
	in, out := os.Stdin, os.Stdout // reserved for communicating with the node
	os.Stdin, _ = os.Open(os.DevNull)
	os.Stdout = os.Stderr
	if err := plugin.Serve(in, out, connectors); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
