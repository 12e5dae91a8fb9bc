package metadata

import "github.com/gregorhq/gregor/internal/protocol/kafka"

// KeyCheck means that a topic with a key index may have a key outside the partition in which reads and conditions look for it.
// A topic has none if each of its records was checked, when it was produced or later. See package keycheck.
type KeyCheck struct {
	// Since is the offset of the metadata at which the check began. It tells one check of a topic from the next.
	Since int64 `json:"since"`
	// CleanSoFar is set while a link or a restore still adds records, none of which has been misplaced.
	CleanSoFar bool `json:"clean_so_far,omitempty"`
	// Misplaced is set if some partitions are known to have keys of others.
	Misplaced bool `json:"misplaced,omitempty"`
}

// KeyCheckRecord returns the record that stores a topic's check, or removes it if it is nil.
func KeyCheckRecord(topic kafka.TopicID, c *KeyCheck) Record {
	if c == nil {
		return Document(KeyCheckResource, topic.String(), nil)
	}
	return Document(KeyCheckResource, topic.String(), c)
}

// KeyCheck returns a topic's check, if it has one.
func (i *Image) KeyCheck(topic kafka.TopicID) (KeyCheck, bool) {
	return lookUp(&i.keyChecks, string(topic[:]))
}

// KeyChecks calls visit for each check, including those of deleted topics, until visit returns false.
func (i *Image) KeyChecks(visit func(kafka.TopicID, KeyCheck) bool) {
	scan(&i.keyChecks, func(id string, c KeyCheck) bool { return visit(kafka.TopicID([]byte(id)), c) })
}

func (d *Delta) setKeyCheck(name string, c *KeyCheck) {
	id, err := kafka.ParseTopicID(name)
	switch {
	case err != nil: // it is about no topic
	case c == nil:
		drop(&d.next.keyChecks, string(id[:]))
	default:
		put(&d.next.keyChecks, string(id[:]), *c)
	}
}
