package erasure

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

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

// round finishes the erasures that all nodes have carried out, and begins those of expired tombstones.
func (s *Service) round() {
	next := func(error) { s.loop.After(roundInterval, s.round) }
	switch image := s.Image(); {
	case s.stopped.Load():
	case !s.Controller.Active():
		s.progress.Store(nil)
		next(nil)
	case len(s.due(image)) > 0:
		s.edit(s.expireTombstones, next)
	case len(image.Erasures()) == 0:
		s.progress.Store(nil)
		next(nil)
	default:
		s.note(image)
		askAll(s, image, wire.ReportErasures, wire.Erase{}, func(reports map[kafka.NodeID]report, silent []string) {
			for node, r := range reports { // any order
				reports[node] = r.indexed()
			}
			progress := &wire.Erased{Waiting: silent}
			ready := slices.DeleteFunc(image.Erasures(), func(e metadata.Erasure) bool { return !carriedOut(image, e, reports, progress) || silent != nil })
			if len(ready) == 0 {
				s.progress.Store(progress)
				next(nil)
				return
			}
			s.finish(forOneRound(ready), reports, func(err error) {
				if err != nil {
					s.progress.Store(&wire.Erased{Waiting: []string{err.Error()}})
				}
				next(nil)
			})
		})
	}
}

// note tells the backup of new erasures at once, because a node that is down may keep them pending for long.
func (s *Service) note(image *metadata.Image) {
	if number := image.Ledger().Number; !s.noting && s.noted < number {
		s.noting = true
		s.Archive.NoteErasures(slices.DeleteFunc(image.Erasures(), func(e metadata.Erasure) bool { return e.Number <= s.noted }), func(err error) {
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

// finish removes the old objects, and marks erasures as finished. It calls done on the loop.
func (s *Service) finish(ready []metadata.Erasure, reports map[kafka.NodeID]report, done func(error)) {
	var tiered []kafka.TopicID
	for _, e := range ready {
		for n := range e.Ends {
			stored := s.Image().Tier(metadata.PartitionID{Topic: e.Topic, Partition: int32(n)}).Version > 0 || s.Image().TopicByID(e.Topic) == nil
			if stored && s.Archive.Remote != nil && !slices.Contains(tiered, e.Topic) {
				tiered = append(tiered, e.Topic)
			}
		}
	}
	commit := func(held []string, err error) {
		s.edit(func(editor *controller.Editor) error {
			if err != nil {
				return fmt.Errorf("the bucket: %w", err)
			}
			for _, e := range ready {
				if !carriedOut(editor.Image(), e, reports, new(wire.Erased)) || editor.Image().Erasure(metadata.ErasureResource, e.Name()).Number == 0 {
					return errors.New("the topic has a new replica or leader")
				}
				if editor.Add(metadata.Document(metadata.ErasureResource, e.Name(), nil)); len(e.Tombstones) == 0 {
					e.Due = s.now() + lingerMs
				}
				e.Unreached, e.Spans = s.unreached(e, reports, held), nil
				editor.Add(metadata.Document(metadata.ErasedResource, e.Name(), e))
			}
			return nil
		}, done)
	}
	s.Archive.NoteErasures(ready, func(err error) {
		if err != nil || tiered == nil {
			commit(nil, err)
		} else {
			s.Archive.SweepTopics(tiered, commit)
		}
	})
}

// unreached names the copies that an erasure cannot change.
func (s *Service) unreached(e metadata.Erasure, reports map[kafka.NodeID]report, held []string) (all []string) {
	image := s.Image()
	topic := cmp.Or(image.TopicByID(e.Topic), new(metadata.Topic)).Name
	if a := image.Archive(); a.Running || a.Newest != 0 {
		until := time.UnixMilli(s.now() + 2*a.RetentionMs).UTC().Format(time.RFC3339)
		all = append(all, fmt.Sprintf("the backup, in %s/backup/packs/, until about %s; a restore leaves the records out", image.ClusterID(), until))
	}
	if linked, ok := image.LinkedTopic(topic); ok {
		all = append(all, "the source of the link "+linked.Link)
	}
	for _, node := range slices.Sorted(maps.Keys(reports)) {
		for _, phrase := range slices.Compact(slices.Concat(reports[node].Unreached[topic], reports[node].Unreached[""])) {
			all = append(all, fmt.Sprintf("%s (node %d)", phrase, node))
		}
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

// due returns some of the finished erasures whose time has come.
func (s *Service) due(image *metadata.Image) (all []metadata.Erasure) {
	image.ConfiguredResources(metadata.ErasedResource, func(name string, _ *metadata.Configs) bool {
		e := image.Erasure(metadata.ErasedResource, name)
		if e.Due <= s.now() {
			all = append(all, e)
		}
		return e.Due <= s.now() && len(all) < maxPerRound
	})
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
