package metadata

import (
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// LinkFeature is advertised by the brokers that keep linked topics closed. It has only level 0.
const LinkFeature = "links"

// Link copies topics from another cluster. One from an image shares its slices and maps, which must not be modified.
type Link struct {
	Name string `json:"-"`
	wire.LinkSpec
	Ticket  uint64         `json:"ticket"` // of the command that has last set the spec
	Cluster string         `json:"cluster"`
	State   wire.LinkState `json:"state"`
	// WithSchemas makes the link copy the registry's topic, even if its filters do not select that.
	WithSchemas bool `json:"with_schemas,omitempty"`
}

// LinkedTopic is a topic of a link. It outlives the local topic. Like a Link, it shares its slices and maps with the image.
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
	// Gaps has, for each partition, the end of the records that the stream application Application trimmed before they were copied. It
	// is empty once the copy has all that made up for them.
	Gaps        []int64 `json:"gaps,omitempty"`
	Application string  `json:"application,omitempty"`
	// IgnoreDifferences is the flag of the promotion that has last sealed the topic.
	IgnoreDifferences bool `json:"ignore_differences,omitempty"`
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

// Record returns the record that stores the link.
func (l Link) Record() Record { return Document(LinkResource, l.Name, l) }

// Record returns the record that stores the topic's state.
func (t LinkedTopic) Record() Record { return Document(LinkedTopicResource, t.Name, t) }

// links holds the links and their topics.
type links struct {
	byName       tree[*Link]
	topics       tree[*LinkedTopic] // by name
	topicsByLink tree[*LinkedTopic] // the same topics, by linkedTopicKey
}

func linkedTopicKey(link, topic string) string { return link + "\x00" + topic }

func (l *links) copy() links {
	return links{copyTree(&l.byName), copyTree(&l.topics), copyTree(&l.topicsByLink)}
}

// setLink stores a link, or removes it if it is nil.
func (l *links) setLink(name string, link *Link) {
	if link == nil {
		drop(&l.byName, name)
		return
	}
	link.Name = name
	put(&l.byName, name, link)
}

// setTopic stores a topic, or removes it if it is nil.
func (l *links) setTopic(name string, t *LinkedTopic) {
	if old, had := drop(&l.topics, name); had {
		drop(&l.topicsByLink, linkedTopicKey(old.Link, name))
	}
	if t == nil {
		return
	}
	t.Name = name
	put(&l.topics, name, t)
	put(&l.topicsByLink, linkedTopicKey(t.Link, name), t)
}

// Link returns a link.
func (i *Image) Link(name string) (Link, bool) {
	l, ok := lookUp(&i.links.byName, name)
	if !ok {
		return Link{Name: name}, false
	}
	return *l, true
}

// Links returns all links, sorted by name.
func (i *Image) Links() (all []Link) {
	scan(&i.links.byName, func(_ string, l *Link) bool {
		all = append(all, *l)
		return true
	})
	return all
}

// LinkedTopic returns the state of a topic in its link. ok is false if there is none, or if the copy was deleted before it
// opened.
func (i *Image) LinkedTopic(name string) (_ LinkedTopic, ok bool) {
	t, stored := lookUp(&i.links.topics, name)
	if !stored {
		return LinkedTopic{Name: name}, false
	}
	return *t, !i.isDiscarded(*t)
}

func (i *Image) isDiscarded(t LinkedTopic) bool { return !t.State.Open() && i.TopicByID(t.ID) == nil }

// LinkedTopics returns the topics of a link, sorted by name.
func (i *Image) LinkedTopics(link string) []LinkedTopic {
	return slices.DeleteFunc(i.StoredLinkedTopics(link), i.isDiscarded)
}

// StoredLinkedTopics is like LinkedTopics, but includes the copies that were deleted before they opened.
func (i *Image) StoredLinkedTopics(link string) (all []LinkedTopic) {
	ascend(&i.links.topicsByLink, linkedTopicKey(link, ""), func(_ string, t *LinkedTopic) bool {
		if t.Link != link {
			return false
		}
		all = append(all, *t)
		return true
	})
	return all
}
