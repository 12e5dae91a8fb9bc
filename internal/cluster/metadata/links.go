package metadata

import (
	"encoding/json"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// LinkFeature is advertised by the brokers that keep linked topics closed. It has only level 0.
const LinkFeature = "links"

// Link copies topics from another cluster.
type Link struct {
	Name string `json:"-"`
	wire.LinkSpec
	Ticket  uint64         `json:"ticket"` // of the command that has last set the spec
	Cluster string         `json:"cluster"`
	State   wire.LinkState `json:"state"`
}

// LinkedTopic is a topic of a link. It outlives the local topic.
type LinkedTopic struct {
	Name     string         `json:"-"`
	Link     string         `json:"link"`
	ID       kafka.TopicID  `json:"id"`
	SourceID kafka.TopicID  `json:"source_id"`
	State    wire.LinkState `json:"state"`
	Reason   string         `json:"reason,omitempty"`
	// Run counts the changes of State. A leader starts afresh in each run.
	Run     int  `json:"run"`
	SkipGap bool `json:"skip_gap,omitempty"`
	// Begun counts the partitions that have matched the source. They may skip nothing, even if they are empty.
	Begun int32 `json:"begun,omitempty"`
	// CaughtUp is a time at which the copy lacked nothing, or at which it began. TombstoneMs is the source's
	// delete.retention.ms, or -1 if it does not compact the topic.
	CaughtUp    int64 `json:"caught_up_ms"`
	TombstoneMs int64 `json:"tombstone_ms"`
	// Ends are the offsets at which the copied batches end, from the promotion on.
	Ends    []int64 `json:"ends,omitempty"`
	Aborted int64   `json:"aborted,omitempty"`
	// Synced has the configs that the link has last set, and LeftOut the source's others.
	Synced  map[string]string `json:"synced,omitempty"`
	LeftOut []string          `json:"left_out,omitempty"`
}

// Move changes the state.
func (t *LinkedTopic) Move(to wire.LinkState, reason string) {
	t.State, t.Reason, t.Run = to, reason, t.Run+1
}

// Document returns the record that stores a value as the only config of a resource, or removes it if the value is nil.
func Document(kind ResourceType, name string, value any) Record {
	r := &ConfigRecord{Resource: Resource{kind, name}, Key: archiveKey}
	if value != nil {
		text, _ := json.Marshal(value) // it has only plain fields
		r.Value = new(string(text))
	}
	return r
}

func (i *Image) document(kind ResourceType, name string, into any) bool {
	text, ok := i.Config(kind, name, archiveKey)
	return ok && json.Unmarshal([]byte(text), into) == nil
}

// Record returns the record that stores the link.
func (l Link) Record() Record { return Document(LinkResource, l.Name, l) }

// Record returns the record that stores the topic's state.
func (t LinkedTopic) Record() Record { return Document(LinkedTopicResource, t.Name, t) }

// Link returns a link.
func (i *Image) Link(name string) (l Link, ok bool) {
	l.Name = name
	ok = i.document(LinkResource, name, &l)
	return l, ok
}

// Links returns all links, sorted by name.
func (i *Image) Links() (all []Link) {
	i.ConfiguredResources(LinkResource, func(name string, _ *Configs) bool {
		if l, ok := i.Link(name); ok {
			all = append(all, l)
		}
		return true
	})
	return all
}

// LinkedTopic returns the state of a topic in its link. ok is false if there is none, or if the copy was deleted before it
// opened.
func (i *Image) LinkedTopic(name string) (t LinkedTopic, ok bool) {
	t.Name = name
	ok = i.document(LinkedTopicResource, name, &t) && (t.State.Open() || i.TopicByID(t.ID) != nil)
	return t, ok
}

// LinkedTopics returns the topics of a link, sorted by name.
func (i *Image) LinkedTopics(link string) (all []LinkedTopic) {
	i.ConfiguredResources(LinkedTopicResource, func(name string, _ *Configs) bool {
		if t, ok := i.LinkedTopic(name); ok && t.Link == link {
			all = append(all, t)
		}
		return true
	})
	return all
}
