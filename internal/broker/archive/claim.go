package archive

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
)

// claimRetry is the delay after a check that has not found the cluster's claim.
const claimRetry = time.Second

// probesDir holds the objects with which nodes try the bucket.
const probesDir = "probes/"

// claimer checks that the node's bucket works, and is the one that the cluster uses.
type claimer struct {
	worker
	tried bool // the node has all permissions that it needs
}

var errOtherBucket = errors.New("this is not the bucket that the cluster uses: give all nodes the same --bucket, and check that it is mounted")

func (c *claimer) check() {
	image := c.Image()
	a, token := image.Archive(), fmt.Sprintf("%016x", c.Runtime.Rand().Uint64())
	mayClaim, tried, found := c.Active() && image.ObjectCount() == 0 && !a.Running, c.tried, ""
	c.use(func(h bucket.Home) error {
		if !tried {
			if err := bucket.Try(h.Store, h.Path(probesDir), token); err != nil {
				return err
			}
			tried = true
		}
		marker, err := backup.ReadMarker(h)
		switch {
		case errors.Is(err, bucket.ErrMissing) && mayClaim:
			marker, err = backup.Marker{Claim: claimOf(c.Bucket), Key: h.Key.Fingerprint()}, backup.WriteMarker(h, claimOf(c.Bucket))
		case errors.Is(err, bucket.ErrMissing) && a.Claim == "":
			return nil // the controller's node is about to claim it
		case errors.Is(err, bucket.ErrMissing):
			return fmt.Errorf("%w (%w)", errOtherBucket, err)
		}
		if err = cmp.Or(err, h.Key.Match(marker.Key)); err == nil {
			found = marker.Claim
		}
		return err
	}, func(err error) {
		if c.tried = tried; found == "" || found == a.Claim || !mayClaim {
			c.checked(found, err)
			return
		}
		a.Claim, a.LastCut, a.Oldest, a.Newest = found, "", 0, 0
		c.changeArchive(a, c.then(func(error) { c.checked(found, nil) }))
	})
}

// claimOf returns the claim for a new bucket. It is not random, so that a late write of a marker changes nothing.
func claimOf(b *Bucket) string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(b.URL))) }

func (c *claimer) checked(found string, err error) {
	claim, wait := c.Image().Archive().Claim, c.interval()
	if found != "" && claim != "" && found != claim {
		err = errOtherBucket
	}
	c.health.note(checking, err)
	if c.health.change(func() { c.health.claim = found }); c.health.writable(claim) != nil {
		wait = min(wait, claimRetry)
	}
	c.after(wait, c.check)
}
