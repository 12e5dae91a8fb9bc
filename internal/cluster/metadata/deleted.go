package metadata

import (
	"encoding/binary"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// maxDeletedTopics is how many deletions an image remembers.
const maxDeletedTopics = 20_000

// deletedTopics holds the ids of the topics that were deleted most recently.
//
// A node that finds a log of an unknown topic needs to know why the topic is unknown. If it was deleted while the node
// was down, the log must go. If metadata was lost, the log may be the only copy of its records.
//
// A snapshot holds a RemoveTopic record for each id. Older versions ignore these records, because the topics do not
// exist.
type deletedTopics struct {
	places tree[string]        // the keys of ids, by the 16 bytes of the id
	ids    tree[kafka.TopicID] // in the order of deletion
	added  uint64
}

// WasDeleted reports whether the image shows that a topic has been deleted. It returns false for a deletion long ago.
func (i *Image) WasDeleted(id kafka.TopicID) bool {
	_, ok := lookUp(&i.deleted.places, string(id[:]))
	return ok
}

// LastDeleted returns the id of the topic that was deleted last, or zero.
func (i *Image) LastDeleted() kafka.TopicID {
	count := length(&i.deleted.ids)
	if count == 0 {
		return kafka.TopicID{}
	}
	return valueAt(&i.deleted.ids, count-1)
}

func (d *deletedTopics) copy() deletedTopics {
	return deletedTopics{copyTree(&d.places), copyTree(&d.ids), d.added}
}

func (d *deletedTopics) add(id kafka.TopicID) {
	d.remove(id)
	d.added++
	place := string(binary.BigEndian.AppendUint64(nil, d.added))
	put(&d.places, string(id[:]), place)
	put(&d.ids, place, id)
	if length(&d.ids) > maxDeletedTopics {
		d.remove(valueAt(&d.ids, 0))
	}
}

func (d *deletedTopics) remove(id kafka.TopicID) {
	if place, ok := drop(&d.places, string(id[:])); ok {
		drop(&d.ids, place)
	}
}
