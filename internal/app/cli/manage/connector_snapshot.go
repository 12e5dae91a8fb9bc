package manage

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/connect/incremental"
)

func connectorSnapshot(f *connectorFlags) *cobra.Command {
	noWait, cancel := false, false
	cmd := f.command(&cobra.Command{
		Use:   "snapshot CONNECTOR [TABLE…]",
		Short: "Copy tables again during change data capture",
		Long: `Works for PostgreSQL, MariaDB and MySQL sources, and for tables with a primary key. It deletes no rows from a copy. The connector continues after Ctrl-C, and resumes after a crash. Without tables, the command lists the snapshots.

JSON fields of each item: id, table, state, rows, estimate, error.`,
		Example: `  gregor connector snapshot shop public.orders public.customers
  gregor connector snapshot shop --cancel`,
		Args: command.AtLeast(1, "connector"),
	}, func(s *connectorSession, args []string) error {
		path, tables := "/"+url.PathEscape(args[0]), args[1:]
		method, body := http.MethodGet, any(nil)
		switch {
		case cancel && len(tables) > 0:
			return command.WrongUsage("--cancel ends all snapshots of a connector: leave out the tables")
		case cancel:
			method = http.MethodDelete
		case len(tables) > 0:
			method, body = http.MethodPost, map[string]any{"tables": tables}
		}
		var snapshots []incremental.Snapshot
		if err := s.call(method, path+"/snapshots", body, &snapshots); err != nil {
			return err
		}
		if noWait || len(tables) == 0 {
			return s.printSnapshots(snapshots)
		}
		return s.awaitSnapshots(path, snapshots)
	})
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "return once the snapshots are queued")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "end all snapshots that wait or run")
	return cmd
}

func (s *connectorSession) awaitSnapshots(path string, own []incremental.Snapshot) error {
	var failures []error
	for i := range own {
		if err := s.awaitSnapshot(path, &own[i]); err != nil {
			return err
		}
		if n := own[i]; n.State != incremental.Done {
			text := strings.TrimSuffix(fmt.Sprintf("snapshot of %s %s: %s", n.Table, n.State, n.Error), ": ")
			failures = append(failures, errors.New(command.PrintableLines(text)))
		}
	}
	return errors.Join(append(failures, s.printSnapshots(own))...)
}

// awaitSnapshot updates a snapshot until it has ended.
func (s *connectorSession) awaitSnapshot(path string, n *incremental.Snapshot) error {
	for reported := time.Now(); ; time.Sleep(command.ConnectRetry) {
		var queue []incremental.Snapshot
		if err := s.call(http.MethodGet, path+"/snapshots", nil, &queue); err != nil {
			return fmt.Errorf("the snapshot of %s is queued, but its progress is unknown: %w", n.Table, err)
		}
		at := slices.IndexFunc(queue, func(other incremental.Snapshot) bool { return other.ID == n.ID })
		if at < 0 {
			return fmt.Errorf("the snapshot of %s is gone, perhaps because the connector's offsets were reset", n.Table)
		}
		*n = queue[at]
		if n.State.Ended() {
			return nil
		}
		if time.Since(reported) > progressInterval {
			reported = time.Now()
			if _, err := s.runningProgress(path); err != nil {
				return fmt.Errorf("the snapshot of %s stays queued: %w", n.Table, err)
			}
			fmt.Fprintf(s.cmd.ErrOrStderr(), "%s: %s\n", n.State, command.PrintableLines(n.Progress()))
		}
	}
}

// runningProgress returns what a source's task is doing. It returns an error if the connector does no work until a user acts.
func (s *connectorSession) runningProgress(path string) (string, error) {
	var status struct {
		Connector struct{ State, Progress string }
		Tasks     []struct{ State, Progress string }
	}
	if err := s.call(http.MethodGet, path+"/status", nil, &status); err != nil {
		return "", err
	}
	progress := "waiting for the connector"
	for _, part := range append(status.Tasks, status.Connector) {
		if slices.Contains([]string{"FAILED", "PAUSED", "STOPPED"}, part.State) {
			return "", fmt.Errorf(`the connector is %s; see "gregor connector status"`, part.State)
		}
		progress = cmp.Or(part.Progress, progress)
	}
	return progress, nil
}

func (s *connectorSession) printSnapshots(snapshots []incremental.Snapshot) error {
	return command.PrintResult(s.cmd, s.flags.Output, snapshots, func(w *strings.Builder) error {
		t := command.NewTable("TABLE", "STATE", "ROWS", "ERROR")
		for _, n := range snapshots {
			t.Add(n.Table, string(n.State), n.Rows, n.Error)
		}
		return t.Write(w)
	})
}
