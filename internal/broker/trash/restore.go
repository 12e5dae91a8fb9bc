package trash

// This file decides whether a restore can begin, and begins it.

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/diagnose"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

var (
	errDryRun  = errors.New("dry run")
	errChanged = errors.New("the entry has just changed")
)

// RestoredName returns the name of the topic that a command restores an entry to.
func RestoredName(e *metadata.TrashEntry, c wire.TrashCommand) string {
	if c.As != "" || e.Cause == wire.TopicDeleted {
		return cmp.Or(c.As, e.Topic)
	}
	suffix := "-restored-" + e.ID
	const maxName = 249
	return e.Topic[:min(len(e.Topic), maxName-len(suffix))] + suffix
}

// restore begins a restore, or says how far it is.
func (s *Service) restore(t *loop.Task, c command) (wire.TrashOutcome, error) {
	image, err := s.current(t)
	if err != nil {
		return wire.TrashOutcome{}, err
	}
	e := image.TrashEntry(c.ID)
	if e != nil && e.Restore != nil && e.Restore.Ticket == c.Ticket && !c.DryRun {
		return s.outcome(e), nil
	}
	if err := checkRestorable(e, c.ID); err != nil {
		return wire.TrashOutcome{}, err
	}
	reports := s.ask(t, image, question{Entries: []string{e.ID}})
	found := s.stockWithBucket(t, reports, e)
	if found.mayCome && len(reports.late) > 0 {
		return wire.TrashOutcome{}, errLate(reports.late[0])
	}
	if err := found.check(c.Partial); err != nil {
		return wire.TrashOutcome{}, err
	}
	var begun *metadata.TrashEntry
	_, err = s.edit(t, func(editor *controller.Editor, d *decision) (err error) {
		if begun, err = d.beginRestore(editor, c, found, reports); err == nil && c.DryRun {
			return errDryRun
		}
		return err
	})
	switch {
	case errors.Is(err, errDryRun):
		return wire.TrashOutcome{Restore: planned(image, begun)}, nil
	case err != nil:
		return wire.TrashOutcome{}, err
	}
	s.Logger.Info("restoring from the trash", "entry", e.ID, "topic", e.Topic, "as", begun.Restore.Topic)
	o := s.outcome(begun)
	o.First = true
	return o, nil
}

// planned describes the restore that a dry run has begun.
func planned(image *metadata.Image, begun *metadata.TrashEntry) *wire.TrashRestore {
	r := begun.Restore
	plan := &wire.TrashRestore{Topic: r.Topic, Stage: wire.RestorePlanned, Bytes: r.Bytes, Notes: r.Notes, Incomplete: r.Incomplete}
	if taken := image.Topic(r.Topic); taken != nil {
		plan.Repeats = slices.Contains(begun.EarlierTopics, taken.ID)
		plan.DroppedPartitions = max(len(taken.Partitions)-len(begun.Partitions), 0)
	}
	return plan
}

func checkRestorable(e *metadata.TrashEntry, id string) error {
	switch {
	case e == nil:
		return unknownEntry(id)
	case e.Gone != "":
		return refuse("the records of the entry %s are gone: %s", id, e.Gone)
	case e.Restoring():
		return refuse("the entry %s is already being restored as %s; \"gregor trash list\" shows how far that is", id, e.Restore.Topic)
	}
	return nil
}

// check returns an error unless there is enough left to restore.
func (s stock) check(partial bool) error {
	switch {
	case s.gone != "":
		return refuse("the records of the entry %s are gone: %s", s.entry.ID, s.gone)
	case len(s.lacking) == 0 || partial:
		return nil
	}
	remedy := "add --partial to restore what is left"
	if s.mayCome {
		remedy = "bring that back, or " + remedy
	}
	return refuse("%s: %s; %s", s.describeLack(), s.why, remedy)
}

func (s stock) describeLack() string {
	if len(s.lacking) == 1 {
		return fmt.Sprintf("there is no whole copy of partition %d", s.lacking[0])
	}
	return fmt.Sprintf("there is no whole copy of partition %d and %s", s.lacking[0], diagnose.Count(len(s.lacking)-1, "other"))
}

func (d *decision) beginRestore(editor *controller.Editor, c command, found stock, reports reports) (*metadata.TrashEntry, error) {
	e := d.entry(c.ID)
	if e != nil && e.Restore != nil && e.Restore.Ticket == c.Ticket && !c.DryRun {
		return nil, errChanged // a repetition was quicker
	}
	if err := checkRestorable(e, c.ID); err != nil {
		return nil, err
	}
	if !sameRecords(e, found.entry) {
		return nil, errChanged
	}
	if missedErasure(d.image, e) {
		return nil, refuse("the records of the entry %s are gone: %s", e.ID, erasedUnawares)
	}
	name := RestoredName(e, c.TrashCommand)
	if err := d.checkName(name, c); err != nil {
		return nil, err
	}
	r := metadata.TrashRestore{Ticket: c.Ticket, Topic: name, Partial: c.Partial, Epoch: d.openingEpoch(name)}
	if taken := d.image.Topic(name); taken != nil {
		d.noteSuccessors(taken)
		r.Replaced = d.keepTopic(taken, c.User)
		editor.Add(d.records...) // they refer to the topic's lists of objects
		d.records = nil
		editor.DeleteTopic(taken)
	}
	configs := restoredConfigs(e, c.Set)
	layers := d.Configs(d.image, "")
	layers.Topic = config.Static(configs).Layer()
	_, isChosen := c.Set["retention.ms"]
	kept := retentionOf(layers).Ms
	goesByTimestamps := kept >= 0 && !layers.RetentionFromArrival()
	if goesByTimestamps && d.now-e.At > kept && !isChosen {
		return nil, refuse("all records are older than the topic's retention of %s, which would delete them at once: "+
			"add --set retention.ms=-1", duration(kept))
	}
	assignment, err := d.startCopy(editor, e, r, configs, found, reports)
	if err != nil {
		return nil, err
	}
	begun := d.entry(e.ID)
	if goesByTimestamps && c.DryRun { // the leaders count them after the copy
		begun.Restore.Notes = append(begun.Restore.Notes, fmt.Sprintf("Not checked: whether records are older than the topic's retention of %s, "+
			"which would delete them. To keep them, add --set retention.ms=-1.", duration(kept)))
	}
	if found.unlisted && c.DryRun {
		begun.Restore.Notes = append(begun.Restore.Notes, "Not checked: whether the bucket has all objects.")
	}
	needed := neededRoom(assignment, found, reports, layers)
	if node, ok := reports.crowdedBy(needed); ok {
		note := fmt.Sprintf("The copy leaves so little space on node %d that the entry may have to leave the trash.", node)
		begun.Restore.Notes = append(begun.Restore.Notes, note)
	}
	return begun, checkRoom(needed, reports)
}

// checkName returns an error unless a restore can take a name.
func (d *decision) checkName(name string, c command) error {
	taken := d.image.Topic(name)
	linked, isLinked := d.image.LinkedTopic(name)
	switch {
	case kafka.IsInternal(name):
		return refuse("the name %s is that of an internal topic", name)
	case isLinked && !linked.State.Open():
		return refuse("the link %s copies a topic with the name %s: choose another name with --as", linked.Link, name)
	case taken == nil:
		return nil
	case d.image.RestoreInto(taken.ID) != nil:
		return refuse("another entry is being restored as %s: choose another name with --as", name)
	case !c.Replace:
		return &refusal{text: fmt.Sprintf("the topic %s exists", name), code: wire.AlreadyExists}
	}
	return nil
}

// restoredConfigs returns the configs of an entry's new topic. One for trimmed or expired records must keep them.
func restoredConfigs(e *metadata.TrashEntry, set map[string]string) map[string]string {
	configs := map[string]string{}
	maps.Copy(configs, e.Configs)
	delete(configs, "leader.replication.throttled.replicas") // they name the old replicas
	delete(configs, "follower.replication.throttled.replicas")
	if e.Cause != wire.TopicDeleted {
		maps.Copy(configs, map[string]string{"retention.ms": "-1", "retention.bytes": "-1", "cleanup.policy": "delete"})
	}
	maps.Copy(configs, set)
	return configs
}

// startCopy creates the topic of a restore, and stores the restore with its sources.
func (d *decision) startCopy(
	editor *controller.Editor, e *metadata.TrashEntry, r metadata.TrashRestore, configs map[string]string, found stock, reports reports,
) (assignment [][]kafka.NodeID, err error) {
	if r.TopicID, assignment, err = editor.CreateRestored(r.Topic, len(found.sources), e.Replicas, configs); err != nil {
		return nil, refuse("cannot create the topic %.250s: %v", r.Topic, err)
	}
	r.Stage, r.Bytes = wire.RestoreRunning, 0
	r.Sources, r.Notes = reports.withWitnesses(d.image, e, found.sources)
	for _, source := range r.Sources {
		r.Bytes += source.Bytes
	}
	r.Incomplete = len(found.lacking) > 0
	if r.Incomplete {
		r.Notes = append(r.Notes, fmt.Sprintf("Records are missing, because %s: %s.", found.describeLack(), found.why))
	}
	if got := len(assignment[0]); got < e.Replicas {
		r.Notes = append(r.Notes, fmt.Sprintf("The topic had %d replicas, but gets %d, one for each node that takes any.", e.Replicas, got))
	}
	if e.Cause == wire.TopicDeleted && r.Topic != e.Topic {
		r.Notes = append(r.Notes, "Groups get their positions back only under the topic's own name.")
	}
	if taken := d.image.Topic(r.Topic); taken != nil && len(taken.Partitions) < len(e.Partitions) {
		r.Notes = append(r.Notes, "The replaced topic has fewer partitions. Running producers can take five minutes to find the others, "+
			"and until then send keys to the wrong partitions: restart them if the order of a key's records matters.")
	}
	if e.Cause != wire.TopicDeleted && config.IsTimed(config.Static(configs).Layer()) {
		r.Notes = append(r.Notes, "The new topic delivers all delayed records among these, also those that the old one has delivered later on.")
	}
	running := *e
	running.Restore = &r
	running.EarlierTopics = slices.DeleteFunc(e.RestoredTopics(), func(id kafka.TopicID) bool { return d.image.TopicByID(id) == nil })
	d.changed[e.ID] = &running
	return assignment, nil
}

// neededRoom returns how many bytes a restore copies to each node.
func neededRoom(assignment [][]kafka.NodeID, found stock, reports reports, configs config.Layers) map[kafka.NodeID]int64 {
	releasesUploads := configs.TopicBool(config.Tiered) && (configs.LocalLimit("ms") >= 0 || configs.LocalLimit("bytes") >= 0)
	needed := map[kafka.NodeID]int64{}
	for n, replicas := range assignment {
		source := found.sources[n]
		if releasesUploads {
			local, _ := reports.copyOn(source.Node, found.entry.ID, int32(n))
			source.Bytes = local.Bytes
		}
		for _, node := range replicas {
			needed[node] += source.Bytes
		}
	}
	return needed
}

// checkRoom returns an error if a running node cannot take its replicas.
func checkRoom(needed map[kafka.NodeID]int64, reports reports) error {
	for _, node := range reports.nodes {
		if room := reports.byNode[node].Room; needed[node] > room {
			return refuse("the restore needs %s on node %d, which has room for %s: free some space there, or add a node",
				bytesize.Format(needed[node]), node, bytesize.Format(room))
		}
	}
	return nil
}

func duration(ms int64) string {
	return diagnose.Duration(time.Duration(min(ms, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond)
}

// sameRecords reports whether an entry has not grown since an earlier state.
func sameRecords(now, earlier *metadata.TrashEntry) bool {
	return slices.EqualFunc(now.Partitions, earlier.Partitions, func(a, b metadata.TrashedPartition) bool { return a.To == b.To })
}
