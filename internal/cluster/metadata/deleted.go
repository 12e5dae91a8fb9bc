package metadata

import (
	"github.com/tidwall/btree"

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
	numbers btree.Map[string, int64]        // by the 16 bytes of the id
	ids     btree.Map[int64, kafka.TopicID] // in the order of deletion
}

// WasDeleted reports whether the image shows that a topic has been deleted. It returns false for a deletion long ago.
func (i *Image) WasDeleted(id kafka.TopicID) bool {
	_, ok := i.deleted.numbers.Get(string(id[:]))
	return ok
}

func (d *deletedTopics) copy() deletedTopics { return deletedTopics{*d.numbers.Copy(), *d.ids.Copy()} }

func (d *deletedTopics) add(id kafka.TopicID) {
	d.remove(id)
	last, _, _ := d.ids.Max()
	d.numbers.Set(string(id[:]), last+1)
	d.ids.Set(last+1, id)
	if _, oldest, _ := d.ids.Min(); d.ids.Len() > maxDeletedTopics {
		d.remove(oldest)
	}
}

func (d *deletedTopics) remove(id kafka.TopicID) {
	if number, ok := d.numbers.Delete(string(id[:])); ok {
		d.ids.Delete(number)
	}
}
