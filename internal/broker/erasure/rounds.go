package erasure

// This file decides when an erasure is finished, which is the claim that no copy within reach has the records.
//
// The simple way is to order each replica to erase, and to count the acknowledgements. That fails because copies appear
// meanwhile. A new replica may fetch from a log that still has the records, a node may return with a log that it no longer
// owns, and the count dies with its controller.
//
// So the erasure is metadata, which each node carries out by itself, and the controller's node only observes, in rounds that
// need nothing from earlier ones. A round asks all nodes for the number of the last erasure that their replicas, deleted files
// and tiered objects have had. A node without an answer holds up every erasure, even if it has no replica of the topic. For
// the erasures that are carried out everywhere, the round then takes three steps, each of which is safe to repeat:
//
//  1. It stores them beside the backup, so that no restore brings the records back. It asks the bucket which copies there
//     are, because the metadata knows neither those of other cluster ids nor a backup that it has given up.
//  2. It deletes the tiered objects that the leaders have replaced.
//  3. It marks them as finished. That decision compares the reports with the newest metadata, and fails if a replica was
//     added since. A replica that is added later can only copy logs without the records.
//
// A finished erasure stays until it is due. A round then replaces it with a second erasure, for the key's tombstones.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	roundInterval = 300 * time.Millisecond
	maxPhrases    = 10
	// A round changes its erasures in one batch of metadata, and each lists the partitions of its topic.
	maxPerRound, maxPartitionsPerRound = 100, 50_000
)

// forOneRound returns the first erasures, as many as fit into a round, and at least one.
func forOneRound(all []metadata.Erasure) []metadata.Erasure {
	partitions := 0
	for i, e := range all {
		if partitions += len(e.Ends); i == maxPerRound || i > 0 && partitions > maxPartitionsPerRound {
			return all[:i]
		}
	}
	return all
}

// steer runs a round, and schedules the next one.
func (s *Service) steer(t *loop.Task) {
	if err := s.round(t); err != nil {
		s.progress.Store(&wire.Erased{Waiting: []string{err.Error()}})
	}
	s.loop.After(roundInterval, func() { s.tasks.Start(s.steer) })
}

// round finishes the erasures that all nodes have carried out, and begins those of expired tombstones.
func (s *Service) round(t *loop.Task) error {
	image, active := s.Image(), s.Controller.Active()
	if active && len(s.due(image)) > 0 {
		return s.edit(t, s.expireTombstones)
	}
	if pending, _ := image.ErasureCounts(); !active || pending == 0 {
		s.progress.Store(nil)
		return nil
	}
	s.note(image)
	reports, silent := s.gather(t, image)
	progress := &wire.Erased{Waiting: silent}
	var ready []metadata.Erasure
	for _, e := range image.Erasures() {
		if carriedOut(image, e, reports, progress) {
			ready = append(ready, e)
		}
	}
	if len(ready) == 0 || len(silent) > 0 {
		s.progress.Store(progress)
		return nil
	}
	return s.finish(t, forOneRound(ready), reports)
}

// gather returns the reports of the nodes, and a phrase for each node that gives none.
func (s *Service) gather(t *loop.Task, image *metadata.Image) (reports map[kafka.NodeID]report, silent []string) {
	reports = askNodes[report](s, t, image, wire.ReportErasures, question{})
	for b := range image.Brokers {
		if r, answered := reports[b.ID]; answered {
			reports[b.ID] = r.indexed()
		} else {
			silent = append(silent, fmt.Sprintf("node %d is down or does not answer", b.ID))
		}
	}
	return reports, silent
}

// note tells the backup of new erasures at once, because a node that is down may keep them pending for long.
func (s *Service) note(image *metadata.Image) {
	if number := image.Ledger().Number; !s.noting && s.noted < number {
		s.noting = true
		fresh := slices.DeleteFunc(image.Erasures(), func(e metadata.Erasure) bool { return e.Number <= s.noted })
		s.Archive.NoteErasures(fresh, false, func(err error) {
			s.loop.Do(func() {
				if s.noting = false; err == nil {
					s.noted = number
				}
			})
		})
	}
}

// carriedOut reports whether all replicas and objects have had an erasure, and adds the others to progress.
func carriedOut(image *metadata.Image, e metadata.Erasure, reports map[kafka.NodeID]report, progress *wire.Erased) bool {
	done, topic := true, image.TopicByID(e.Topic)
	wait := func(what, obstacle, work string) {
		phrase := what + ": " + cmp.Or(obstacle, work)
		if done, progress.Working = false, progress.Working || obstacle == ""; len(progress.Waiting) < maxPhrases && !slices.Contains(progress.Waiting, phrase) {
			progress.Waiting = append(progress.Waiting, phrase)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		if r := reports[node]; r.Purged < e.Number {
			wait(fmt.Sprint("node ", node), r.Problem, "erasing")
		}
	}
	for n := 0; topic != nil && n < len(e.Ends); n++ {
		id, objects := metadata.PartitionID{Topic: e.Topic, Partition: int32(n)}, replicaReport{Obstacle: "it has no working leader"}
		for _, node := range topic.Partitions[n].Replicas {
			r, answered := reports[node]
			own := cmp.Or(r.byID[id], replicaReport{Obstacle: "it is offline"})
			if done = done && (answered || image.Broker(node) == nil); answered && own.Erased < e.Number {
				wait(fmt.Sprintf("%s-%d on node %d", topic.Name, n, node), cmp.Or(own.Obstacle, r.Problem), "erasing")
			}
			if node == topic.Partitions[n].Leader {
				objects = own
			}
		}
		if image.Tier(id).Objects > 0 && objects.Objects < e.Number {
			wait(fmt.Sprintf("%s-%d in the bucket", topic.Name, n), objects.Obstacle, "erasing")
		}
	}
	return done
}

// finish removes the old objects, and marks erasures as finished.
func (s *Service) finish(t *loop.Task, ready []metadata.Erasure, reports map[kafka.NodeID]report) error {
	var topics []kafka.TopicID
	for _, e := range ready {
		topics = append(topics, e.Topic)
	}
	copies, _ := loop.Await(t, func(done func(archive.Copies, error)) {
		s.Archive.FindCopies(topics, func(c archive.Copies) { done(c, nil) })
	})
	held, err := s.cleanBucket(t, ready, copies.UnlistedBackup)
	if err != nil {
		return fmt.Errorf("the bucket: %w", err)
	}
	return s.edit(t, func(editor *controller.Editor) error {
		for _, e := range ready {
			if !editor.Image().IsPending(e) || !carriedOut(editor.Image(), e, reports, new(wire.Erased)) {
				return errors.New("the topic has a new replica or leader")
			}
			editor.Add(metadata.Document(metadata.ErasureResource, e.Name(), nil))
			if len(e.Tombstones) == 0 {
				e.Due = s.Replicas.Stamp() + lingerMs
			}
			e.Unreached = append(s.unreached(e, reports, held), copies.Unreached[e.Topic]...)
			e.Spans = nil
			editor.Add(metadata.Document(metadata.ErasedResource, e.Name(), e))
		}
		return nil
	})
}

// cleanBucket stores erasures beside the backup, and deletes the old objects. It returns those that the backup holds.
func (s *Service) cleanBucket(t *loop.Task, ready []metadata.Erasure, unlistedBackup bool) (held []string, err error) {
	var tiered []kafka.TopicID
	for _, e := range ready {
		for n := range e.Ends {
			stored := s.Image().Tier(metadata.PartitionID{Topic: e.Topic, Partition: int32(n)}).Version > 0 || s.Image().TopicByID(e.Topic) == nil
			if stored && s.Archive.Remote != nil && !slices.Contains(tiered, e.Topic) {
				tiered = append(tiered, e.Topic)
			}
		}
	}
	err = t.Try(func(done func(error)) { s.Archive.NoteErasures(ready, unlistedBackup, done) })
	if err != nil || len(tiered) == 0 {
		return nil, err
	}
	return loop.Await(t, func(done func([]string, error)) { s.Archive.SweepTopics(tiered, done) })
}

// unreached names the copies that an erasure cannot change.
func (s *Service) unreached(e metadata.Erasure, reports map[kafka.NodeID]report, held []string) (all []string) {
	image := s.Image()
	topic := cmp.Or(image.TopicByID(e.Topic), new(metadata.Topic)).Name
	if a := image.Archive(); a.Running || a.Newest != 0 {
		until := time.UnixMilli(s.Replicas.Stamp() + 2*a.RetentionMs).UTC().Format(time.RFC3339)
		restore := "a restore leaves the records out"
		if len(e.Ends) == 0 {
			restore = "a restore of the deleted topic brings the records back"
		}
		all = append(all, fmt.Sprintf("the backup, in %s/backup/packs/, until about %s; %s", image.ClusterID(), until, restore))
	}
	all = append(all, restoredCopies(image, e.Topic)...)
	if at := image.Archive().ForgottenAt; at != 0 {
		all = append(all, "the bucket that was declared lost at "+time.UnixMilli(at).UTC().Format(time.RFC3339)+", if it still exists")
	}
	if linked, ok := image.LinkedTopic(topic); ok {
		all = append(all, "the source of the link "+linked.Link)
	}
	copied := false
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, phrase := range slices.Compact(slices.Concat(reports[node].Unreached[topic], reports[node].Unreached[""])) {
			if strings.HasPrefix(phrase, wire.LinkedCopy) { // older nodes add their own advice
				copied = true
			} else {
				all = append(all, fmt.Sprintf("%s (node %d)", phrase, node))
			}
		}
	}
	if copied {
		all = append(all, wire.LinkedCopy+": "+adviceForLink(e))
	}
	held = slices.DeleteFunc(slices.Clone(held), func(name string) bool { return !strings.Contains(name, tier.TopicDirectory(e.Topic)) })
	for _, name := range held[:min(len(held), maxPhrases)] {
		all = append(all, "the object "+name+", which the backup holds")
	}
	if len(held) > maxPhrases {
		all = append(all, fmt.Sprintf("%d more such objects in %s/%s", len(held)-maxPhrases, image.ClusterID(), tier.TopicDirectory(e.Topic)))
	}
	return all
}

// adviceForLink says how an erasure reaches a link's copy. This cluster does not know whether that copy still follows it.
func adviceForLink(e metadata.Erasure) string {
	if len(e.Tombstones) == 0 {
		return "erase the key there too; it may have records that are gone here, and a link repeats only an erasure that has a tombstone"
	}
	return "if the topic is promoted or has failed over, erase the key there too; otherwise the link repeats the erasure " +
		`once it has the tombstone. "gregor link verify" there tells which`
}

// due returns some of the finished erasures whose time has come.
func (s *Service) due(image *metadata.Image) (all []metadata.Erasure) {
	for e := range image.FinishedErasures {
		if e.Due > s.Replicas.Reached() || len(all) == maxPerRound {
			break
		}
		all = append(all, e)
	}
	return forOneRound(all)
}

func (s *Service) expireTombstones(editor *controller.Editor) error {
	var second []metadata.Erasure
	for _, e := range s.due(editor.Image()) {
		if editor.Add(metadata.Document(metadata.ErasedResource, e.Name(), nil)); len(e.Found) > 0 && !e.Second && editor.Image().TopicByID(e.Topic) != nil {
			ends, spans := make([]int64, len(e.Ends)), map[int32][][2]int64{}
			for _, n := range e.Found {
				if int(n) < len(ends) { // a restored topic may have fewer partitions
					ends[n], spans[n] = e.Ends[n], [][2]int64{{e.Ends[n], e.Ends[n] + 1}}
				}
			}
			for _, n := range e.Tombstones {
				ends[n]++
			}
			second = append(second, metadata.Erasure{Ticket: e.Ticket, Topic: e.Topic, Key: e.Key, Ends: ends, Epochs: e.Epochs, Found: e.Found, Second: true, Spans: spans})
		}
	}
	s.begin(editor, second...)
	return nil
}
