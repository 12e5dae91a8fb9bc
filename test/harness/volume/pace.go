package volume

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"time"
)

// The terms of a Cloud device, which are those of an entry-level network SSD. Requests overlap. Each takes Latency, or
// longer if it has to wait for one of the two budgets, which reads and writes share.
const (
	Latency           = time.Millisecond
	BytesPerSecond    = 125_000_000
	RequestsPerSecond = 3000

	requestSize = 256 << 10             // a request counts once for each such piece that it begins
	savings     = 20 * time.Millisecond // how much of its budgets an idle device can save up

	// dirtyLimit is how many bytes the page cache may hold back from the device. With the kernel's default, which is
	// gigabytes, a program that never syncs would need minutes to slow down to the pace that it can keep.
	dirtyLimit = 256_000_000
)

type direction int

const (
	reading direction = iota
	writing
)

// Traffic counts requests as the budget does: a large one counts several times.
type Traffic struct{ Bytes, Requests int64 }

// Usage is what a Cloud device has been asked to do since it was created.
type Usage struct{ Read, Written Traffic }

// BudgetSince returns for how long the fuller of the two budgets has to last to cover the requests since an earlier usage.
func (u Usage) BudgetSince(earlier Usage) time.Duration {
	bytes := u.Read.Bytes + u.Written.Bytes - earlier.Read.Bytes - earlier.Written.Bytes
	requests := u.Read.Requests + u.Written.Requests - earlier.Read.Requests - earlier.Written.Requests
	return max(time.Duration(bytes)*(time.Second/BytesPerSecond), time.Duration(requests)*(time.Second/RequestsPerSecond))
}

// pace decides when the requests of a Cloud device complete.
type pace struct {
	mu              sync.Mutex
	bytes, requests budget
	usage           Usage
}

// budget is the time until which earlier requests have used up an allowance.
type budget struct{ spentUntil time.Time }

// spend takes cost from the budget, and returns the time at which the budget covers it.
func (b *budget) spend(now time.Time, cost time.Duration) time.Time {
	b.spentUntil = latest(b.spentUntil, now.Add(-savings)).Add(cost)
	return b.spentUntil
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// admit accounts for a request that arrives now, and returns the time at which it completes.
func (p *pace) admit(now time.Time, d direction, size int) time.Time {
	requests := (size + requestSize - 1) / requestSize
	p.mu.Lock()
	defer p.mu.Unlock()
	traffic := &p.usage.Read
	if d == writing {
		traffic = &p.usage.Written
	}
	traffic.Bytes += int64(size)
	traffic.Requests += int64(requests)
	transferred := p.bytes.spend(now, time.Duration(size)*time.Second/BytesPerSecond)
	served := p.requests.spend(now, time.Duration(requests)*time.Second/RequestsPerSecond)
	return latest(now.Add(Latency), latest(transferred, served))
}

// usage is zero for a device with a cache.
func (d *Device) usage() Usage {
	if d.pace == nil {
		return Usage{}
	}
	d.pace.mu.Lock()
	defer d.pace.mu.Unlock()
	return d.pace.usage
}

// usageFileName names the file beside the device's backing file that contains its Usage as JSON.
const usageFileName = "usage"

// deviceDir returns where the files of the device are whose file system is mounted on dir.
func deviceDir(dir string) string { return dir + ".device" }

// ReadUsage returns the usage of the volume that is mounted on dir. Another process may serve it.
func ReadUsage(dir string) (u Usage, err error) {
	text, err := os.ReadFile(filepath.Join(deviceDir(dir), usageFileName))
	if err == nil {
		err = json.Unmarshal(text, &u)
	}
	if err != nil {
		return u, fmt.Errorf("read the usage of volume %s: %w", dir, err)
	}
	return u, nil
}
