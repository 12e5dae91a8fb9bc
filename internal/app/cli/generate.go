package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/packaging/monitoring"
)

func generateCommand() *cobra.Command {
	printing := func(use, short, file, text string) *cobra.Command {
		return &cobra.Command{Use: use, Short: short, Args: command.NoArguments,
			Example: "  gregor generate " + use + " > " + file,
			RunE: func(cmd *cobra.Command, _ []string) error {
				_, err := io.WriteString(cmd.OutOrStdout(), text)
				return err
			}}
	}
	return command.Family(&cobra.Command{
		Use:     "generate",
		Short:   "Generate a dashboard, alert rules or man pages",
		Example: "  gregor generate grafana > gregor.json\n  gregor generate alerts > alerts.yml",
	},
		printing("grafana", "Print the dashboard for Grafana", "gregor.json", monitoring.Dashboard),
		printing("alerts", "Print the alert rules for Prometheus", "alerts.yml", monitoring.Alerts),
		&cobra.Command{
			Use:     "man DIRECTORY",
			Short:   "Write a man page for each command",
			Example: "  gregor generate man /usr/local/share/man/man1",
			Args:    command.Exactly(1, "directory"),
			RunE: func(cmd *cobra.Command, args []string) error {
				if err := os.MkdirAll(args[0], 0o755); err != nil {
					return err
				}
				return writeManual(cmd.Root(), args[0])
			},
		})
}

func manName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// writeManual writes the man pages of a command and its subcommands.
func writeManual(c *cobra.Command, dir string) error {
	for _, m := range c.Commands() {
		// Skip the per-shell subcommands of "completion", because cobra generates their help text in Markdown.
		if m.IsAvailableCommand() && c.Name() != "completion" {
			if err := writeManual(m, dir); err != nil {
				return err
			}
		}
	}
	return os.WriteFile(filepath.Join(dir, manName(c)+".1"), []byte(manPage(c)), 0o644)
}

// manPage returns a command's help in the format of man(7).
func manPage(c *cobra.Command) string {
	var b strings.Builder
	section := func(title, text string) {
		if text != "" {
			fmt.Fprintf(&b, ".SH %s\n%s", title, text)
		}
	}
	fmt.Fprintf(&b, ".TH %q 1 \"\" \"Gregor %s\"\n.nh\n.ad l\n", strings.ToUpper(manName(c)), command.SoftwareVersion())
	section("NAME", manName(c)+` \- `+roff(c.Short))
	usage, commands, flags := c.UseLine(), "", ""
	for _, m := range c.Commands() {
		if m.IsAvailableCommand() {
			usage = c.CommandPath() + " COMMAND"
			commands += ".TP\n.B " + roff(m.Name()) + roff(m.Short+".")
		}
	}
	c.Flags().VisitAll(func(f *pflag.Flag) { flags += manFlag(f) })
	section("SYNOPSIS", roff(usage))
	section("DESCRIPTION", manText(c.Long))
	section("COMMANDS", commands)
	section("OPTIONS", flags)
	section("EXAMPLES", manText(c.Example))
	if c.HasParent() {
		section(`"SEE ALSO"`, ".BR "+manName(c.Parent())+" (1)\n")
	}
	return b.String()
}

func manFlag(f *pflag.Flag) string {
	if f.Hidden || f.Name == "help" {
		return ""
	}
	// Let pflag format the flag: it knows the placeholder for the flag's value, and whether to show the default.
	one := pflag.NewFlagSet("", pflag.ContinueOnError)
	one.AddFlag(forDisplay(f))
	names, usage, _ := strings.Cut(strings.TrimSpace(one.FlagUsages()), "  ")
	return ".TP\n.B " + roff(names) + roff(strings.TrimSpace(usage))
}

// manText formats paragraphs. As in the help, lines that begin with a space keep their layout.
func manText(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		switch line = strings.TrimRight(line, "\n"); {
		case line == "":
			b.WriteString(".PP\n")
		case line[0] == ' ':
			b.WriteString(".nf\n" + roff(line) + ".fi\n")
		default:
			b.WriteString(roff(line))
		}
	}
	return strings.ReplaceAll(b.String(), ".fi\n.nf\n", "")
}

// roff escapes a line of text and ends it.
func roff(line string) string {
	line = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, `"`, `\(dq`, "`", `\(ga`).Replace(line)
	if strings.HasPrefix(line, ".") {
		line = `\&` + line
	}
	return line + "\n"
}
