package diagnose

import (
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// withBucket returns a healthy cluster with a tiered topic and a backup.
func withBucket() *Snapshot {
	s := healthy()
	now := s.Time.UnixMilli()
	for i := range s.Nodes {
		s.Nodes[i].Health = wire.Health{
			Bucket: &wire.BucketHealth{URL: "file:///bucket", Topics: []wire.TieredTopic{{Topic: "audit", Bytes: 1, Objects: 1},
				{Topic: "payments", Bytes: 100, Objects: 2, LagBytes: 10, LagSegments: 1, LagSince: now - 1000*int64(i)}}},
			Backup: &wire.BackupStatus{Running: true, IntervalMs: 5000, StartedAt: 1, Newest: now - 3000, Controller: i == 1}}
	}
	return s
}

func TestBucketProblems(t *testing.T) {
	now := healthy().Time
	hourAgo := now.Add(-time.Hour).UnixMilli()
	for i, c := range []struct {
		change     func(wire.Health)
		kind, want string
	}{
		{func(wire.Health) {}, "", ""},
		{func(h wire.Health) { h.Bucket.Error, h.Bucket.Topics[1].LagSince = "denied", hourAgo }, "bucket_failing", "denied"},
		{func(h wire.Health) { h.Bucket.Topics[1].LagSince = hourAgo }, "upload_behind", "warning: Node 1 is behind"},
		{func(h wire.Health) { h.Bucket.Damaged = []string{"tiered/x: it is missing"} }, "object_damaged",
			"critical: Node 1 cannot read 1 object. Consumers stop there, and a restore fails: tiered/x"},
		{func(h wire.Health) { h.Backup.Newest, h.Backup.Error = hourAgo, "no leader" }, "backup_behind", "no leader"},
		{func(h wire.Health) { h.Backup.Newest, h.Backup.StartedAt = 0, hourAgo }, "backup_behind", "60 min behind"},
		{func(h wire.Health) { h.Backup.Newest, h.Backup.StartedAt = 0, now.UnixMilli() }, "", ""},
		{func(h wire.Health) { h.Backup.Newest, h.Backup.IntervalMs = hourAgo, time.Hour.Milliseconds() }, "", ""},
		{func(h wire.Health) { h.Backup.Newest, h.Backup.Running = hourAgo, false }, "", ""},
		{func(h wire.Health) { h.Bucket.Behind, h.Backup.Newest = "of a copy", hourAgo }, "behind_bucket", "critical: The cluster is behind its bucket"},
		{func(h wire.Health) { h.Bucket.Gaps = []string{"t-0 from offset 5 to 9"} }, "tier_gap", "t-0 from offset 5 to 9"},
		{func(h wire.Health) { h.Backup.Held = true }, "restore_held", "gregor backup resume"},
	} {
		s := withBucket()
		c.change(s.Nodes[1].Health)
		if problems := s.Problems(); len(problems) == 1 && problems[0].Kind == c.kind {
			check(t, &problems[0], []string{c.want})
		} else if len(problems) > 0 || c.kind != "" {
			t.Errorf("case %d: want %q, got %v", i, c.kind, problems)
		}
	}
}

func TestBucketIsSummedOverNodes(t *testing.T) {
	if s := healthy(); s.Bucket() != nil || s.Backup() != nil || s.Tiered("payments") != nil {
		t.Error("a cluster without a bucket reports one")
	}
	s := withBucket()
	s.Nodes[1].Health.Bucket.Error = "denied"
	if got := *s.Bucket(); got != (Bucket{"file:///bucket", true, Tiered{303, 9, 30, 3, 2}}) {
		t.Errorf("bucket: %+v", got)
	}
	if got := *s.Tiered("payments"); got != (Tiered{300, 6, 30, 3, 2}) || s.Tiered("local") != nil {
		t.Errorf("topic: %+v", got)
	}
	s.Nodes[1].Health, s.Nodes[2].Health.Backup.Newest = wire.Health{}, 1
	if age := *s.Backup().AgeSeconds; age != 3 {
		t.Errorf("a node with old metadata makes the backup %v seconds old", age)
	}
}
