package cli

import "github.com/spf13/cobra"

// Root returns the tree of all commands. Tests use it to list the commands and flags, and to run a node that a context
// stops.
func Root() *cobra.Command { return newRoot(allCommands()...) }
