package archive

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/route"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// adoptPoll is how often an adoption asks a leader whether it is done.
	adoptPoll = 20 * time.Millisecond
	// maxNotes limits each kind of line in the outcome of an adoption.
	maxNotes = 200
)

// adopter makes a cluster the owner of a bucket that it is behind. It works on the active controller's node.
type adopter struct {
	worker
	last *adoption
}

// adoption is one command. It first asks the leaders what they would do, so that a refusal changes nothing. The cluster stays
// behind until the last commit, so an adoption that fails can be repeated.
type adoption struct {
	worker
	command wire.BackupCommand
	outcome *wire.Outcome // nil until it has ended

	epoch      metadata.BucketEpoch
	claim      string
	survey     survey
	partitions []metadata.PartitionID // whose lists differ from the bucket
	notes      []string
	conflicts  []string
}

// execute starts a command, or reports on it. It runs on the loop.
func (d *adopter) execute(c wire.BackupCommand) wire.Outcome {
	switch {
	case d.last != nil && d.last.outcome == nil:
	case d.last != nil && d.last.command == c:
		return *d.last.outcome
	default:
		d.last = &adoption{worker: d.worker, command: c, epoch: d.Image().BucketEpoch()}
		d.use(d.last.list, d.last.next(d.last.preview))
	}
	return wire.Outcome{Again: true}
}

func (a *adoption) next(f func()) func(error) { return unlessFailed(a.end, f) }

func (a *adoption) end(err error) {
	if err != nil {
		a.outcome = &wire.Outcome{Error: err.Error()}
		return
	}
	a.outcome = &wire.Outcome{Messages: slices.Concat(clipNotes(a.notes), clipNotes(a.conflicts))}
}

func clipNotes(notes []string) []string {
	if len(notes) <= maxNotes {
		return notes
	}
	return append(notes[:maxNotes:maxNotes], fmt.Sprintf("and %d more", len(notes)-maxNotes))
}

// list finds the claim and the objects. Metadata without objects may be older than the claim, and then takes the bucket's.
func (a *adoption) list(h bucket.Home) error {
	image := a.Image()
	m, err := backup.ListMarkers(h)
	if err != nil {
		return err
	}
	a.claim = image.Archive().Claim
	switch {
	case slices.Contains(m.Claims, a.claim):
	case image.ObjectCount() > 0 || len(m.Claims) == 0 && image.Archive().Running:
		return errOtherBucket
	case len(m.Claims) == 0:
		a.claim = ""
		return nil
	default:
		a.claim = m.Claims[0]
	}
	marker, err := backup.ReadMarker(h, a.claim)
	if err = cmp.Or(err, h.Key.Match(marker.Key)); err != nil {
		return err
	}
	a.epoch.Behind = markerEvidence(m)(a.Image())
	a.survey, err = takeSurvey(h, image)
	return err
}

func (a *adoption) preview() {
	image := a.Image()
	image.Topics(func(t *metadata.Topic) bool {
		for _, p := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: p.Number}
			if count := a.survey.counts[id]; count.unlisted > 0 || count.listed < image.Tier(id).Objects {
				a.partitions = append(a.partitions, id)
			}
		}
		return true
	})
	a.askLeaders(a.partitions, true, func() {
		if a.epoch.Behind == "" && len(a.notes) == 0 {
			a.end(nil)
			return
		}
		a.noteCluster()
		switch {
		case a.command.DryRun:
			a.end(nil)
		case len(a.conflicts) > 0 && !a.command.Discard:
			a.end(errors.New("nothing was changed: " + a.conflicts[0]))
		default:
			a.changeEpoch(metadata.BucketEpochChange{Term: a.epoch.Term, Behind: "an adoption has not finished"}, a.next(a.adoptBackup))
		}
	})
}

// noteCluster puts the notes that concern no single partition before the others.
func (a *adoption) noteCluster() {
	notes := []string{"this cluster owns the bucket, and all other copies of it stop writing and deleting there"}
	if newest := a.survey.progress.Newest; newest.Complete {
		notes = append(notes, "the backup keeps its restore points up to "+newest.Time().UTC().Format("2006-01-02T15:04:05.000Z")+
			" until they expire; later ones have this cluster's records only")
	}
	for _, id := range a.survey.unknown(a.Image()) {
		notes = append(notes, fmt.Sprintf("the objects of unknown partitions in tiered/%x/ stay; if \"gregor topic adopt\" has their logs, run that first", id.Topic[:]))
	}
	a.notes = append(notes, a.notes...)
}

// askLeaders has some partitions adopted, one after the other.
func (a *adoption) askLeaders(left []metadata.PartitionID, dryRun bool, done func()) {
	image := a.Image()
	for len(left) > 0 && !isKnown(image, left[0]) {
		left = left[1:]
	}
	if len(left) == 0 {
		done()
		return
	}
	id := left[0]
	name, leader := partitionName(image, id), image.TopicByID(id.Topic).Partition(id.Partition).Leader
	request := listRequest{Ticket: a.command.Ticket, Partition: id, Claim: a.claim, DryRun: dryRun, Discard: a.command.Discard,
		OnlyGaps: a.epoch.Behind == ""}
	answered := func(r listResult, err error) {
		switch {
		case errors.Is(err, kafka.UnsupportedVersion):
			a.end(fmt.Errorf("upgrade node %d first", leader))
		case err != nil:
			a.end(fmt.Errorf("the leader of %s: %w", name, err))
		case !r.Done:
			a.after(adoptPoll, func() { a.askLeaders(left, dryRun, done) })
		default:
			for _, note := range r.Notes {
				a.notes = append(a.notes, name+": "+note)
			}
			if r.Conflict != "" {
				a.conflicts = append(a.conflicts, name+": "+r.Conflict)
			}
			a.askLeaders(left[1:], dryRun, done)
		}
	}
	route.Ask(a.Nodes, leader, wire.AdoptObjects, request, func(r listResult, err error) {
		a.do(func() { answered(r, err) })
	})
}

// adoptBackup commits the bucket's moments, so that they expire and hear of erasures. The runs may hold another copy's
// records, so the next step copies everything again.
func (a *adoption) adoptBackup() {
	next, found := a.Image().Archive(), a.survey.progress
	next.Claim, next.Head = a.claim, ""
	next.LastCut, next.Oldest, next.Newest = "", 0, 0
	if found.Newest.Complete {
		next.LastCut = found.Newest.Name()
		next.Oldest, next.Newest = found.Oldest.Time().UnixMilli(), found.Newest.Time().UnixMilli()
		next.StartedAt = cmp.Or(next.StartedAt, next.Oldest)
		next.RetentionMs = cmp.Or(next.RetentionMs, max(defaultRetention.Milliseconds(), a.now()-next.Oldest))
	}
	a.changeArchive(next, a.then(a.next(func() {
		a.notes, a.conflicts = nil, nil
		a.askLeaders(a.partitions, false, a.startTerm)
	})))
}

func (a *adoption) startTerm() {
	a.noteCluster()
	found := metadata.Adoption{Step: int64(a.survey.progress.Step), Unknown: a.survey.unknown(a.Image())}
	// A node that is behind checks again after claimRetry. The command waits for that, so that the next one finds it ready.
	finish := func() { a.after(2*claimRetry, func() { a.end(nil) }) }
	a.use(func(h bucket.Home) error {
		m, err := backup.ListMarkers(h)
		found.Newest = m.Newest()
		return err
	}, a.next(func() {
		a.changeEpoch(metadata.BucketEpochChange{Term: a.epoch.Term, Adopt: &found}, a.next(func() {
			a.Logger.Info("adopted the bucket", "term", a.Image().BucketEpoch().Term)
			if a.claim == "" {
				finish()
				return
			}
			a.publishEpoch(a.next(finish))
		}))
	}))
}
