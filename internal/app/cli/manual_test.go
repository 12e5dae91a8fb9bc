package cli

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

// guides maps commands to their pages, relative to docs/use.
var guides = map[string]string{
	"backup":    "../operate/backup.md",
	"cluster":   "../operate/cluster.md",
	"connect":   "connectors/README.md",
	"connector": "connectors/README.md",
	"console":   "console.md",
	"doctor":    "../operate/troubleshooting.md",
	"flow":      "flow.md",
	"link":      "../start/migrate.md",
	"partition": "../operate/repair.md",
	"quota":     "../operate/quotas.md",
	"registry":  "schemas.md#a-registry-for-another-cluster",
	"restore":   "../operate/backup.md",
	"role":      "../secure/acls.md",
	"schema":    "schemas.md",
	"status":    "../operate/monitoring.md",
	"streams":   "#resetting-a-stream-application",
	"support":   "../operate/troubleshooting.md#report-a-bug",
	"top":       "../operate/top.md",
	"topic":     "topics.md",
	"trash":     "../operate/trash.md",
	"user":      "../secure/acls.md",
}

// commandRows returns a table row for each command, in the order of "gregor --help".
func commandRows() string {
	var rows []string
	root := newRoot(allCommands(nil)...)
	for _, group := range root.Groups() {
		for _, c := range root.Commands() {
			if c.GroupID != group.ID || !c.IsAvailableCommand() {
				continue
			}
			name := "`" + c.Name() + "`"
			if guide := guides[c.Name()]; guide != "" {
				name = fmt.Sprintf("[%s](%s)", name, guide)
			}
			var subcommands []string
			for _, sub := range c.Commands() {
				if sub.IsAvailableCommand() {
					subcommands = append(subcommands, "`"+sub.Name()+"`")
				}
			}
			rows = append(rows, fmt.Sprintf("| %s | %s | %s |", name, c.Short, strings.Join(subcommands, ", ")))
		}
	}
	return strings.Join(rows, "\n")
}

func TestManualListsAllCommands(t *testing.T) {
	checkManualTable(t, "| command | what it does | subcommands |\n|--|--|--|\n", commandRows())
}

func TestManualListsAllExitStatuses(t *testing.T) {
	var rows []string
	for _, row := range command.ExitStatuses {
		rows = append(rows, fmt.Sprintf("| %d | %s |", row.Status, strings.ReplaceAll(row.Meaning, `"`, "`")))
	}
	checkManualTable(t, "| exit status | meaning |\n|--|--|\n", strings.Join(rows, "\n"))
}

// checkManualTable compares or rewrites the rows below a header. Its callers share a file, so they do not run in parallel.
func checkManualTable(t *testing.T, header, want string) {
	const page = "../../../docs/use/cli.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, table, found := strings.Cut(string(text), header)
	if !found {
		t.Fatalf("%s has no table with the header %q", page, header)
	}
	rows, after, _ := strings.Cut(table, "\n\n")
	if rows == want {
		return
	}
	if !*rewrite {
		t.Fatalf("%s is out of date: run go test ./internal/app/cli -run %s -rewrite", page, t.Name())
	}
	if err := os.WriteFile(page, []byte(before+header+want+"\n\n"+after), 0o644); err != nil {
		t.Fatal(err)
	}
}
