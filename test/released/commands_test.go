package released

import (
	"go/ast"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/builtin"
	"github.com/gregorhq/gregor/internal/app/cli"
)

// eachCommand visits a command and all commands below it.
func eachCommand(c *cobra.Command, visit func(*cobra.Command)) {
	visit(c)
	for _, child := range c.Commands() {
		eachCommand(child, visit)
	}
}

// The list has commands, their aliases, their flags including hidden ones, and environment variables. The variables of
// gregor start follow from its flags and from the config keys.
func TestCommandsAreKept(t *testing.T) {
	t.Parallel()
	var found []string
	var otherNames []string // that flags may have, as in Kafka's own tools
	inspectSource(t, "internal/app/cli/main.go", func(n ast.Node) {
		if pair, ok := n.(*ast.KeyValueExpr); ok && literal(pair.Key) != "" {
			otherNames = append(otherNames, literal(pair.Key))
		}
	})
	root := cli.Root(builtin.Plugins)
	root.InitDefaultHelpCmd()
	eachCommand(root, func(c *cobra.Command) {
		path := c.CommandPath()
		found = append(found, path)
		for _, alias := range c.Aliases {
			found = append(found, path+", also called "+alias)
		}
		c.InheritedFlags() // adds them to c.Flags()
		c.Flags().VisitAll(func(f *pflag.Flag) {
			value := map[bool]string{true: " VALUE"}[f.NoOptDefVal == ""]
			if found = append(found, path+" --"+f.Name+value); f.Shorthand != "" {
				found = append(found, path+" -"+f.Shorthand+" is --"+f.Name)
			}
		})
		for _, name := range otherNames {
			if f := c.Flags().Lookup(name); f != nil && f.Name != name {
				found = append(found, path+" --"+name+" is --"+f.Name)
			}
		}
	})
	variable := regexp.MustCompile(`^(GREGOR|XDG)_[A-Z_]+$`)
	for _, pattern := range []string{"internal/app/*/*.go", "internal/app/cli/*/*.go", "internal/security/pki/*.go", "internal/security/oauth/*.go"} {
		inspectSource(t, pattern, func(n ast.Node) {
			if name := literal(n); variable.MatchString(name) && !strings.HasSuffix(name, "_") {
				found = append(found, "variable "+name)
			}
		})
	}
	keep(t, "commands.txt", found, nil)
}
