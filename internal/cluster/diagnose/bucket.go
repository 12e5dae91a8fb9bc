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
	behind := ""
	for i := range s.Nodes {
		n := &s.Nodes[i]
		b, name := cmp.Or(n.Health.Bucket, new(wire.BucketHealth)), fmt.Sprintf("Node %d ", n.ID)
		late := func(t wire.TieredTopic) bool {
			return t.LagSince > 0 && s.Time.Sub(time.UnixMilli(t.LagSince)) > maxUploadLag
		}
		behind = cmp.Or(behind, b.Behind)
		if b.Error != "" {
			add(s.problem("bucket_failing", Warning, NodeSubject(n.ID), name, "cannot use its bucket", ""),
				"Records stay on its disks, and those in the bucket may be unreadable: "+Clip(b.Error, 400)+".",
				Remedy{Text: "Try the bucket on that node's machine.", Command: Command("doctor", "--bucket", b.URL)})
		} else if b.Behind == "" && slices.ContainsFunc(b.Topics, late) {
			add(s.problem("upload_behind", Warning, NodeSubject(n.ID), name, "is behind with its uploads", ""),
				"Segments have waited for more than "+Duration(maxUploadLag)+", and stay on its disks.",
				Remedy{Text: "Check the bandwidth to the bucket, and remote.log.manager.copy.max.bytes.per.second."})
		}
		if len(b.Gaps) > 0 {
			add(s.problem("tier_gap", Critical, NodeSubject(n.ID), name, "lacks records between the tiers", ""),
				"Consumers stop there: "+strings.Join(b.Gaps, "; ")+".",
				Remedy{Text: "Adopt their objects. If the bucket has none, give up the records up to the end of the gap with \"gregor topic trim\".",
					Command: Command("backup", "adopt")})
		}
		if len(b.Damaged) > 0 {
			add(s.problem("object_damaged", Critical, NodeSubject(n.ID), name, "cannot read "+Count(len(b.Damaged), "object"), ""),
				"Consumers stop there, and a restore fails: "+strings.Join(b.Damaged, "; ")+".",
				Remedy{Text: "Put the object back, or give up the partition's records up to its end with \"gregor topic trim\"."})
		}
	}
	backup := s.backupStatus()
	cluster, age := Subject{"cluster", ""}, s.Time.Sub(time.UnixMilli(max(backup.Newest, backup.StartedAt)))
	if behind != "" {
		add(s.problem("behind_bucket", Critical, cluster, "The cluster ", "is behind its bucket", ""),
			"Uploads, deletions and the backup have stopped, because "+Clip(behind, 400)+".",
			Remedy{Text: "If this is a rehearsal or a clone, stop it. If it is the cluster to keep, stop all other copies, and adopt the bucket.",
				Command: Command("backup", "adopt")})
	} else if backup.Running && age > maxBackupDelay+time.Duration(backup.IntervalMs)*time.Millisecond {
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
