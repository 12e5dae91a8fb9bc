package serve

// This file has what a successful "backup verify" or "restore" says about the things that it has not covered.

import (
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxBackupDelay is how much later than its interval a backup may be, as for "gregor status".
const maxBackupDelay = time.Minute

// staleness says why a backup may lack the cluster's newest records, or returns "" if it keeps up.
func staleness(b wire.BackupStatus, now time.Time) string {
	newest := time.UnixMilli(b.Newest)
	lacks := "so nothing after " + timetext.Format(newest) + " can be restored"
	switch age := now.Sub(newest); {
	case !b.Running:
		return fmt.Sprintf(`the backup is off, %s: run "gregor backup start"`, lacks)
	case age > maxBackupDelay+time.Duration(b.IntervalMs)*time.Millisecond:
		return fmt.Sprintf(`the backup is %s behind, %s: see "gregor backup status"`, diagnose.Duration(age), lacks)
	}
	return ""
}

// caveats returns what the restore of a cluster has not covered.
func (r *restore) caveats(s *backup.Snapshot) (sentences []string) {
	if n := r.leftOut.Load(); n > 0 {
		sentences = append(sentences, incompleteText(n))
	}
	if n := s.Image.ObjectCount(); n > 0 { // the store copies them, which spares a download of all tiered records
		sentences = append(sentences, fmt.Sprintf("Not checked: the contents of %s that %s copied. To find corruption, run: %s",
			command.Plural(n, "tiered object"), diagnose.Verb(n, "was", "were"), r.verifyCommand(s.Cut)))
	}
	if r.time != "" {
		return sentences
	}
	if err := new(verify).checkEnd(r.source, s.Cut); bucket.IsPermanent(err) {
		sentences = append(sentences, fmt.Sprintf("The backup had begun a later restore point, which cannot be restored: %v.", err))
	} else if err != nil {
		sentences = append(sentences, fmt.Sprintf("Not checked: whether a later restore point is missing: %v.", err))
	}
	return sentences
}

func incompleteText(leftOut int64) string {
	return fmt.Sprintf(`The restore is incomplete: see the %s with "left out" on standard error.`, command.Plural(leftOut, "line"))
}

// verifyCommand returns the command that checks what a restore of a cut has read or copied.
func (r *restore) verifyCommand(c backup.Cut) string {
	words := []string{"backup", "verify", "--from", r.from, "--cluster", r.source.Cluster}
	if r.keyFile != "" {
		words = append(words, "--bucket-key", r.keyFile)
	}
	if c != r.cuts[len(r.cuts)-1] {
		words = append(words, "--all")
	}
	return diagnose.Command(words...)
}
