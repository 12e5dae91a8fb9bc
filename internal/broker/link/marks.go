package link

import (
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/cluster/controller"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A link overwrites only what it has written itself. An offset that is higher here than on the source may have been
// committed here, or the source may have been rewound. So a new controller must know what the last one wrote.
//
// Offsets change all the time, and the metadata is no place for thousands of them in each round. So the link stores two
// hashes for each group and topic before it commits: of the offsets as they are, and as they will be. If the next controller
// finds either, the offsets are the link's. If not, it never rewinds them, and the comparison shows both sides.

// The keys of a group's marks begin with these words, and end with a topic or a config.
const offsetsMark, configMark = "offsets ", "config "

// notWritten stands in seenGroup.written for a partition in which the group has moved here.
var notWritten = [2]int64{-1, -1}

// offsetMark describes a group's offsets in one topic.
type offsetMark struct {
	Hashes [2]uint64 `json:"hashes"`
	Moved  []int32   `json:"moved,omitempty"` // the partitions that the hashes leave out
}

// groupMarks returns the resource that holds a group's marks. The name of a link has no space.
func groupMarks(link, group string) metadata.Resource {
	return metadata.Resource{Type: metadata.LinkedACLResource, Name: link + " " + group}
}

func (r *round) mark(group, key string) (string, bool) {
	return r.Image().Config(metadata.LinkedACLResource, groupMarks(r.name, group).Name, key)
}

func (o offsets) byTopic() map[string][]kafka.TopicPartition {
	topics := map[string][]kafka.TopicPartition{}
	for _, tp := range o.partitions() {
		topics[tp.Topic] = append(topics[tp.Topic], tp)
	}
	return topics
}

func (m offsetMark) hash(all offsets, partitions []kafka.TopicPartition) uint64 {
	h := fnv.New64a()
	for _, tp := range partitions {
		if one, has := all[tp]; has && !slices.Contains(m.Moved, tp.Partition) {
			fmt.Fprintln(h, tp.Partition, one.at)
		}
	}
	return h.Sum64()
}

// recall fills in what an earlier controller has written.
func (r *round) recall(group string, g *seenGroup) {
	for topic, partitions := range g.own.byTopic() { // any order
		if slices.ContainsFunc(partitions, func(tp kafka.TopicPartition) bool { _, known := g.written[tp]; return known }) {
			continue
		}
		var m offsetMark
		if text, ok := r.mark(group, offsetsMark+topic); !ok || json.Unmarshal([]byte(text), &m) != nil {
			continue
		}
		unchanged := slices.Contains(m.Hashes[:], m.hash(g.own, partitions))
		for _, tp := range partitions {
			if at := g.own[tp].at; slices.Contains(m.Moved, tp.Partition) {
				g.written[tp] = notWritten
			} else if unchanged {
				g.written[tp] = [2]int64{at, at}
			}
		}
	}
}

// changedMarks returns the records that must be stored before some offsets are committed.
func (s *groupSync) changedMarks(group string, g *seenGroup, commits offsets) (records []metadata.Record) {
	after := maps.Clone(g.own)
	maps.Copy(after, commits)
	topics := after.byTopic()
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		if linked, ok := s.topics[topic]; !ok || linked.State.Open() {
			continue
		}
		var m, old offsetMark
		anyKnown := false
		for _, tp := range topics[topic] {
			written, known := g.written[tp]
			if anyKnown = anyKnown || known; !known || !slices.Contains(written[:], after[tp].at) {
				m.Moved = append(m.Moved, tp.Partition)
			}
		}
		m.Hashes = [2]uint64{m.hash(g.own, topics[topic]), m.hash(after, topics[topic])}
		stored, _ := s.mark(group, offsetsMark+topic)
		_ = json.Unmarshal([]byte(stored), &old) // it is replaced if it is missing
		holds := slices.Equal(old.Moved, m.Moved) && old.Hashes[1] == m.Hashes[1] && slices.Contains(old.Hashes[:], m.Hashes[0])
		if anyKnown && !holds {
			text, _ := json.Marshal(m)
			records = append(records, &metadata.ConfigRecord{Resource: groupMarks(s.name, group), Key: offsetsMark + topic, Value: new(string(text))})
		}
	}
	return records
}

func (r *round) storeMarks(t *task, records []metadata.Record) error {
	return editAll(t, records, func(e *controller.Editor, record metadata.Record) error {
		if _, exists := e.Image().Link(r.name); !exists {
			return errOutdated
		}
		e.Add(record)
		return nil
	})
}

// dropGroupMarks removes the marks of the groups that the source no longer has.
func (r *round) dropGroupMarks(t *task) error {
	if r.facts.groupConfigs == nil { // a group may have only configs
		return nil
	}
	return r.storeMarks(t, groupMarkRemovals(r.Image(), r.name, func(group string) bool {
		_, configured := r.facts.groupConfigs[group]
		return r.groups[group] == nil && !configured
	}))
}

func groupMarkRemovals(image *metadata.Image, link string, gone func(group string) bool) (records []metadata.Record) {
	image.ConfiguredResources(metadata.LinkedACLResource, func(name string, marks *metadata.Configs) bool {
		if group, ok := strings.CutPrefix(name, link+" "); ok && gone(group) {
			for key := range marks.All {
				records = append(records, &metadata.ConfigRecord{Resource: groupMarks(link, group), Key: key})
			}
		}
		return true
	})
	return records
}
