package manage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/app/rotation"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

type rotationResult struct {
	rotation.Status
	Bundle string `json:"bundle"` // the file with the certificates that clients must trust
}

func (r *rotateAuthority) write(w *strings.Builder, result rotationResult) error {
	fmt.Fprintf(w, "rotation  %s\n", cmp.Or(result.Phase, "none"))
	if result.Phase != "" {
		fmt.Fprintf(w, "old       %s\nnew       %s\n", rotation.Short(result.Old), rotation.Short(result.New))
	}
	w.WriteString("\n")
	if err := result.table().Write(w); err != nil {
		return err
	}
	behind := slices.ContainsFunc(result.Nodes, func(n rotation.Report) bool { return !n.Down && !n.Reached(result.Rotation) })
	switch {
	case behind && result.Leaked && result.Phase == metadata.RotationTrusting:
		dir := cmp.Or(r.from, "DIR")
		fmt.Fprintf(w, "\nCopy %s to the machine of each node that lacks the new key, and run there:\n  %s\n", dir,
			diagnose.Command("cluster", "rotate-authority", "--leaked", "--from", dir))
	case behind:
	case result.Phase == metadata.RotationTrusting:
		fmt.Fprintf(w, "\nGive all clients this file, which has both CAs, and restart them:\n  %s\nThen run:\n  %s\n",
			result.Bundle, r.nextCommand("--switch"))
	case result.Phase == metadata.RotationSwitched:
		if result.Tokens > 0 {
			fmt.Fprintf(w, "\nThe next step ends %s.", command.Plural(result.Tokens, "delegation token"))
		}
		fmt.Fprintf(w, "\nThe old key works until you run:\n  %s\n", r.nextCommand("--finish"))
	case result.Phase == metadata.RotationFinished:
		result.writeRest(w)
	case result.Leaked:
		fmt.Fprintf(w, "\nNodes still accept the leaked key. Begin again, with a new directory:\n  %s\n",
			diagnose.Command("cluster", "rotate-authority", "--leaked", "--from", "DIR"))
	}
	return nil
}

func (r *rotateAuthority) nextCommand(flag string) string {
	words := []string{"cluster", "rotate-authority", flag}
	if r.dataDir != "" {
		words = append(words, "--data-dir", r.dataDir)
	}
	if r.from != "" {
		words = append(words, "--from", r.from)
	}
	for _, id := range r.without {
		words = append(words, "--without", fmt.Sprint(id))
	}
	return diagnose.Command(words...)
}

func (r rotationResult) table() *command.Table {
	name := func(fingerprint string) string {
		return cmp.Or(map[string]string{r.Old: "old", r.New: "new"}[fingerprint], rotation.Short(fingerprint))
	}
	t := command.NewTable("NODE", "USES", "VALID UNTIL", "TRUSTS", "PROBLEM")
	for _, n := range r.Nodes {
		if n.Down {
			n.Error = "it is down"
		}
		if n.Serves == "" {
			t.Add(int32(n.Node), "?", "?", "?", n.Error)
			continue
		}
		var trusts []string
		for _, fingerprint := range n.Trusts {
			trusts = append(trusts, name(fingerprint))
		}
		t.Add(int32(n.Node), name(n.Serves), n.Expires.Format(time.DateOnly), strings.Join(trusts, ", "), n.Error)
	}
	return t
}

// writeRest says what an old disk is still good for after a rotation.
func (r rotationResult) writeRest(w *strings.Builder) {
	fmt.Fprintf(w, "\nClients trust the old CA until you give them this file again:\n  %s\n", r.Bundle)
	if slices.ContainsFunc(r.Nodes, func(n rotation.Report) bool { return n.StoresPassword }) {
		w.WriteString("Old disks still have the admin's password. Change it:\n  gregor user create admin --replace\n")
	}
	for _, n := range r.Nodes {
		if n.Down {
			fmt.Fprintf(w, "If node %d has missed the switch, start it with an invitation:\n  gregor cluster invite\n", n.Node)
		}
	}
}
