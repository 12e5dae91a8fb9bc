package cli

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

func eachCommand(c *cobra.Command, f func(*cobra.Command)) {
	f(c)
	for _, m := range c.Commands() {
		eachCommand(m, f)
	}
}

func TestHelpFitsATerminalAndStartsWithAVerb(t *testing.T) {
	t.Parallel()
	eachCommand(newRoot(allCommands(nil)...), func(c *cobra.Command) {
		if c.Parent() != nil && c.Parent().Name() == "completion" {
			return // cobra's own text
		}
		text := helpText(c)
		for i, line := range strings.Split(text, "\n") {
			if n := utf8.RuneCountInString(line); n > helpWidth {
				t.Errorf("%s --help: line %d has %d columns: %s", c.CommandPath(), i+1, n, line)
			}
		}
		first, _, _ := strings.Cut(c.Short, " ")
		if first == "" || first[0] < 'A' || first[0] > 'Z' || strings.HasSuffix(strings.TrimSuffix(first, ","), "s") {
			t.Errorf("%s --help starts with %q: want a verb such as \"List\"", c.CommandPath(), first)
		}
		if c.Parent() != nil && !c.Parent().HasParent() && c.GroupID == "" {
			t.Errorf("%s is in no section of the help", c.CommandPath())
		}
		if c.Example == "" {
			t.Errorf("%s --help has no example", c.CommandPath())
		}
		if strings.Index(text, "Examples:") > strings.Index(text, "Usage:") {
			t.Errorf("%s --help shows usage before examples", c.CommandPath())
		}
	})
}

func TestWrapTextKeepsIndentedLines(t *testing.T) {
	t.Parallel()
	text := "one two three four\nfive\n\n  a b c d e f g h\nsix"
	want := "one two\nthree four\nfive\n\n  a b c d e f g h\nsix\n"
	if got := wrapText(text, 10); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestACommandLineBuildsOnlyItsCommand(t *testing.T) {
	t.Parallel()
	for _, c := range allCommands(nil) {
		built := commandsFor(nil, []string{c.Name()})
		if c.Name() != "generate" && (len(built) != 1 || built[0].Name() != c.Name()) {
			t.Errorf("%s builds %d commands, and first %s", c.Name(), len(built), built[0].Name())
		}
	}
}
