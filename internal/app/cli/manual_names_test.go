package cli

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

var (
	fencedCode  = regexp.MustCompile("(?ms)^ *```\\w*\n(.*?)^ *```")
	inlineCode  = regexp.MustCompile("`([^`]+)`")
	programName = regexp.MustCompile(`(?:^|[\s"'(\x60])((?:\S*bin/|\./)?gregor) `)
	// commandStart matches the text before a word that a shell runs, or that a message quotes as a command.
	commandStart = regexp.MustCompile(`(^|[$|;&("]|\s--|\b(sudo|exec|do|then|until|while|if))\s*([A-Z_]+=\S*\s+)*$`)
	shellWord    = regexp.MustCompile(`(?:'[^']*'|"[^"]*"|\$\([^)]*\)|\S)+`)
	commandWord  = regexp.MustCompile(`^[a-z][a-z-]*$`)
	flagWord     = regexp.MustCompile(`^(--[a-z][a-z0-9.-]*|-[a-zA-Z]+)(=|$)`)
)

// notGregors lists inline code and lines of code that only look like Gregor's commands or flags.
var notGregors = []string{
	"gregor metadata 1",                // a line of a data file
	"--resource-pattern-type prefixed", // kafka-acls
	"--renew", "--expire",              // kafka-delegation-tokens
	"--follow", "--follow=false", // the changelog lists them as removed
}

// nameChecker finds the commands and flags that a page names, but Gregor lacks.
type nameChecker struct{ root *cobra.Command }

func newNameChecker() nameChecker {
	root := Root(nil)
	root.InitDefaultHelpCmd()
	eachCommand(root, (*cobra.Command).InitDefaultHelpFlag) // also adds the parents' flags
	return nameChecker{root}
}

// page returns the unknown names in a page. Only in a page for users is a flag without a command taken to be Gregor's.
func (n nameChecker) page(text string, forUsers bool) (unknown []string) {
	for _, block := range fencedCode.FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(strings.ReplaceAll(block[1], "\\\n", " ")) {
			if !slices.Contains(notGregors, strings.TrimSpace(line)) {
				unknown = append(unknown, n.line(line)...)
			}
		}
	}
	for _, span := range inlineCode.FindAllStringSubmatch(fencedCode.ReplaceAllString(text, ""), -1) {
		code := strings.Join(strings.Fields(strings.ReplaceAll(span[1], `\|`, "|")), " ")
		if code != "" && !slices.Contains(notGregors, code) {
			unknown = slices.Concat(unknown, n.line(code), n.shortForm(wordsOf(code), forUsers))
		}
	}
	return unknown
}

// line checks each call of gregor in a line. Users, images and services are called gregor too, so in the middle of another
// command, the word counts only if one of Gregor's commands follows.
func (n nameChecker) line(line string) (unknown []string) {
	for _, at := range programName.FindAllStringSubmatchIndex(line, -1) {
		before, after := line[:at[2]], line[at[3]:]
		for _, quote := range []string{`"`, "'", "`"} {
			if strings.Count(before, quote)%2 == 1 {
				after, _, _ = strings.Cut(after, quote)
			}
		}
		if words := wordsOf(after); len(words) > 0 && (commandStart.MatchString(before) || subcommand(n.root, words[0]) != nil) {
			unknown = append(unknown, unknownNames(n.root, words)...)
		}
	}
	return unknown
}

// shortForm checks "topic delete --yes", "delete --yes" and "--yes". It is enough that one command fits.
func (n nameChecker) shortForm(words []string, forUsers bool) (unknown []string) {
	if len(words) == 0 {
		return nil
	}
	if forUsers && strings.HasPrefix(words[0], "--") {
		for _, word := range words {
			if m := flagWord.FindStringSubmatch(word); m != nil && !hasFlag(n.root, m[1]) {
				unknown = append(unknown, m[1])
			}
		}
		return unknown
	}
	fits := false
	eachCommand(n.root, func(c *cobra.Command) {
		if c.HasParent() && c.Name() == words[0] && c.Parent().Name() != "completion" {
			unknown = unknownNames(c, words[1:])
			fits = fits || len(unknown) == 0
		}
	})
	if fits {
		return nil
	}
	return unknown
}

// wordsOf returns the words of the first command in a text.
func wordsOf(text string) (words []string) {
	for _, word := range shellWord.FindAllString(text, -1) {
		if word == "--" || strings.ContainsAny(word[:1], "|&;#") {
			break
		}
		words = append(words, strings.Trim(word, "[];),.:"))
		if strings.HasSuffix(word, ";") || strings.HasSuffix(word, ")") && !strings.Contains(word, "(") {
			break
		}
	}
	return words
}

// unknownNames checks the words that follow the command c.
func unknownNames(c *cobra.Command, words []string) (unknown []string) {
	var flags []string
	hasArguments := false
	for i := 0; i < len(words); i++ {
		switch m := flagWord.FindStringSubmatch(words[i]); {
		case m != nil:
			flags = append(flags, m[1])
			if _, takesValue := lookUpFlag(c, m[1]); takesValue && m[2] == "" && i+1 < len(words) && !strings.HasPrefix(words[i+1], "--") {
				i++
			}
		case hasArguments || !c.HasSubCommands() || !commandWord.MatchString(words[i]):
			hasArguments = true
		case words[i] == "help" && !c.HasParent():
		case subcommand(c, words[i]) == nil:
			return []string{c.CommandPath() + " " + words[i]}
		default:
			c = subcommand(c, words[i])
		}
	}
	for _, flag := range flags {
		if !hasFlag(c, flag) {
			unknown = append(unknown, c.CommandPath()+" "+flag)
		}
	}
	return unknown
}

// hasFlag reports whether c or a command below it has a flag.
func hasFlag(c *cobra.Command, flag string) bool {
	found, _ := lookUpFlag(c, flag)
	return found || slices.ContainsFunc(c.Commands(), func(sub *cobra.Command) bool { return hasFlag(sub, flag) })
}

// lookUpFlag looks for a long flag or a run of short ones, and reports whether the next word is its value.
func lookUpFlag(c *cobra.Command, flag string) (found, takesValue bool) {
	if name, long := strings.CutPrefix(flag, "--"); long {
		f := c.Flags().Lookup(name)
		return f != nil, f != nil && f.NoOptDefVal == ""
	}
	for i := 1; i < len(flag); i++ {
		if f := c.Flags().ShorthandLookup(flag[i : i+1]); f == nil {
			return false, false
		} else if f.NoOptDefVal == "" {
			return true, i == len(flag)-1
		}
	}
	return true, false
}

func TestManualNamesOnlyExistingCommandsAndFlags(t *testing.T) {
	t.Parallel()
	names, repository, pages := newNameChecker(), os.DirFS("../../.."), 0
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", ".cache", ".venv", "node_modules", "bin", "dist", "data", "reports"}, d.Name()):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".md"):
			return nil
		}
		pages++
		text, err := fs.ReadFile(repository, name)
		forUsers := name == "README.md" || name == "CHANGELOG.md" || strings.HasPrefix(name, "docs/") && !strings.HasPrefix(name, "docs/internals/")
		for _, unknown := range names.page(string(text), forUsers) {
			t.Errorf("%s names %q, which does not exist; if it is not meant to be Gregor's, add the code to notGregors", name, unknown)
		}
		return err
	})
	if err != nil || pages < 50 {
		t.Fatalf("read %d pages: %v", pages, err)
	}
}

func TestManualCheckFindsUnknownNames(t *testing.T) {
	t.Parallel()
	names := newNameChecker()
	block := func(code string) string { return "```sh\n" + code + "\n```\n" }
	for _, c := range []struct{ page, want string }{
		{"`gregor topik list`", "gregor topik"},
		{"`gregor topic\nshred orders`", "gregor topic shred"},
		{"`gregor help topic shred`", "gregor topic shred"},
		{"`gregor topic -b host shred`", "gregor topic shred"},
		{"`gregor topic list --secure`", "gregor topic list --secure"},
		{"`gregor consume t -eX`", "gregor consume -eX"},
		{"`topic shred`", "gregor topic shred"},
		{"`topic delete --x`", "gregor topic delete --x"},
		{"`redrive --x`", "gregor group redrive --x"},
		{"`--yes --x=1`", "--x"},
		{block("$ A=b bin/gregor strat"), "gregor strat"},
		{block("gregor start \\\n  --x"), "gregor start --x"},
		{block("gregor consume a -f '%k | %v' --x | gregor produce b --y"), "gregor consume --x, gregor produce --y"},
		{block("gregor start --join $(gregor cluster invite --x) --y"), "gregor start --y, gregor cluster invite --x"},
		{block("docker run --rm gregor start --x"), "gregor start --x"},
		{block("kubectl exec pod -- gregor statsu"), "gregor statsu"},
		{block(`created; see "gregor connector stats shop"`), "gregor connector stats"},

		{"`gregor COMMAND --help`, `verify --repair`, `--dry-run`, `curl --x`", ""},
		{block("gregor consume --bootstrap-server b --topic t --offset -10 -ojson | jq --x"), ""},
		{block("gregor status; ls --x\ngregor status # --x"), ""},
		{block("helm install gregor chart --x"), ""},
	} {
		if got := strings.Join(names.page(c.page, true), ", "); got != c.want {
			t.Errorf("%q: found %q, want %q", c.page, got, c.want)
		}
	}
	if got := names.page("`--x`", false); len(got) > 0 {
		t.Errorf("found %q in a page for developers", got)
	}
}
