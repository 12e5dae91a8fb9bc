package manage

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// Backup returns the command "gregor backup".
func Backup() *cobra.Command {
	c := new(command.Connection)
	var retention retentionFlag
	var interval time.Duration
	var g guard
	start := backupAction(c, "start", "Start the backup, or change its settings", func(s *command.Session) (wire.BackupCommand, error) {
		request := wire.BackupCommand{Action: wire.StartBackup, RetentionMs: retention.milliseconds(), IntervalMs: interval.Milliseconds()}
		if err := retention.checkUnit(s); err != nil {
			return request, err
		}
		return request, retention.approve(s, &g)
	})
	g.flags(start, "only show which restore points a new retention gives up")
	start.Flags().Var(&retention, "retention", "how far back a restore can go (at first 7d)")
	start.Flags().Var((*command.Duration)(&interval), "interval", "time between two restore points (at first 5s)")
	plain := func(action wire.BackupAction, short string) *cobra.Command {
		return backupAction(c, string(action), short, func(*command.Session) (wire.BackupCommand, error) {
			return wire.BackupCommand{Action: action}, nil
		})
	}
	cmd := command.Family(&cobra.Command{Use: "backup", Short: "Back up the cluster to its bucket, continuously",
		Example: "  gregor backup start\n  gregor backup status"}, start, backupStatus(c), backupAdopt(c), backupForget(c),
		plain(wire.BackUpNow, "Wait until everything acknowledged so far can be restored"),
		plain(wire.StopBackup, "Stop the backup; what it holds expires with its retention"),
		backupResume(c))
	c.Flags(cmd, cmd.PersistentFlags())
	return cmd
}

func backupStatus(c *command.Connection) *cobra.Command {
	return c.Command(&cobra.Command{Use: "status", Short: "Show the range of restore points", Example: "  gregor backup status", Args: command.NoArguments},
		func(s *command.Session, _ []string) error {
			status, err := s.Admin.Backups.Backup(s.Ctx)
			if err != nil {
				return err
			}
			return printBackup(s, status)
		})
}

func backupAction(c *command.Connection, name, short string, prepare func(*command.Session) (wire.BackupCommand, error)) *cobra.Command {
	return c.LongCommand(&cobra.Command{Use: name, Short: short, Example: "  gregor backup " + name, Args: command.NoArguments},
		func(s *command.Session, _ []string) error {
			request, err := prepare(s)
			if errors.Is(err, errDryRun) {
				return nil
			}
			if err != nil {
				return err
			}
			bar := command.NewBar(s.Cmd.ErrOrStderr())
			status, err := s.Admin.Backups.ControlBackup(s.Ctx, request, c.Timeout, func(b wire.BackupStatus) {
				if b.PendingBytes > 0 {
					bar.Show(b.CopiedBytes, b.CopiedBytes+b.PendingBytes)
				}
			})
			if bar.End(); err != nil {
				return err
			}
			return printBackup(s, status)
		})
}

func printBackup(s *command.Session, b wire.BackupStatus) error {
	return s.Print(b, func(w *strings.Builder) error {
		writeBackup(w, b)
		return nil
	})
}

func writeBackup(w *strings.Builder, b wire.BackupStatus) {
	line := func(name, text string) { fmt.Fprintf(w, "%-12s%s\n", name, text) }
	at := func(ms int64) string { return timetext.Format(time.UnixMilli(ms)) }
	line("running", command.Cell(b.Running))
	if b.Newest == 0 {
		line("restorable", "nothing")
	} else {
		line("restorable", at(b.Oldest)+" to "+at(b.Newest))
		line("checked", lastCheck(b))
	}
	if b.RetentionMs > 0 {
		line("retention", diagnose.Duration(time.Duration(b.RetentionMs)*time.Millisecond))
	}
	if b.PendingBytes > 0 {
		line("to copy", "about "+bytesize.Format(b.PendingBytes))
	}
	if b.Error != "" {
		line("error", command.Cell(b.Error))
	}
}

// lastCheck says how long ago the bucket was seen to have all objects of the backup.
func lastCheck(b wire.BackupStatus) string {
	if b.CheckedAt == 0 {
		return `not as a whole; "gregor backup verify" does that`
	}
	ago := diagnose.Duration(max(time.Since(time.UnixMilli(b.CheckedAt)), 0)) + " ago"
	if b.LacksTiered {
		return ago + `: DAMAGED, a restore would lack tiered records; "gregor backup verify" names them`
	}
	return ago + ": the newest restore point had all its objects"
}
