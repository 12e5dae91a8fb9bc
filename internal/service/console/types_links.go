package console

import (
	"time"

	"github.com/gregorhq/gregor/internal/cluster/diagnose"
)

// LinkDetail describes a link, which copies another cluster with the same offsets.
type LinkDetail struct {
	diagnose.LinkSummary
	Contact     *time.Time         `json:"contact"`      // when the link last got the source's offsets
	Groups      int                `json:"groups"`       // whose offsets are copied
	MovedGroups int                `json:"moved_groups"` // which are used here, and left alone
	ACLs        int                `json:"acls"`
	Obstacles   []string           `json:"obstacles"`   // what is in the way of a promotion
	LacksUsers  bool               `json:"lacks_users"` // some of the source's users have no password here
	Notes       []string           `json:"notes"`       // what else is left to do
	Problems    []diagnose.Problem `json:"problems"`
	Differences []LinkDifference   `json:"differences"`

	GroupOffsets *time.Time `json:"group_offsets"` // when the last complete copy of the groups' offsets began
}

// LinkDifference is something that belongs to a linked topic, and is not the same here as on the source.
type LinkDifference struct {
	Text     string `json:"text"` // with both values
	Remedy   string `json:"remedy"`
	Obstacle bool   `json:"obstacle"` // it would skip, misread or delete records
}

// LinkedTopic is a topic of a link.
type LinkedTopic struct {
	Topic      string `json:"topic"`
	State      string `json:"state"` // copying, paused, failed, unlinked, promoting, promoted, failing_over or failed_over
	Partitions int    `json:"partitions"`
	Lag        *int64 `json:"lag"` // offsets of the source that the copy lacks
	Note       string `json:"note"`
}

// Promotion asks to open a link's topics without loss.
type Promotion struct {
	IgnoreUsers       bool `json:"ignore_users,omitempty"`       // go on although users have no password here
	IgnoreDifferences bool `json:"ignore_differences,omitempty"` // go on although differences affect records
}
