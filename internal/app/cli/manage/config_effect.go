package manage

import (
	"fmt"
	"io"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// checkedChange is a change of a config, with what is known about its effect.
type checkedChange struct {
	admin.ConfigChange
	Caveat string `json:"caveat,omitempty"`
	dryRun bool
}

// checkEffects finds out which of the stored changes have no effect. A dry run has stored nothing that could be checked.
func checkEffects(s *command.Session, of admin.Resource, changes []admin.ConfigChange, dryRun bool) []checkedChange {
	var caveats map[string]string
	if !dryRun {
		caveats = s.Admin.ConfigCaveats(s.Ctx, of, changes)
	}
	checked := make([]checkedChange, len(changes))
	for i, c := range changes {
		checked[i] = checkedChange{c, caveats[c.Key], dryRun}
	}
	return checked
}

// writeEffects says "set" only of the changes that have no caveat.
func writeEffects(w io.Writer, of admin.Resource, changes []checkedChange) {
	for _, c := range changes {
		switch {
		case c.dryRun && c.Value != nil:
			fmt.Fprintf(w, "%s: would store %s=%s\n", of, c.Key, *c.Value)
		case c.dryRun:
			fmt.Fprintf(w, "%s: would unset %s\n", of, c.Key)
		case c.Caveat == "":
			writeChanges(w, of, []admin.ConfigChange{c.ConfigChange})
		default:
			fmt.Fprintf(w, "%s: stored %s=%s, but %s\n", of, c.Key, *c.Value, c.Caveat)
		}
	}
}
