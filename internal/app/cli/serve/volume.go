package serve

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gregorhq/gregor/internal/base/vfs"
)

// This file measures a volume for "gregor doctor". It writes as the journal does: over blocks that exist, past the page
// cache, and with a sync after each write.

const (
	// The latency is the median of latencyWrites writes, or of those that fit into latencyTime.
	latencyWrites = 30
	latencyTime   = time.Second
	// volumeFileSize is the space that the measurements of the limits take.
	volumeFileSize = 32 << 20
	largeWrite     = 1 << 20
)

// pressure is a load that reaches one limit of a volume. It ends after its writes or its time, whichever comes first.
type pressure struct {
	writers, size, writes int
	stride                int64 // between the positions of consecutive writes
	time                  time.Duration
}

var (
	forFilling   = pressure{writers: 1, size: largeWrite, stride: largeWrite, writes: volumeFileSize / largeWrite, time: time.Second}
	forBandwidth = pressure{writers: 8, size: largeWrite, stride: largeWrite, writes: 256, time: time.Second}
	// The gaps keep the kernel and the volume from merging requests.
	forRequests = pressure{writers: 32, size: vfs.DirectBlock, stride: 17 * vfs.DirectBlock, writes: 5000, time: time.Second}
)

// volumeProbe is a temporary file on a volume.
type volumeProbe struct {
	file vfs.File
	data []byte // random, because some file systems compress
}

// openVolumeProbe creates the file. It has no name afterwards, so a command that is killed leaves nothing behind.
func openVolumeProbe(dir string) (*volumeProbe, error) {
	named, err := os.CreateTemp(dir, ".doctor-*")
	if err != nil {
		return nil, fmt.Errorf("cannot write to %s: %w", dir, errors.Unwrap(err))
	}
	defer os.Remove(named.Name())
	defer named.Close()
	file, err := vfs.OS(false).Open(named.Name())
	if err != nil {
		return nil, err
	}
	p := &volumeProbe{file: file, data: vfs.Aligned(make([]byte, largeWrite+vfs.DirectBlock))}
	rand.Read(p.data)
	if err := p.write(vfs.DirectBlock, 0); err != nil { // the first direct write needs the name
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *volumeProbe) close() { _ = p.file.Release() } // its data is not needed

func (p *volumeProbe) write(size int, position int64) error {
	if err := vfs.WriteDirect(p.file, p.data[:size], position); err != nil {
		return err
	}
	return p.file.Sync()
}

// latency times small writes, one at a time. A running node does not notice them.
func (p *volumeProbe) latency() (median, worst time.Duration, err error) {
	var times []time.Duration
	for start := time.Now(); len(times) == 0 || len(times) < latencyWrites && time.Since(start) < latencyTime; {
		began := time.Now()
		if err := p.write(vfs.DirectBlock, 0); err != nil {
			return 0, 0, err
		}
		times = append(times, max(time.Since(began).Round(10*time.Microsecond), 10*time.Microsecond))
	}
	slices.Sort(times)
	return times[len(times)/2], times[len(times)-1], nil
}

// limits returns the bytes and the requests that the volume takes per second. It saturates the volume for up to three
// seconds.
func (p *volumeProbe) limits(ctx context.Context) (bandwidth, requests float64, err error) {
	filled, _, err := p.press(ctx, forFilling, volumeFileSize)
	if err != nil {
		return 0, 0, err
	}
	size := filled * largeWrite
	_, largeWrites, err := p.press(ctx, forBandwidth, size)
	if err != nil {
		return 0, 0, err
	}
	_, requests, err = p.press(ctx, forRequests, size)
	return largeWrites * largeWrite, requests, err
}

// press writes to the first fileSize bytes, at least once for each writer. It returns the number of writes and their rate.
func (p *volumeProbe) press(ctx context.Context, load pressure, fileSize int64) (writes int64, perSecond float64, err error) {
	var begun atomic.Int64
	writers, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	for range load.writers {
		writers.Go(func() error {
			for ctx.Err() == nil {
				n := begun.Add(1)
				if err := p.write(load.size, (n-1)*load.stride%fileSize); err != nil {
					return err
				}
				if n >= int64(load.writes) || time.Since(start) >= load.time {
					return nil
				}
			}
			return ctx.Err()
		})
	}
	err = writers.Wait()
	return begun.Load(), float64(begun.Load()) / time.Since(start).Seconds(), err
}
