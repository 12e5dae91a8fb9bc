package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// guides maps commands to their pages, relative to docs.
var guides = map[string]string{
	"apply":     "operate/apply.md",
	"backup":    "operate/backup.md",
	"cluster":   "operate/cluster.md",
	"connect":   "use/connectors/README.md",
	"connector": "use/connectors/README.md",
	"console":   "use/console.md",
	"consume":   "use/cli.md#produce-and-consume-records",
	"context":   "use/cli.md#connect-to-a-cluster",
	"doctor":    "operate/troubleshooting.md",
	"flow":      "use/flow.md",
	"group":     "use/cli.md#consumer-groups-and-consumer-lag",
	"link":      "start/migrate.md",
	"partition": "operate/repair.md",
	"produce":   "use/cli.md#produce-and-consume-records",
	"quota":     "operate/quotas.md",
	"registry":  "use/schemas.md#a-registry-for-another-cluster",
	"restore":   "operate/backup.md",
	"role":      "secure/acls.md",
	"schema":    "use/schemas.md",
	"status":    "operate/monitoring.md",
	"streams":   "use/streams-operate.md#reset-an-application",
	"support":   "operate/troubleshooting.md#report-a-bug",
	"top":       "operate/top.md",
	"topic":     "use/topics.md",
	"trash":     "operate/trash.md",
	"user":      "secure/acls.md",
}

const referenceIntroduction = `# Commands

<!-- Generated from the help: make generate -->

This page has the help of every command. [The command line](../use/cli.md) introduces the common ones, and
[Rules of the command line](command-rules.md) explains what they all have in common.
`

// reference writes the help of all commands as Markdown.
type reference struct {
	strings.Builder
	connection []string // the table rows of the connection flags
	output     string   // the row of the usual --output
}

func commandReference() string {
	root := Root(nil)
	var r reference
	typical := subcommand(root, "flow").Flags()
	typical.VisitAll(func(f *pflag.Flag) {
		if connectionFlags[f.Name] {
			r.connection = append(r.connection, flagRow(f))
		}
	})
	r.output = flagRow(subcommand(subcommand(root, "topic"), "list").Flags().Lookup("output"))

	r.WriteString(referenceIntroduction)
	for _, group := range root.Groups() {
		r.commandTable(strings.TrimSuffix(group.Title, ":"), root, group.ID)
	}
	r.WriteString("\n## Shared flags\n\nEvery command takes `-h` or `--help`, and `gregor -v` or `gregor --version` prints the version.\n")
	r.WriteString("Clients take these *connection flags*:\n")
	r.table("flag", "meaning", r.connection)
	r.WriteString("\nMost commands can also print their result as JSON:\n")
	r.table("flag", "meaning", []string{r.output})
	r.WriteString("\n## Exit status\n")
	var statuses []string
	for _, row := range command.ExitStatuses {
		statuses = append(statuses, fmt.Sprintf("| %d | %s |", row.Status, markdown(row.Meaning)))
	}
	r.table("exit status", "meaning", statuses)
	for _, c := range root.Commands() {
		r.command(c, "##")
	}
	return r.String()
}

func (r *reference) table(left, right string, rows []string) {
	if len(rows) > 0 {
		fmt.Fprintf(r, "\n| %s | %s |\n|--|--|\n%s\n", left, right, strings.Join(rows, "\n"))
	}
}

func (r *reference) commandTable(title string, parent *cobra.Command, group string) {
	var rows []string
	for _, c := range parent.Commands() {
		if c.IsAvailableCommand() && c.GroupID == group {
			rows = append(rows, fmt.Sprintf("| [`%s`](#%s) | %s |", c.Name(), manName(c), markdown(c.Short)))
		}
	}
	r.table(title, "what it does", rows)
}

// command writes the sections of a command and its subcommands.
func (r *reference) command(c *cobra.Command, level string) {
	if !c.IsAvailableCommand() {
		return
	}
	fmt.Fprintf(r, "\n%s %s\n\n%s.", level, c.CommandPath(), markdown(c.Short))
	if guide := guides[strings.TrimPrefix(c.CommandPath(), "gregor ")]; guide != "" {
		fmt.Fprintf(r, " See [the guide](../%s).", guide)
	}
	r.WriteString("\n")
	c.InheritedFlags() // adds the parents' flags to c.Flags
	if !c.HasAvailableSubCommands() {
		fmt.Fprintf(r, "\nUsage: `%s`\n", c.UseLine())
	}
	if len(c.Aliases) > 0 {
		fmt.Fprintf(r, "\nAlso called `%s`.\n", strings.Join(c.Aliases, "`, `"))
	}
	r.code("sh", c.Example)
	if c.Parent().Name() != "completion" { // cobra's own text has headings
		r.details(strings.TrimPrefix(strings.TrimPrefix(c.Long, c.Short+"."), " "))
	}
	r.commandTable("command", c, "")
	r.flags(c)
	for _, sub := range c.Commands() {
		r.command(sub, level+"#")
	}
}

func (r *reference) code(language, indented string) {
	if indented != "" {
		fmt.Fprintf(r, "\n```%s%s\n```\n", language, strings.ReplaceAll("\n"+strings.TrimRight(indented, "\n"), "\n  ", "\n"))
	}
}

// helpPart matches a run of indented lines, which keep their layout, or a paragraph.
var helpPart = regexp.MustCompile(`(?m)(^ .*\n?)+|(^\S.*\n?)+`)

func (r *reference) details(text string) {
	for _, part := range helpPart.FindAllString(text, -1) {
		if part[0] == ' ' {
			r.code("text", part)
		} else {
			r.WriteString("\n" + wrapText(markdown(part), 125))
		}
	}
}

// flags lists a command's flags. A shared flag is listed too if its meaning or default differs here.
func (r *reference) flags(c *cobra.Command) {
	flags := c.Flags()
	if c.HasAvailableSubCommands() {
		flags = c.LocalNonPersistentFlags()
	}
	var rows, shared []string
	isClient := flags.Lookup("context") != nil
	if isClient {
		shared = append(shared, "the connection flags")
	}
	flags.VisitAll(func(f *pflag.Flag) {
		switch row := flagRow(f); {
		case f.Hidden, isClient && slices.Contains(r.connection, row):
		case row == r.output:
			shared = append(shared, "`--output`")
		default:
			rows = append(rows, row)
		}
	})
	r.table("flag", "meaning", rows)
	if len(shared) > 0 {
		fmt.Fprintf(r, "\n[Shared flags](#shared-flags): %s.\n", strings.Join(shared, " and "))
	}
}

func flagRow(f *pflag.Flag) string {
	one := pflag.NewFlagSet("", pflag.ContinueOnError)
	one.AddFlag(forDisplay(f))
	names, usage, _ := strings.Cut(strings.TrimSpace(one.FlagUsages()), "  ")
	return fmt.Sprintf("| `%s` | %s |", strings.ReplaceAll(names, "|", `\|`), markdown(usage))
}

// markup matches a quoted command, a flag, a variable, or a character that has a meaning in Markdown.
var markup = regexp.MustCompile(`"gregor [^"]*"|\B--[a-z][a-z0-9-]*|\$[A-Z_]+|\b_+|[\\*<|~\[\x60]`)

// markdown turns plain text into one line of Markdown.
func markdown(text string) string {
	return markup.ReplaceAllStringFunc(strings.Join(strings.Fields(text), " "), func(s string) string {
		if len(s) == 1 || s[0] == '_' {
			return strings.Repeat(`\`+s[:1], len(s))
		}
		return "`" + strings.Trim(s, `"`) + "`"
	})
}

var update = flag.Bool("update", false, "write docs/reference/commands.md")

func TestManualListsAllCommands(t *testing.T) {
	const page = "../../../docs/reference/commands.md"
	want := commandReference()
	if *update {
		if err := os.WriteFile(page, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != want {
		t.Errorf("%s is out of date: run make generate", page)
	}
}
