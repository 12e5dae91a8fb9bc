package metadata

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// TrashEntry says which deleted records the nodes and the bucket keep. One from an image must not be modified.
type TrashEntry struct {
	ID      string          `json:"id"`
	Topic   string          `json:"topic"`
	TopicID kafka.TopicID   `json:"topic_id"`
	Cause   wire.TrashCause `json:"cause"`
	User    string          `json:"user,omitempty"`
	// At is when the entry began, and Grown when it last got records. All times are in Unix milliseconds.
	At    int64 `json:"at_ms"`
	Grown int64 `json:"grown_ms"`
	Until int64 `json:"until_ms"`
	// Erasure is the number of the cluster's last erasure when the entry began.
	Erasure int64 `json:"erasure,omitempty"`
	// Gone says why the records have left before their time. The entry then only remains to be listed.
	Gone string `json:"gone,omitempty"`
	// Loss names a client whose records in the entry have expired on arrival, unless they deserve no warning.
	Loss *wire.Loss `json:"loss,omitempty"`

	Configs    map[string]string  `json:"configs,omitempty"`
	Replicas   int                `json:"replicas,omitempty"`
	Partitions []TrashedPartition `json:"partitions,omitempty"` // all that the topic had, by number
	// ObjectsApart counts the objects, if TrashObjects records store them instead of the document.
	ObjectsApart int `json:"objects_apart,omitempty"`

	Restore    *TrashRestore `json:"restore,omitempty"` // the running one, or else the last
	RestoredAs []string      `json:"restored_as,omitempty"`
	// EarlierTopics are those of the restores before Restore, as far as they still existed when that began.
	EarlierTopics []kafka.TopicID `json:"earlier_topics,omitempty"`
}

// TrashedPartition is a partition's part of a TrashEntry.
type TrashedPartition struct {
	// The entry has the offsets [From, To), of which the last has the leader epoch Epoch. Only the nodes know the offsets of a
	// deleted topic, so it has just From, the start of its objects, and its last leader epoch. Its To is 0 at first, and later an
	// offset that each whole copy reaches.
	From  int64 `json:"from,omitempty"`
	To    int64 `json:"to,omitempty"`
	Epoch int32 `json:"epoch,omitempty"`
	// InSync has the replicas of a deleted topic that had all acknowledged records, with the leader first.
	InSync  []kafka.NodeID `json:"in_sync,omitempty"`
	Objects []Object       `json:"objects,omitempty"`
}

// TrashRestore copies an entry to a new topic.
type TrashRestore struct {
	Ticket   uint64            `json:"ticket"`
	Topic    string            `json:"topic"`
	TopicID  kafka.TopicID     `json:"topic_id"`
	Stage    wire.RestoreStage `json:"stage"`
	Sources  []TrashSource     `json:"sources,omitempty"` // by partition, while it runs
	Partial  bool              `json:"partial,omitempty"`
	Replaced string            `json:"replaced,omitempty"` // the entry of the topic that had the name
	Epoch    int32             `json:"epoch,omitempty"`    // the topic opens with at least this leader epoch
	Bytes    int64             `json:"bytes,omitempty"`
	Groups   int               `json:"groups,omitempty"`
	Notes    []string          `json:"notes,omitempty"`
	Problem  string            `json:"problem,omitempty"` // why it has failed

	Incomplete bool `json:"incomplete,omitempty"` // some partitions had no whole copy
}

// TrashSource is the copy from which a partition's offsets [From, To) are restored. Those before Local come from the bucket.
type TrashSource struct {
	Node  kafka.NodeID `json:"node"`
	From  int64        `json:"from,omitempty"`
	Local int64        `json:"local,omitempty"`
	To    int64        `json:"to,omitempty"`
	Bytes int64        `json:"bytes,omitempty"`
	// Unwitnessed counts the last offsets, which the node may have appended after the transactions in its copy had ended.
	Unwitnessed int64 `json:"unwitnessed,omitempty"`
}

// Restoring reports whether a restore of the entry is running.
func (e *TrashEntry) Restoring() bool {
	return e.Restore != nil && e.Restore.Stage == wire.RestoreRunning
}

// RestoredTopics returns the ids of the topics that restores of the entry have created. Some may have been deleted.
func (e *TrashEntry) RestoredTopics() []kafka.TopicID {
	if e.Restore == nil {
		return nil
	}
	return append(slices.Clone(e.EarlierTopics), e.Restore.TopicID)
}

// Record returns the record that stores the entry.
func (e *TrashEntry) Record() Record { return Document(TrashResource, e.ID, e.document()) }

// Retention limits the age and the size of a partition. -1 means no limit.
type Retention struct {
	Ms    int64 `json:"ms"`
	Bytes int64 `json:"bytes"`
	// FromArrival means that Ms counts from a record's arrival if that is later than its timestamp.
	FromArrival bool `json:"from_arrival,omitempty"`
}

// Longest returns the retention that keeps all that either keeps.
func (r Retention) Longest(other Retention) Retention {
	longer := func(a, b int64) int64 {
		if a < 0 || b < 0 {
			return -1
		}
		return max(a, b)
	}
	ms := longer(r.Ms, other.Ms)
	return Retention{ms, longer(r.Bytes, other.Bytes), ms >= 0 && (r.FromArrival || other.FromArrival)}
}

// Covers reports whether a retention keeps all that another one keeps.
func (r Retention) Covers(other Retention) bool { return r.Longest(other) == r.Longest(r) }

// RetentionDefaults are the brokers' values for the topics that have none of their own.
type RetentionDefaults struct {
	Retention
	Deletes bool `json:"deletes"` // log.cleanup.policy includes "delete"
}

// Longest is like that of a Retention.
func (d RetentionDefaults) Longest(other RetentionDefaults) RetentionDefaults {
	return RetentionDefaults{d.Retention.Longest(other.Retention), d.Deletes && other.Deletes}
}

// EarlierRetention is what a topic had before a user shortened it. Until the given time, the records that only the new
// retention deletes go to the trash.
type EarlierRetention struct {
	Retention
	TopicID kafka.TopicID `json:"topic_id"`
	User    string        `json:"user,omitempty"`
	Until   int64         `json:"until_ms"`
}

// TrashSettings is the cluster's state of the trash.
type TrashSettings struct {
	// DefaultMs stands in for trash.retention.ms where that is not set. It is 0 in a cluster that an earlier version has created.
	DefaultMs int64 `json:"default_ms,omitempty"`
	// Known are the defaults that the controller saw last. With them, a node that starts with shorter ones deletes nothing for
	// good before the controller notices. It may be nil.
	Known *RetentionDefaults `json:"known,omitempty"`
	// Earlier, User and Until are like an EarlierRetention. Earlier may be nil.
	Earlier *RetentionDefaults `json:"earlier,omitempty"`
	User    string             `json:"user,omitempty"`
	Until   int64              `json:"until_ms,omitempty"`
}

// Record returns the record that stores the settings.
func (s TrashSettings) Record() Record { return Document(TrashSettingsResource, "", s) }

// trash holds the documents of the trash.
type trash struct {
	entries  tree[*TrashEntry] // by id
	byTopic  tree[*TrashEntry] // by the 16 bytes of the topic id, and then the entry's id; only those that are not gone
	deleted  tree[*TrashEntry] // those of byTopic that keep a deleted topic, by its name, a slash, and the entry's id
	objects  tree[keptObjects] // by keptKey
	earlier  tree[EarlierRetention]
	settings TrashSettings
	restores int // that are running
}

func (t *trash) copy() trash {
	return trash{copyTree(&t.entries), copyTree(&t.byTopic), copyTree(&t.deleted), copyTree(&t.objects), copyTree(&t.earlier),
		t.settings, t.restores}
}

// setEntry stores an entry, or removes it if it is nil.
func (t *trash) setEntry(id string, e *TrashEntry) {
	t.joinObjects(id, e)
	if old, had := drop(&t.entries, id); had {
		drop(&t.byTopic, string(old.TopicID[:])+id)
		drop(&t.deleted, old.Topic+"/"+id)
		if old.Restoring() {
			t.restores--
		}
	}
	if e == nil {
		return
	}
	put(&t.entries, id, e)
	if e.Gone == "" {
		put(&t.byTopic, string(e.TopicID[:])+id, e)
	}
	if e.Gone == "" && e.Cause == wire.TopicDeleted {
		put(&t.deleted, e.Topic+"/"+id, e)
	}
	if e.Restoring() {
		t.restores++
	}
}

func (t *trash) setEarlier(topic string, r *EarlierRetention) {
	if r == nil {
		drop(&t.earlier, topic)
		return
	}
	put(&t.earlier, topic, *r)
}

// TrashEntry returns an entry, or nil.
func (i *Image) TrashEntry(id string) *TrashEntry {
	e, _ := lookUp(&i.trash.entries, id)
	return e
}

// TrashCount returns the number of entries, including those that are gone.
func (i *Image) TrashCount() int { return length(&i.trash.entries) }

// TrashEntries returns all entries, the oldest first.
func (i *Image) TrashEntries() (all []*TrashEntry) {
	scan(&i.trash.entries, func(_ string, e *TrashEntry) bool {
		all = append(all, e)
		return true
	})
	slices.SortStableFunc(all, byAge)
	return all
}

func byAge(a, b *TrashEntry) int { return cmp.Compare(a.At, b.At) }

// TrashOf returns the entries that keep records of a topic, the oldest first.
func (i *Image) TrashOf(topic kafka.TopicID) (all []*TrashEntry) {
	prefix := string(topic[:])
	ascend(&i.trash.byTopic, prefix, func(key string, e *TrashEntry) bool {
		matches := strings.HasPrefix(key, prefix)
		if matches {
			all = append(all, e)
		}
		return matches
	})
	slices.SortStableFunc(all, byAge)
	return all
}

// TrashedTopic returns the entry that keeps a deleted topic, or nil.
func (i *Image) TrashedTopic(topic kafka.TopicID) *TrashEntry {
	for _, e := range i.TrashOf(topic) {
		if e.Cause == wire.TopicDeleted {
			return e
		}
	}
	return nil
}

// TrashedNamesakes returns the entries that keep records of earlier topics with the name of an existing one. It leaves out the topics
// that have been restored under that name.
func (i *Image) TrashedNamesakes(name string) []*TrashEntry {
	topic := i.Topic(name)
	if topic == nil || i.RestoreInto(topic.ID) != nil {
		return nil
	}
	entries := i.TrashEntries()
	own := []kafka.TopicID{topic.ID}
	for _, e := range entries {
		if slices.Contains(e.RestoredAs, name) {
			own = append(own, e.TopicID)
		}
	}
	return slices.DeleteFunc(entries, func(e *TrashEntry) bool { return e.Topic != name || e.Gone != "" || slices.Contains(own, e.TopicID) })
}

// TrashHasDeleted reports whether the trash keeps a deleted topic with a name.
func (i *Image) TrashHasDeleted(name string) (found bool) {
	ascend(&i.trash.deleted, name+"/", func(_ string, first *TrashEntry) bool {
		found = first.Topic == name
		return false
	})
	return found
}

// TrashKeeps reports whether an entry needs an object, of which only Base and ID have to be set.
func (i *Image) TrashKeeps(p PartitionID, o Object) bool {
	return slices.ContainsFunc(i.TrashOf(p.Topic), func(e *TrashEntry) bool {
		if p.Partition < 0 || int(p.Partition) >= len(e.Partitions) {
			return false
		}
		objects := e.Partitions[p.Partition].Objects
		at, found := slices.BinarySearchFunc(objects, o.Base, func(kept Object, base int64) int { return cmp.Compare(kept.Base, base) })
		return found && objects[at].ID == o.ID
	})
}

// TrashSettings returns the cluster's state of the trash.
func (i *Image) TrashSettings() TrashSettings { return i.trash.settings }

// EarlierRetention returns the retention that a topic had before it was shortened, if the trash still minds that.
func (i *Image) EarlierRetention(t *Topic) (r EarlierRetention, ok bool) {
	r, ok = lookUp(&i.trash.earlier, t.Name)
	return r, ok && r.TopicID == t.ID
}

// EarlierRetentions calls visit for each of these, with its topic's name, until visit returns false.
func (i *Image) EarlierRetentions(visit func(topic string, r EarlierRetention) bool) {
	scan(&i.trash.earlier, visit)
}

// The transactions that were open in a deleted topic end without it. Their outcomes are further configs of its entry, under the
// producer's id, so that each is a small record.

// TrashOutcome returns how the transaction has ended that a producer had open when an entry's topic was deleted.
func (i *Image) TrashOutcome(entry string, producer int64) (committed, known bool) {
	value, known := i.Config(TrashResource, entry, strconv.FormatInt(producer, 10))
	return value == "commit", known
}

// TrashOutcomeRecord returns the record that stores such an outcome.
func TrashOutcomeRecord(entry string, producer int64, committed bool) Record {
	outcome := "abort"
	if committed {
		outcome = "commit"
	}
	return &ConfigRecord{Resource: Resource{TrashResource, entry}, Key: strconv.FormatInt(producer, 10), Value: &outcome}
}

// fencedKey is such a config for a node that may not have known of the deletion when one of these transactions was committed.
func fencedKey(node kafka.NodeID) string { return "fenced." + strconv.Itoa(int(node)) }

// WasFencedAtCommit reports whether a node was fenced when a transaction in an entry's deleted topic was committed.
func (i *Image) WasFencedAtCommit(entry string, node kafka.NodeID) bool {
	_, set := i.Config(TrashResource, entry, fencedKey(node))
	return set
}

// FencedAtCommitRecord returns the record that stores this.
func FencedAtCommitRecord(entry string, node kafka.NodeID) Record {
	return &ConfigRecord{Resource: Resource{TrashResource, entry}, Key: fencedKey(node), Value: new("true")}
}

// succeededKey is one more such config. It marks a deleted topic whose name a later topic has had.
const succeededKey = "succeeded"

// WasSucceeded reports whether a later topic with the name of an entry's deleted topic has been deleted, too.
func (i *Image) WasSucceeded(entry string) bool {
	_, set := i.Config(TrashResource, entry, succeededKey)
	return set
}

// SucceededRecord returns the record that stores this.
func SucceededRecord(entry string) Record {
	return &ConfigRecord{Resource: Resource{TrashResource, entry}, Key: succeededKey, Value: new("true")}
}

// RemoveTrashEntry returns the records that remove an entry with its outcomes.
func (i *Image) RemoveTrashEntry(id string) (records []Record) {
	for key := range i.Configs(TrashResource, id).All {
		records = append(records, &ConfigRecord{Resource: Resource{TrashResource, id}, Key: key})
	}
	return records
}

// RestoreInto returns the entry that is being restored to a topic, or nil.
func (i *Image) RestoreInto(topic kafka.TopicID) *TrashEntry {
	for _, e := range i.TrashRestores() {
		if e.Restore.TopicID == topic {
			return e
		}
	}
	return nil
}

// TrashRestores returns the entries that are being restored.
func (i *Image) TrashRestores() (running []*TrashEntry) {
	if i.trash.restores == 0 {
		return nil
	}
	scan(&i.trash.entries, func(_ string, e *TrashEntry) bool {
		if e.Restoring() {
			running = append(running, e)
		}
		return true
	})
	return running
}

// WithoutTrashRestores returns the image that clients see. It lacks the topics that are being restored from the trash, because a
// consumer would find such a topic shorter than its position, and start over.
func (i *Image) WithoutTrashRestores() *Image {
	running := i.TrashRestores()
	if len(running) == 0 {
		return i
	}
	d := i.Delta()
	for _, e := range running {
		if t := i.TopicByID(e.Restore.TopicID); t != nil {
			d.deleteTopic(t)
		}
	}
	return d.Image()
}
