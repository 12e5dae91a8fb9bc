package archive

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// forgetAdvice is the way out of each refusal that a lost bucket causes.
const forgetAdvice = "if the bucket is lost for good, run \"gregor backup forget\""

// forget declares the bucket lost, unless this node can still use it. It runs on the active controller's node.
func (s *Service) forget(c wire.BackupCommand, answer func(wire.Outcome, error)) {
	e, image := s.env, s.env.Image()
	notes := lossOf(image)
	commit := func(why error) {
		switch {
		case len(notes) == 0:
			answer(wire.Outcome{}, nil)
		case why == nil:
			answer(wire.Outcome{}, kafka.Errorf(kafka.InvalidConfig, "the bucket is not lost: %s has this cluster's marker", e.Bucket.URL))
		case c.DryRun:
			answer(wire.Outcome{Messages: append(notes, "the bucket counts as lost because "+why.Error())}, nil)
		default:
			e.change(wire.DropBucket, metadata.BucketLoss{Claim: image.Archive().Claim, At: e.now()}, func(err error) {
				answer(wire.Outcome{Messages: notes}, err)
			})
		}
	}
	if s.Remote == nil {
		commit(errors.New("the node runs without --bucket"))
		return
	}
	s.adopter.do(func() {
		s.adopter.use(func(h bucket.Home) error {
			err := e.vouch(h)
			if err == errOtherBucket {
				return fmt.Errorf("%s lacks the cluster's marker", e.Bucket.URL)
			}
			return err
		}, commit)
	})
}

// lossOf says what the cluster gives up with its bucket.
func lossOf(image *metadata.Image) (notes []string) {
	for t := range image.Topics {
		objects, bytes := int64(0), int64(0)
		for _, p := range t.Partitions {
			list := image.Tier(metadata.PartitionID{Topic: t.ID, Partition: p.Number})
			objects, bytes = objects+list.Objects, bytes+list.Bytes
		}
		if objects > 0 {
			notes = append(notes, fmt.Sprintf("topic %s keeps only the records on the disks, and gives up %d objects with %d bytes", t.Name, objects, bytes))
		}
	}
	notes = clipNotes(notes)
	switch a := image.Archive(); {
	case a.Newest != 0:
		last := time.UnixMilli(a.Newest).UTC().Format("2006-01-02T15:04:05.000Z")
		notes = append(notes, "the backup is off, and its restore points up to "+last+" are given up")
	case a.Running:
		notes = append(notes, "the backup is off")
	case a.Claim != "" && len(notes) == 0:
		notes = append(notes, "the cluster no longer looks for the bucket, of which it needs nothing")
	}
	return notes
}
