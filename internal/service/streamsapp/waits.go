package streamsapp

import (
	"encoding/base64"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregorhq/gregor/internal/service/manifest"
)

// waitOf returns the wait that a Go application has noted in a commit, or an empty task.
func waitOf(offset int64, metadata string) (task string, since time.Time) {
	const versionAndTime = 9
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) <= versionAndTime {
		return "", time.Time{}
	}
	r, entries := kbin.Reader{Src: b[versionAndTime:]}, map[string]int64{}
	for n := r.Int32(); n > 0 && r.Ok(); n-- {
		name := string(r.Bytes())
		entries[name] = r.Int64()
	}
	millis, id := entries[manifest.WaitSinceEntry], entries[manifest.WaitTaskEntry]
	if !r.Ok() || millis <= 0 || entries[manifest.OffsetEntry] != offset {
		return "", time.Time{}
	}
	return fmt.Sprintf("%d_%d", id>>32, int32(id)), time.UnixMilli(millis)
}

// Waits has the tasks that are behind, such as 0_3, and since when the records or windows of others wait for each. That is by
// the waiting instance's clock, and means nothing once the application has stopped.
type Waits map[string]time.Time

// Add adds the wait of a commit, if it has one.
func (all Waits) Add(offset int64, metadata string) {
	task, since := waitOf(offset, metadata)
	if earlier, known := all[task]; task != "" && (!known || since.Before(earlier)) {
		all[task] = since
	}
}
