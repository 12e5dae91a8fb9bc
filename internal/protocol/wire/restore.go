package wire

import "time"

// RestoredFromTag carries a RestoreSource in a topic of a CreateTopics request.
const RestoredFromTag = 10022

// RestoreSource says which topic of a backup a new topic is restored from, and as of which moment.
type RestoreSource struct {
	Topic string    `json:"topic"`
	Time  time.Time `json:"time"`
}
