package daemon

import (
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
)

// bucketGrace limits how long Close waits for the bucket.
const bucketGrace = 2 * time.Second

// counting returns a runner that keeps the number of its unfinished pieces of work in pending.
func counting(run bucket.Runner, pending *atomic.Int64) bucket.Runner {
	return func(work func(bucket.Store), done func()) {
		pending.Add(1)
		run(work, func() {
			pending.Add(-1)
			done()
		})
	}
}

// Close stops the node. Even an idle node writes markers, so it also waits briefly for the requests to the bucket: the
// caller may be about to copy or remove the bucket's directory.
func (d *Daemon) Close() error {
	err := d.Host.Close()
	deadline := time.Now().Add(bucketGrace)
	for d.bucketWork.Load() > 0 && time.Now().Before(deadline) {
		time.Sleep(time.Millisecond)
	}
	return err
}
