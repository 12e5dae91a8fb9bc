package manage

import (
	"fmt"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/app/cli/command"
	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// writeBucket writes the lines about tiered storage and the backup, if the cluster has either.
func (s clusterStatus) writeBucket(w *strings.Builder) {
	if b := s.Bucket; b != nil {
		failing := ""
		if b.Failing {
			failing = " (failing)"
		}
		fmt.Fprintf(w, "bucket      %s%s\ntiered      %s\n", strings.Map(command.Printable, b.URL), failing, tieredText(b.Tiered))
	}
	if s.Bucket != nil || s.Backup != nil {
		fmt.Fprintf(w, "backup      %s\n", backupText(s.Backup))
	}
}

func tieredText(t diagnose.Tiered) string {
	text := bytesize.Format(t.Bytes) + " in the bucket"
	if t.LagSegments == 0 {
		return text + ", nothing to upload"
	}
	return fmt.Sprintf("%s, %s to upload (waiting for %s)", text, bytesize.Format(t.LagBytes), ageText(t.LagSeconds))
}

func backupText(b *diagnose.Backup) string {
	if b == nil {
		return "off"
	}
	state := "stopped"
	if b.Running {
		state = "running"
	}
	if b.AgeSeconds == nil {
		return state + ", nothing to restore"
	}
	return state + ", " + ageText(*b.AgeSeconds) + " old"
}

func ageText(seconds float64) string {
	return diagnose.Duration(time.Duration(seconds * float64(time.Second)))
}
