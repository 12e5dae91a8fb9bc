package archive

// This file keeps older copies of a cluster away from its bucket.
//
// A copy has the cluster's id and claim. To its metadata, the original's newer objects look like failed uploads, so it would
// delete them. A lock cannot help: not all stores have conditional writes, and a copy looks exactly like a restart.
//
// Instead, the metadata has a bucket epoch, and the bucket has a marker with its name. A node raises the epoch by committing
// the next one, writing its marker, and listing the markers, in that order. A marker is therefore never ahead of the metadata
// that it comes from, whatever crashes or arrives late. A marker that the metadata does not know proves that there is another
// copy. Each controller puts a random token into its epochs, so two copies cannot pass for each other by counting equally
// far. If two raise the epoch at once, at least one of them lists the other's marker.
//
// A node lists the markers before each write. It raises the epoch before each step that older metadata must not miss: before
// it deletes uploaded segments, writes a state of the backup, or sweeps.

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// behindError says why the cluster must leave its bucket alone.
type behindError string

func (e behindError) Error() string {
	return "the cluster is behind its bucket: " + string(e) + "; see \"gregor status\""
}

var errUnconfirmed = errors.New("cannot compare the bucket with the metadata, because no controller answers")

// evidence returns why some metadata is older than what a node has seen in the bucket, or "".
type evidence func(*metadata.Image) string

// markerEvidence compares the metadata with a listing of the markers.
func markerEvidence(m backup.Markers) evidence {
	return func(image *metadata.Image) string {
		own := image.BucketEpoch()
		if own.Behind != "" {
			return own.Behind
		}
		for _, id := range m.Epochs {
			if isForeign(own, id, id == m.Newest()) {
				return "a copy of the cluster with newer or other metadata has used the bucket"
			}
		}
		for _, id := range own.Adopted.Unknown {
			if isKnown(image, id) {
				return "topic " + image.TopicByID(id.Topic).Name + " is back, but without its objects"
			}
		}
		return ""
	}
}

// isForeign reports whether a marker comes from another copy. A very old one may be a late write, unless it is the newest.
func isForeign(own metadata.BucketEpoch, id metadata.BucketEpochID, newest bool) bool {
	token, remembered := own.TokenAt(id.Number)
	isOwn := remembered && token == id.Token && id.Number <= own.Number
	switch {
	case id.Term > own.Term:
		return true
	case id.Term < own.Term:
		return newest && !isOwn && id != own.Adopted.Newest
	case !remembered && id.Number <= own.Number:
		return newest
	}
	return !isOwn
}

func isKnown(image *metadata.Image, id metadata.PartitionID) bool {
	return image.TopicByID(id.Topic).Partition(id.Partition) != nil
}

// judge continues with nil if the evidence shows nothing. Otherwise it marks the cluster as behind, but only after it has made
// sure that this node does not merely lag behind its controller.
func (w worker) judge(against evidence, done func(error)) {
	if reason := w.Image().BucketEpoch().Behind; reason != "" {
		done(behindError(reason))
		return
	}
	if against(w.Image()) == "" {
		done(nil)
		return
	}
	done = w.then(done)
	w.Controller.Barrier(func(upToDate bool) {
		if !upToDate {
			done(errUnconfirmed)
			return
		}
		w.AfterApplied(func() {
			image := w.Image()
			reason := against(image)
			if reason == "" {
				done(nil)
				return
			}
			change := metadata.BucketEpochChange{Term: image.BucketEpoch().Term, Behind: reason}
			w.do(func() {
				w.changeEpoch(change, func(error) { done(behindError(reason)) }) // the next check tries again
			})
		})
	})
}

func (w worker) changeEpoch(c metadata.BucketEpochChange, done func(error)) {
	c.Token = w.Runtime.Rand().Uint64()
	w.change(wire.ChangeBucketEpoch, c, w.then(done))
}

// listMarkers fails unless the listing has the cluster's claim, because an empty directory proves nothing.
func (e *env) listMarkers(h bucket.Home) (backup.Markers, error) {
	claim := e.Image().Archive().Claim
	m, err := backup.ListMarkers(h)
	if err == nil && !slices.Contains(m.Claims, claim) {
		err = errOtherBucket
	}
	return m, err
}

// store is like use, for work that writes. It runs the work only if the bucket has the claim and no foreign marker.
func (w worker) store(work func(bucket.Home) error, done func(error)) {
	// A directory may be unmounted meanwhile, and then takes the objects itself.
	mounted := func(h bucket.Home) error {
		err := work(h)
		if err == nil && strings.HasPrefix(w.Bucket.URL, "file:") {
			_, err = backup.ReadMarker(h, w.Image().Archive().Claim)
		}
		return err
	}
	var doubt evidence
	w.use(func(h bucket.Home) error {
		m, err := w.listMarkers(h)
		if err != nil {
			return err
		}
		if against := markerEvidence(m); against(w.Image()) != "" {
			doubt = against
			return nil
		}
		return mounted(h)
	}, unlessFailed(done, func() {
		if doubt == nil {
			done(nil)
			return
		}
		w.judge(doubt, unlessFailed(done, func() { w.use(mounted, done) }))
	}))
}

// checkMarkers continues with nil if the node may write.
func (w worker) checkMarkers(done func(error)) {
	w.store(func(bucket.Home) error { return nil }, done)
}

// unlessFailed returns a callback that passes an error to failed, and otherwise calls next.
func unlessFailed(failed func(error), next func()) func(error) {
	return func(err error) {
		if err != nil {
			failed(err)
			return
		}
		next()
	}
}

// raiseEpoch continues with nil once every copy of the metadata from before the call is behind the bucket.
func (w worker) raiseEpoch(done func(error)) {
	if err := w.health.writable(w.Image().Archive().Claim); err != nil {
		w.then(done)(err)
		return
	}
	committed := func(err error) {
		switch {
		case err == nil:
			w.publishEpoch(done)
		default:
			w.judge(markerEvidence(backup.Markers{}), func(behind error) { done(cmp.Or(behind, errUnconfirmed)) })
		}
	}
	// The check comes first, because a machine that was cloned while it ran has the same token.
	w.checkMarkers(unlessFailed(done, func() {
		w.changeEpoch(metadata.BucketEpochChange{Term: w.Image().BucketEpoch().Term}, committed)
	}))
}

// publishEpoch writes the marker of the current epoch, and deletes those that it replaces.
func (w worker) publishEpoch(done func(error)) {
	own := w.Image().BucketEpoch().ID()
	var m backup.Markers
	w.use(func(h bucket.Home) (err error) {
		if err = backup.WriteEpoch(h, own); err != nil {
			return err
		}
		m, err = w.listMarkers(h)
		if err != nil || markerEvidence(m)(w.Image()) != "" {
			return err
		}
		for _, older := range m.Epochs[:max(slices.Index(m.Epochs, own), 0)] {
			_ = backup.DeleteEpoch(h, older) // the next epoch tries again
		}
		return nil
	}, unlessFailed(done, func() {
		w.judge(markerEvidence(m), unlessFailed(done, func() {
			w.published.Store(&own)
			done(nil)
		}))
	}))
}

// contest stops the other copy as well, if that has taken the bucket from this running node without an adoption. Nothing
// shows which of the two the operator wants, and the other copy could delete what this one lists.
func (e *env) contest(h bucket.Home, m backup.Markers) error {
	own, published := e.Image().BucketEpoch(), e.published.Load()
	displaced := own.Behind != "" && published != nil && published.Term == own.Term
	sameTerm := len(m.Epochs) > 0 && m.Newest().Term == own.Term
	if !displaced || !sameTerm || slices.Contains(m.Epochs, own.ID()) {
		return nil
	}
	return backup.WriteEpoch(h, own.ID())
}
