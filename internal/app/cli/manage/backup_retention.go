package manage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/service/loss"
)

// retentionFlag is the value of "backup start --retention". It keeps the text, because "6m" may have been meant as months.
type retentionFlag struct {
	command.Duration
	text string
}

func (r *retentionFlag) Set(text string) error {
	r.text = text
	return r.Duration.Set(text)
}

func (r *retentionFlag) milliseconds() int64 { return time.Duration(r.Duration).Milliseconds() }

// checkUnit refuses minutes that may have been meant as months, if the backup has kept its moments for longer so far.
// Otherwise, nothing is lost at once, and it warns.
func (r *retentionFlag) checkUnit(s *command.Session) error {
	n := timetext.Months(r.text)
	if n == 0 {
		return nil
	}
	spellings := fmt.Sprintf("for months, use %dd; for minutes, use %dmin", timetext.DaysIn(n), n)
	status, err := s.Admin.Backups.Backup(s.Ctx)
	if err != nil {
		return fmt.Errorf("check whether --retention %s means months (%s): %w", r.text, spellings, err)
	}
	if status.RetentionMs > r.milliseconds() {
		return command.WrongUsage("--retention %s counts minutes, and would delete restore points that are now kept for %s: %s",
			r.text, diagnose.Duration(time.Duration(status.RetentionMs)*time.Millisecond), spellings)
	}
	s.Notice("warning: --retention %s counts minutes: %s", r.text, spellings)
	return nil
}

// errDryRun ends a backup command that has printed what it would do.
var errDryRun = errors.New("dry run")

// approve names the moments that the retention gives up, and asks.
func (r *retentionFlag) approve(s *command.Session, g *guard) error {
	var report loss.Report
	if r.Duration > 0 {
		report = g.surveyor(s).BackupRetention(s.Ctx, time.Duration(r.Duration))
	}
	if stop, err := g.stops(s, report); stop {
		return cmp.Or(err, errDryRun)
	}
	g.show(s.Cmd, report, loss.Will)
	return nil
}
