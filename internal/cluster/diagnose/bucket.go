package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// maxUploadLag is how long a segment may wait for its upload.
	maxUploadLag = 10 * time.Minute
	// maxBackupDelay is how much later than its interval a backup may be.
	maxBackupDelay = time.Minute
)

// bucketProblems reports what is wrong with tiered storage and the backup.
func (s *Snapshot) bucketProblems() (problems []*Problem) {
	add := func(p *Problem, cause string, remedy Remedy) {
		p.Cause, problems = cause, append(problems, p)
		p.remedy(remedy)
	}
	for i := range s.Nodes {
		n := &s.Nodes[i]
		b, name := cmp.Or(n.Health.Bucket, new(wire.BucketHealth)), fmt.Sprintf("Node %d ", n.ID)
		late := func(t wire.TieredTopic) bool {
			return t.LagSince > 0 && s.Time.Sub(time.UnixMilli(t.LagSince)) > maxUploadLag
		}
		if b.Error != "" {
			add(s.problem("bucket_failing", Warning, NodeSubject(n.ID), name, "cannot use its bucket", ""),
				"Records stay on its disks, and those in the bucket may be unreadable: "+Clip(b.Error, 400)+".",
				Remedy{Text: "Try the bucket on that node's machine.", Command: Command("doctor", "--bucket", b.URL)})
		} else if slices.ContainsFunc(b.Topics, late) {
			add(s.problem("upload_behind", Warning, NodeSubject(n.ID), name, "is behind with its uploads", ""),
				"Segments have waited for more than "+Duration(maxUploadLag)+", and stay on its disks.",
				Remedy{Text: "Check the bandwidth to the bucket, and remote.log.manager.copy.max.bytes.per.second."})
		}
		if len(b.Damaged) > 0 {
			add(s.problem("object_damaged", Critical, NodeSubject(n.ID), name, "cannot read "+Count(len(b.Damaged), "object"), ""),
				"Consumers stop there: "+strings.Join(b.Damaged, "; ")+".",
				Remedy{Text: "Put the object back, or give up the partition's records up to its end with \"gregor topic trim\"."})
		}
	}
	backup := s.backupStatus()
	cluster, age := Subject{"cluster", ""}, s.Time.Sub(time.UnixMilli(max(backup.Newest, backup.StartedAt)))
	if backup.Running && age > maxBackupDelay+time.Duration(backup.IntervalMs)*time.Millisecond {
		add(s.problem("backup_behind", Warning, cluster, "The backup is ", Duration(age)+" behind", ""),
			"Newer records cannot be restored: "+Clip(cmp.Or(backup.Error, "it is still copying"), 400)+".",
			Remedy{Text: "Watch its progress.", Command: Command("backup", "status")})
	}
	if backup.Held {
		add(s.problem("restore_held", Warning, cluster, "Retention and connectors ", "are paused", ""), "The cluster was restored from a backup.",
			Remedy{Text: "Resume once the old cluster is gone for good.", Command: Command("backup", "resume")})
	}
	return problems
}
