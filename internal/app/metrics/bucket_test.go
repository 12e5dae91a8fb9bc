package metrics_test

import (
	"regexp"
	"testing"

	"github.com/gregorhq/gregor/internal/app/apptest"
)

func TestBucketIsMeasured(t *testing.T) {
	t.Parallel()
	b, _ := apptest.StartTiered(t, "old")
	lacks(b, "GET /metrics", "gregor_backup_age_seconds")
	b.Search("old", "")
	b.BackUp()
	page := b.Want("GET /metrics", "", "gregor_bucket_failing 0", "gregor_backup_age_seconds", `gregor_bucket_errors_total{use="copy"} 0`)
	for _, name := range []string{`bucket_requests_total{use="copy"}`, `bucket_bytes_total{use="fetch"}`, `bucket_bytes_total{use="backup"}`,
		`topic_remote_bytes{topic="old"}`, `topic_remote_objects{topic="old"}`, "bucket_cache_bytes", "backup_running", "backup_cuts_total"} {
		if !regexp.MustCompile("\ngregor_" + regexp.QuoteMeta(name) + " [1-9]").MatchString(page) {
			t.Errorf("gregor_%s is missing or zero", name)
		}
	}
}

func TestNodeWithoutBucketHasNoBucketMetrics(t *testing.T) {
	t.Parallel()
	b := apptest.StartConsole(t)
	b.Fill("orders", 3)
	lacks(b, "GET /metrics?names=strimzi,confluent", "gregor_bucket_", "gregor_backup_", "upload_lag", "_remote")
}
