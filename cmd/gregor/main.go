// Command gregor runs Gregor nodes, and is a command-line client for Kafka clusters. Package cli implements it.
package main

import (
	"os"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func main() {
	os.Exit(cli.Main(builtin.Plugins, command.ProcessEnvironment(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}
