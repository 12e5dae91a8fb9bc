package loss

import (
	"context"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/timetext"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// BackupRetention returns the moments that the backup gives up at once with a new retention.
func (s Surveyor) BackupRetention(ctx context.Context, retention time.Duration) Report {
	const of, why = "the backup", "their objects are deleted from the bucket"
	ctx, cancel := context.WithTimeout(ctx, s.Patience)
	defer cancel()
	status, err := s.Admin.Backups.Backup(ctx)
	if err != nil {
		r := Irreversible(of, "the restore points that are older than "+duration(retention.Milliseconds()), why)
		r[0].skip("whether it has any", admin.Reason(err))
		return r
	}
	oldest := time.Now().Add(-retention).UnixMilli()
	if retention.Milliseconds() >= status.RetentionMs || status.Oldest == 0 || status.Oldest >= oldest {
		return nil
	}
	at := func(ms int64) string { return timetext.Format(time.UnixMilli(ms)) }
	return Irreversible(of, fmt.Sprintf("the restore points from %s to %s", at(status.Oldest), at(min(oldest, status.Newest))), why,
		fmt.Sprintf("its retention goes from %s to %s", duration(status.RetentionMs), duration(retention.Milliseconds())))
}
