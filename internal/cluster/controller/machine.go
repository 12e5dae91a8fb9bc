package controller

import (
	"crypto/sha256"
	"time"

	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/cluster/placement"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// machine is the controller's state. The fields current, delta and topicNames hold the metadata, which is
// replayed from the metadata log. Everything else exists only on the active controller, and a new controller starts
// without it.
type machine struct {
	parsedPolicy config.Policy
	policyTexts  []string // from which it was parsed

	options *Options
	current *metadata.Image
	delta   *metadata.Delta // changes that are not in current yet; may be nil

	topicNames topicNames

	sessions map[kafka.NodeID]*session
	// reservations are node ids that were assigned to nodes that have not registered yet.
	reservations map[kafka.NodeID]reservation
	// lastServed has the previous registration of each broker that has registered again, until its first heartbeat.
	lastServed map[kafka.NodeID]*metadata.Broker
	// loads and disks are from the last round of the balancer. loads also counts the partitions created since.
	loads map[int32]placement.Load
	disks map[int32][]placement.Disk
	// bucketToken marks the bucket epochs of this controller. It is 0 until the first one.
	bucketToken uint64
	// returning says until when a broker whose maintenance has ended gets each partition back as soon as it is in sync.
	returning map[kafka.NodeID]time.Time
	// tentative is the running decision if its records may be discarded, and otherwise nil.
	tentative *plannedDecision
	// shard runs this machine's decisions. electsSoon is set while electLeaderlessSoon waits for it.
	shard      shard
	electsSoon bool
}

func newMachine(options *Options) *machine {
	return &machine{
		options: options, current: metadata.Empty(), topicNames: topicNames{},
		lastServed: map[kafka.NodeID]*metadata.Broker{}, returning: map[kafka.NodeID]time.Time{},
		sessions: map[kafka.NodeID]*session{}, reservations: map[kafka.NodeID]reservation{}, loads: map[int32]placement.Load{},
	}
}

func (m *machine) codec() metadata.Codec {
	return metadata.Codec{Base: func() int64 { return m.image().Offset() }}
}

// Replay applies a record to the image.
func (m *machine) Replay(offset int64, record metadata.Record) {
	switch r := record.(type) {
	case *metadata.TopicRecord:
		m.topicNames.add(r.Name)
	case *metadata.RemoveTopic:
		if t := m.image().TopicByID(r.ID); t != nil {
			m.topicNames.remove(t.Name)
		}
	}
	if m.delta == nil {
		m.delta = m.current.Delta()
	}
	m.delta.Replay(offset, record)
}

// image returns the metadata that reflects all records that the controller has written so far, including uncommitted
// ones.
func (m *machine) image() *metadata.Image {
	if m.delta != nil {
		m.current, m.delta = m.delta.Image(), nil
	}
	return m.current
}

// active reports whether a broker can lead partitions and join an ISR.
func (m *machine) active(id kafka.NodeID) bool { return m.image().Broker(id).Active() }

// newTopicID returns a random id that is not used by any topic.
func (m *machine) newTopicID() kafka.TopicID {
	for {
		var id kafka.TopicID
		for n := range id {
			id[n] = byte(m.options.Runtime.Rand().Uint32())
		}
		if id = toUUIDv4(id); m.image().TopicByID(id) == nil {
			return id
		}
	}
}

// topicIDFor derives a new topic's id from the request's token (see CreateTopicsOnce). It returns the zero id if there
// is no token.
func topicIDFor(token [16]byte, name string) (id kafka.TopicID) {
	if token == ([16]byte{}) {
		return id
	}
	sum := sha256.Sum256(append(token[:], name...))
	copy(id[:], sum[:])
	return toUUIDv4(id)
}

// toUUIDv4 turns random bytes into a version 4 UUID (RFC 9562). Its string form never starts with '-', so that
// command-line tools do not mistake it for a flag.
func toUUIDv4(id kafka.TopicID) kafka.TopicID {
	id[6] = id[6]&0x0f | 0x40
	id[8] = id[8]&0x3f | 0x80
	if id.String()[0] == '-' {
		id[0] &= 0x7f
	}
	return id
}

// newDirectories returns the log directories of new replicas. For a broker with several log directories, it leaves the
// entry unset, and the broker chooses the directory itself.
func (m *machine) newDirectories(replicas []kafka.NodeID) []metadata.DirectoryID {
	directories := make([]metadata.DirectoryID, len(replicas))
	for n, id := range replicas {
		if b := m.image().Broker(id); b != nil && len(b.Directories) == 1 {
			directories[n] = b.Directories[0]
		}
	}
	return directories
}
