package archive

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

// A step repeats a failed write for persistTime, because giving up would leave its finished packs unused.
const (
	persistTime                  = time.Minute
	firstBackoff, longestBackoff = 100 * time.Millisecond, 2 * time.Second
)

// persist repeats a write of the backup while wanted returns true. Both attempt and done continue on the worker's loop.
func (w worker) persist(wanted func() bool, attempt func(done func(error)), done func(error)) {
	left, pause := persistTime, firstBackoff
	var try func()
	try = func() {
		began := w.Runtime.Now()
		attempt(func(err error) {
			_, behind := err.(behindError)
			mayPass := err != nil && !behind && err != errUnconfirmed && !errors.Is(err, errOtherBucket)
			if left -= pause + w.Runtime.Now().Sub(began).Abs(); !mayPass || left < 0 {
				done(err)
				return
			}
			w.stats.Backups.Errors.Add(1)
			w.health.note(writing, err)
			w.after(pause, func() {
				if !wanted() {
					done(err)
					return
				}
				try()
			})
			pause = backoff.Double(pause, firstBackoff, longestBackoff)
		})
	}
	try()
}

// surely runs a read, and calls an object missing or damaged only if the bucket and the key are right. In a directory that
// is not mounted, every object is missing, and with another key, every object fails its check.
func (e *env) surely(h bucket.Home, read func() error) error {
	if err := read(); !bucket.IsPermanent(err) {
		return err
	}
	if err := e.vouch(h); err != nil {
		return err
	}
	err := read() // the directory may have been mounted in between
	if bucket.IsPermanent(err) {
		if doubt := e.vouch(h); doubt != nil {
			return doubt
		}
	}
	return err
}

// vouch returns an error unless the bucket has the cluster's marker, for this node's key. The error is never permanent.
func (e *env) vouch(h bucket.Home) error {
	marker, err := backup.ReadMarker(h, e.Image().Archive().Claim)
	switch {
	case errors.Is(err, bucket.ErrMissing):
		return errOtherBucket
	case err != nil:
		return fmt.Errorf("cannot read the marker: %v", err)
	}
	return h.Key.Match(marker.Key)
}
