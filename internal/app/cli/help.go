package cli

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// helpWidth is the default terminal width.
const helpWidth = 80

// connectionFlags are listed separately from a command's other flags.
var connectionFlags = map[string]bool{"bootstrap": true, "context": true, "command-config": true, "timeout": true}

// helpText returns the help for a command: its summary, examples, usage, subcommands, details and flags.
func helpText(c *cobra.Command) string {
	var b strings.Builder
	b.WriteString(wrapText(c.Short+".", helpWidth))
	section := func(title, text string) {
		if text = strings.TrimRight(text, "\n"); text != "" {
			fmt.Fprintf(&b, "\n%s\n%s\n", title, text)
		}
	}
	section("Examples:", c.Example)
	usage := c.UseLine()
	if c.HasAvailableSubCommands() {
		usage = c.CommandPath() + " COMMAND"
	}
	section("Usage:", "  "+usage)
	section("Commands:", subcommands(c, ""))
	for _, g := range c.Groups() {
		section(g.Title, subcommands(c, g.ID))
	}
	if details := strings.TrimPrefix(c.Long, c.Short+"."); details != "" {
		b.WriteString("\n" + wrapText(details, helpWidth))
	}
	own, connection := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	// Client commands have --context. "context create" does not, so its connection flags are listed as ordinary flags.
	isClient := c.Flags().Lookup("context") != nil
	c.Flags().VisitAll(func(f *pflag.Flag) {
		switch {
		case f.Name == "help":
		case isClient && connectionFlags[f.Name]:
			connection.AddFlag(forDisplay(f))
		default:
			own.AddFlag(forDisplay(f))
		}
	})
	section("Flags:", own.FlagUsagesWrapped(helpWidth))
	section("Connection flags:", connection.FlagUsagesWrapped(helpWidth))
	if c.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun \"%s COMMAND --help\" for more about a command.\n", c.CommandPath())
	}
	return b.String()
}

// forDisplay returns a copy of a flag for pflag to format. Its usage is one line, and a switch gets no "[=true|false]".
func forDisplay(f *pflag.Flag) *pflag.Flag {
	shown := *f
	shown.Usage = strings.ReplaceAll(f.Usage, "\n", " ")
	if f.Value.Type() == "bool" {
		shown.Value = struct{ pflag.Value }{f.Value}
	}
	return &shown
}

// subcommands lists the subcommands in one section of the help. The columns of all sections are aligned.
func subcommands(c *cobra.Command, group string) string {
	width := 0
	for _, m := range c.Commands() {
		if m.IsAvailableCommand() {
			width = max(width, len(m.Name()))
		}
	}
	var b strings.Builder
	for _, m := range c.Commands() {
		if m.IsAvailableCommand() && m.GroupID == group {
			b.WriteString(wrapLine(fmt.Sprintf("  %-*s  %s", width, m.Name(), m.Short), 4+width, helpWidth))
		}
	}
	return b.String()
}

// wrapText wraps paragraphs. Lines that begin with a space keep their own layout.
func wrapText(text string, width int) string {
	var b strings.Builder
	paragraph := ""
	flush := func() {
		if paragraph != "" {
			b.WriteString(wrapLine(paragraph, 0, width))
			paragraph = ""
		}
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		switch {
		case line == "":
			flush()
			b.WriteString("\n")
		case line[0] == ' ':
			flush()
			b.WriteString(line + "\n")
		case paragraph == "":
			paragraph = line
		default:
			paragraph += " " + line
		}
	}
	flush()
	return b.String()
}

// wrapLine breaks a line between words. All lines but the first are indented.
func wrapLine(line string, indent, width int) string {
	var b strings.Builder
	for utf8.RuneCountInString(line) > width {
		cut, column := -1, 0
		for i, r := range line {
			if column > width {
				break
			}
			if r == ' ' && column > indent {
				cut = i
			}
			column++
		}
		if cut < 0 {
			break
		}
		b.WriteString(strings.TrimRight(line[:cut], " ") + "\n")
		line = strings.Repeat(" ", indent) + strings.TrimLeft(line[cut:], " ")
	}
	return b.String() + line + "\n"
}

// helpCommand replaces cobra's help command, which exits with status 0 even for an unknown command.
func helpCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "help [COMMAND…]",
		Short:   "Show help for a command",
		Example: "  gregor help topic create",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			c := cmd.Root()
			for _, name := range args {
				next := subcommand(c, name)
				if next == nil {
					return command.UnknownCommand(c, name)
				}
				c = next
			}
			c.InitDefaultHelpFlag()
			return c.Help()
		},
		ValidArgsFunction: func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
			c := cmd.Root()
			for _, name := range args {
				if c = subcommand(c, name); c == nil {
					return nil, cobra.ShellCompDirectiveNoFileComp
				}
			}
			var names []string
			for _, m := range c.Commands() {
				if m.IsAvailableCommand() {
					names = append(names, m.Name()+"\t"+m.Short)
				}
			}
			return names, cobra.ShellCompDirectiveNoFileComp
		},
	}
}

func subcommand(c *cobra.Command, name string) *cobra.Command {
	for _, m := range c.Commands() {
		if m.Name() == name || m.HasAlias(name) {
			return m
		}
	}
	return nil
}
