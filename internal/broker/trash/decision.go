package trash

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// The entries are in the memory of every node, and those of one decision must fit into a batch of metadata.
const (
	maxEntries = 10_000
	maxGone    = 1000
	maxParts   = 200_000 // partitions and objects in the documents of all entries
	// maxOwnObjects is how many objects a new entry has in its document.
	maxOwnObjects  = 100
	maxEntryBytes  = 4 << 20
	maxBatchBytes  = 5 << 20
	tooLargeToKeep = "the list of its partitions and objects is too large to keep"
)

// decision collects the changes to the entries that go into one batch of metadata.
type decision struct {
	*Options
	image   *metadata.Image
	now     int64
	changed map[string]*metadata.TrashEntry // nil for one that is removed
	bytes   int
	records []metadata.Record
	erasing map[kafka.TopicID]int64 // see erasureLimits; nil until it is needed
}

func (o *Options) newDecision(image *metadata.Image) *decision {
	return &decision{Options: o, image: image, now: o.stamp(), changed: map[string]*metadata.TrashEntry{}}
}

// entry returns an entry with the changes so far, or nil.
func (d *decision) entry(id string) *metadata.TrashEntry {
	if e, changed := d.changed[id]; changed {
		return e
	}
	return d.image.TrashEntry(id)
}

// period returns how long the trash keeps a topic's records, if nothing stands in the way.
func (o *Options) period(image *metadata.Image, topic string) int64 {
	if kafka.IsInternal(topic) {
		return 0
	}
	return o.Configs(image, topic).TrashMs(image.TrashSettings().DefaultMs)
}

// terms says what becomes of a topic's records.
type terms struct {
	until    int64
	off      string // why they get no entry
	obstacle string // why they are not kept, although the user may expect that
}

func (d *decision) termsFor(t *metadata.Topic) terms {
	period := d.period(d.image, t.Name)
	switch {
	case kafka.IsInternal(t.Name):
		return terms{off: "the topic is internal"}
	case period == 0:
		return terms{off: "the trash is off (" + config.TrashRetention + ")"}
	case d.Configs(d.image, t.Name).TopicBool(config.Restoring):
		return terms{off: "the topic is still being restored"}
	}
	if d.erasing == nil {
		d.erasing = erasureLimits(d.image)
	}
	kept := terms{until: d.now + period}
	if limit, limited := d.erasing[t.ID]; limited && limit <= d.now {
		kept.obstacle = "an erasure in the topic is not finished"
	} else if limited {
		kept.until = min(kept.until, limit)
	}
	return kept
}

// erasureLimits returns the time from which each topic's files must be gone for the sake of an erasure: now if that is pending,
// and otherwise when its tombstones go, which have the key.
func erasureLimits(image *metadata.Image) map[kafka.TopicID]int64 {
	limits := map[kafka.TopicID]int64{}
	for e := range image.FinishedErasures {
		if _, has := limits[e.Topic]; !has && len(e.Tombstones) > 0 {
			limits[e.Topic] = e.Due
		}
	}
	for _, e := range image.Erasures() {
		limits[e.Topic] = 0
	}
	return limits
}

// newEntry returns an entry without records.
func (d *decision) newEntry(t *metadata.Topic, cause wire.TrashCause, user string, until int64) *metadata.TrashEntry {
	e := &metadata.TrashEntry{Topic: t.Name, TopicID: t.ID, Cause: cause, User: user, At: d.now, Grown: d.now, Until: until,
		Erasure:    d.image.Ledger().Number,
		Configs:    maps.Collect(d.image.Configs(metadata.TopicResource, t.Name).All),
		Replicas:   len(t.Partitions[0].Replicas) - len(t.Partitions[0].Removing),
		Partitions: make([]metadata.TrashedPartition, len(t.Partitions))}
	for e.ID == "" || d.entry(e.ID) != nil {
		e.ID = fmt.Sprintf("%08x", d.Runtime.Rand().Uint32())
	}
	return e
}

// fits reports whether an entry can be stored with some further bytes, and counts it if so.
func (d *decision) fits(e *metadata.TrashEntry, further int) bool {
	size := further + len(*e.Record().(*metadata.ConfigRecord).Value)
	if size > maxEntryBytes || d.bytes+size > maxBatchBytes {
		return false
	}
	d.bytes += size
	return true
}

// add stores a new entry. If there is an obstacle, it is only listed. listings would store its objects apart.
func (d *decision) add(e *metadata.TrashEntry, listings []metadata.Record, obstacle string) {
	isLarge := e.ObjectCount() > maxOwnObjects || d.bytes > maxBatchBytes/4
	if isLarge {
		e.ObjectsApart = e.ObjectCount()
	}
	switch {
	case obstacle != "":
		d.discard(e, obstacle)
	case d.store(e, listings):
	default:
		d.discard(e, tooLargeToKeep)
	}
}

// store stores an entry that has got records, and reports whether it fits.
func (d *decision) store(e *metadata.TrashEntry, listings []metadata.Record) bool {
	const listingBytes = 60 // at most
	if e.ObjectsApart == 0 {
		listings = nil
	}
	if !d.fits(e, len(listings)*listingBytes) {
		return false
	}
	d.changed[e.ID], d.records = e, append(d.records, listings...)
	return true
}

// takeObjects gives an entry the objects that have some of a partition's offsets [from, to), and returns the listing for that, if any.
func (d *decision) takeObjects(e *metadata.TrashEntry, id metadata.PartitionID, from, to int64) []metadata.Record {
	part := &e.Partitions[id.Partition]
	if part.Objects = d.image.WithObjects(part.Objects, id, from, to); len(part.Objects) == 0 {
		return nil
	}
	return []metadata.Record{&metadata.TrashObjects{Entry: e.ID, Partition: id, From: from, To: to}}
}

// discard gives up an entry's records, and keeps it in the list with the reason.
func (d *decision) discard(e *metadata.TrashEntry, reason string) {
	gone := *d.failRestore(e, reason)
	gone.Gone, gone.Configs, gone.Partitions = reason, nil, nil
	d.changed[e.ID] = &gone
}

func (d *decision) remove(e *metadata.TrashEntry) {
	d.failRestore(e, "")
	d.changed[e.ID] = nil
}

// failRestore ends an entry's restore, if one is running, and deletes its incomplete topic. It returns the entry after that.
func (d *decision) failRestore(e *metadata.TrashEntry, problem string) *metadata.TrashEntry {
	if !e.Restoring() {
		return e
	}
	d.records = append(d.records, &metadata.RemoveTopic{ID: e.Restore.TopicID})
	failed, r := *e, *e.Restore
	r.Stage, r.Problem, r.Sources, r.Notes = wire.RestoreFailed, problem, nil, nil
	failed.Restore = &r
	d.changed[e.ID] = &failed
	return &failed
}

// finish returns the records of the decision, with those that keep the trash within its limits.
func (d *decision) finish() []metadata.Record {
	if len(d.changed) > 0 {
		d.enforceLimits()
	}
	for _, id := range slices.Sorted(maps.Keys(d.changed)) {
		if e := d.changed[id]; e != nil {
			d.records = append(d.records, e.Record())
		} else {
			d.records = append(d.records, d.image.RemoveTrashEntry(id)...)
		}
	}
	return d.records
}

func (d *decision) enforceLimits() {
	var all []*metadata.TrashEntry
	for _, e := range d.image.TrashEntries() {
		if _, changed := d.changed[e.ID]; !changed {
			all = append(all, e)
		}
	}
	for _, e := range d.changed { // any order
		if e != nil {
			all = append(all, e)
		}
	}
	slices.SortFunc(all, byClaimToStay)
	entries, parts, gone := 0, 0, 0
	for _, e := range all {
		if e.Gone == "" {
			entries++
			parts += partsOf(e)
		}
		isSurplus := e.Gone == "" && !e.Restoring() && (entries > maxEntries || parts > maxParts)
		if isSurplus {
			d.discard(e, "newer entries have filled the trash's list")
		}
		if isSurplus || e.Gone != "" {
			if gone++; gone > maxGone {
				d.remove(e)
			}
		}
	}
}

// byClaimToStay puts the newest entries first, but those that give way first after all others.
func byClaimToStay(a, b *metadata.TrashEntry) int {
	switch {
	case givesWayFirst(a) == givesWayFirst(b):
		return cmp.Or(cmp.Compare(b.At, a.At), cmp.Compare(a.ID, b.ID))
	case givesWayFirst(a):
		return 1
	}
	return -1
}

func partsOf(e *metadata.TrashEntry) int {
	if e.ObjectsApart > 0 { // they take less memory than they did in their topic
		return len(e.Partitions)
	}
	return len(e.Partitions) + e.ObjectCount()
}

// Deleting implements controller.Trash.
func (s *Service) Deleting(image *metadata.Image, topics []*metadata.Topic, by controller.Actor) []metadata.Record {
	d := s.newDecision(image)
	d.noteSuccessors(topics...)
	for _, t := range topics {
		if e := image.RestoreInto(t.ID); e != nil {
			d.failRestore(e, "its topic was deleted")
		} else if !by.Permanent {
			if e := d.entry(d.keepTopic(t, by.User)); e != nil && e.Gone != "" {
				s.Logger.Warn("the trash cannot keep a deleted topic", "topic", t.Name, "reason", e.Gone)
			}
		}
	}
	return d.finish()
}

// noteSuccessors marks the deleted topics whose names some topics have had since. Consumers may have positions in those.
func (d *decision) noteSuccessors(topics ...*metadata.Topic) {
	names := map[string]bool{}
	for _, t := range topics {
		names[t.Name] = d.image.RestoreInto(t.ID) == nil
	}
	for _, e := range d.image.TrashEntries() {
		if names[e.Topic] && e.Cause == wire.TopicDeleted && e.Gone == "" && !d.image.WasSucceeded(e.ID) {
			d.records = append(d.records, metadata.SucceededRecord(e.ID))
		}
	}
}

// keepTopic adds the entry for a topic that is being deleted, and returns its id, or "" if the topic gets none.
func (d *decision) keepTopic(t *metadata.Topic, user string) string {
	terms := d.termsFor(t)
	if terms.off != "" {
		return ""
	}
	e := d.newEntry(t, wire.TopicDeleted, user, terms.until)
	var listings []metadata.Record
	for n, p := range t.Partitions {
		id, part := metadata.PartitionID{Topic: t.ID, Partition: p.Number}, &e.Partitions[n]
		part.InSync, part.Epoch = withAllRecords(p), p.LeaderEpoch
		if list := d.image.Tier(id); list.Objects > 0 {
			part.From = list.Start
			listings = append(listings, d.takeObjects(e, id, list.Start, list.End)...)
		}
	}
	d.add(e, listings, terms.obstacle)
	return e.ID
}

// withAllRecords returns the replicas that have all acknowledged records of a partition, with the leader first.
func withAllRecords(p *metadata.Partition) []kafka.NodeID {
	if p.Leader == kafka.NoNode {
		return slices.Concat(p.ISR, p.ELR)
	}
	followers := slices.DeleteFunc(slices.Clone(p.ISR), func(id kafka.NodeID) bool { return id == p.Leader })
	return append([]kafka.NodeID{p.Leader}, followers...)
}

// DiscardForErasure gives up the entries that may have the records of a topic's name, except the unrelated ones, and returns
// their topics.
func (s *Service) DiscardForErasure(editor *controller.Editor, topic string, unrelated []string) (topics []kafka.TopicID) {
	d := s.newDecision(editor.Image())
	for _, e := range d.image.TrashEntries() {
		restoresIt := e.Restoring() && e.Restore.Topic == topic
		if e.Topic != topic && !restoresIt && !slices.Contains(e.RestoredAs, topic) {
			continue
		}
		if slices.Contains(unrelated, e.ID) {
			continue
		}
		if !slices.Contains(topics, e.TopicID) { // also if it is gone, because its files may not be yet
			topics = append(topics, e.TopicID)
		}
		if e.Restoring() {
			topics = append(topics, e.Restore.TopicID)
		}
		if e.Gone == "" {
			d.discard(e, "a key of the topic "+topic+" was erased")
		}
	}
	editor.Add(d.finish()...)
	return topics
}

const erasedUnawares = "a version without a trash has erased a key, which may be among them"

// missedErasure reports whether an entry has outlasted an erasure, which happens after a downgrade.
func missedErasure(image *metadata.Image, e *metadata.TrashEntry) bool {
	return e.Gone == "" && e.Erasure < image.Ledger().LastWithoutTrash()
}

// isRoutine reports whether a topic's trims are part of an application's work.
func isRoutine(topic string) bool { return strings.HasSuffix(topic, "-repartition") }

func refuse(format string, args ...any) *refusal { return &refusal{text: fmt.Sprintf(format, args...)} }
