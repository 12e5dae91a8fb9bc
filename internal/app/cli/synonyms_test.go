package cli

import (
	"strings"
	"testing"

	"github.com/gregorhq/gregor/internal/app/cli/command"
)

func TestKafkasVerbsSuggestACommandThatExists(t *testing.T) {
	sh, names := newShell(t), newNameChecker()
	for tried, meant := range command.Synonyms() {
		sh.exits(2, tried+" orders", `did you mean "gregor `+meant+`"?`)
		if unknown := unknownNames(names.root, strings.Fields(meant)); len(unknown) > 0 {
			t.Errorf("gregor %s suggests gregor %s, but there is no %s", tried, meant, unknown)
		}
	}
}

func TestAnUnknownCommandIsReportedBeforeItsFlags(t *testing.T) {
	sh := newShell(t)
	sh.exits(2, "partition reassign orders --to 1,2", `did you mean "gregor partition move"?`)
	sh.exits(2, "group lag -b localhost:9092", `did you mean "gregor group list --lag"?`)
	sh.exits(2, "cluster rebalance --dry-run", `did you mean "gregor cluster spread"?`)
	sh.exits(2, "cluster decommission --broker 3", `did you mean "gregor cluster drain"?`)
}
