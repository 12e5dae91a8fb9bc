package archive

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// claimRetry is the delay after a check that has not found the cluster's claim.
const claimRetry = time.Second

// probesDir holds the objects with which nodes try the bucket.
const probesDir = "probes/"

// claimer checks that the node's bucket works, and is the one that the cluster uses.
type claimer struct {
	worker
	unlisted *atomic.Pointer[map[metadata.PartitionID]int64] // that of replica.Remote
	tried    bool                                            // the node has all permissions that it needs
	passed   bool                                            // the last check has found the claim
}

var errOtherBucket = errors.New("this is not the bucket that the cluster uses: give all nodes the same --bucket, " +
	"and check that it is mounted; " + forgetAdvice)

// check makes sure that the cluster is not behind the bucket, before it tries or claims it.
func (c *claimer) check() {
	image := c.Image()
	var markers backup.Markers
	var found survey
	needsSurvey := !c.passed && image.BucketEpoch().Behind == ""
	failed := func(err error) { c.checked("", err) }
	c.use(func(h bucket.Home) (err error) {
		if markers, err = backup.ListMarkers(h); err != nil {
			return err
		}
		if needsSurvey && len(markers.Epochs) == 0 && len(markers.Claims) > 0 {
			if found, err = takeSurvey(h, image); err != nil {
				return err
			}
			return found.describeNext(h)
		}
		return cmp.Or(c.contest(h, markers), c.findUnlisted(h, image, markers))
	}, unlessFailed(failed, func() {
		against := func(image *metadata.Image) string {
			return cmp.Or(markerEvidence(markers)(image), c.surveyEvidence(found)(image))
		}
		c.judge(against, func(err error) {
			switch {
			case err == nil:
				c.checkClaim()
			case err == errUnconfirmed: // the bucket is not to blame, and each write checks again
				c.rest(claimRetry)
			default:
				failed(err)
			}
		})
	}))
}

// findUnlisted tells the replicas of a cluster that is behind which partitions have newer objects. It lists the bucket once.
func (c *claimer) findUnlisted(h bucket.Home, image *metadata.Image, markers backup.Markers) error {
	if image.BucketEpoch().Behind == "" {
		c.unlisted.Store(nil)
		return nil
	}
	mounted := len(markers.Claims) > 0
	if c.unlisted.Load() != nil || !mounted {
		return nil
	}
	found, err := takeSurvey(h, image)
	if err == nil {
		c.unlisted.Store(&found.newerFrom)
	}
	return err
}

func (c *claimer) checkClaim() {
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
		marker, err := backup.ReadMarker(h, a.Claim)
		claim, missing, otherKey := a.Claim, errors.Is(err, bucket.ErrMissing), h.Key.Match(marker.Key)
		switch {
		case mayClaim && (missing || err == nil && otherKey != nil && a.Newest == 0):
			claim, err = token, backup.WriteMarker(h, token)
		case a.Claim == "":
			return nil // the controller's node is about to claim it
		case missing:
			err = fmt.Errorf("%w (%w)", errOtherBucket, err)
		case err == nil:
			err = otherKey
		}
		if err == nil {
			found = claim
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

func (c *claimer) checked(found string, err error) {
	c.passed = found != ""
	c.health.note(checking, err)
	c.health.change(func() { c.health.claim = found })
	c.rest(c.interval())
}

// rest waits for the next check, which is soon if the node has not found the current claim.
func (c *claimer) rest(left time.Duration) {
	c.after(min(left, claimRetry), func() {
		image := c.Image()
		if left <= claimRetry || c.health.writable(image.Archive().Claim) != nil || image.BucketEpoch().Behind != "" {
			c.check()
		} else {
			c.rest(left - claimRetry)
		}
	})
}
