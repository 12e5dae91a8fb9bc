package backup

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// A backup can have a version of the metadata for each step. But a version has all topics of the earlier ones, unless a topic
// was deleted in between, or the cluster has gone back to older metadata. So a catalog bisects the versions for these events.

// Catalog lists the topics that a backup has at any of its moments. The zero value is ready for Update.
type Catalog struct {
	Exists bool // the backup has any metadata

	read   Number // the last version of the metadata that topics has
	topics map[kafka.TopicID]cataloged
}

type cataloged struct {
	name string
	last Number
}

func listMetadata(h bucket.Home) (steps []Number, err error) {
	err = h.Walk(metadataDir, func(name string) bool {
		var n Number
		if _, err := fmt.Sscanf(name, metadataDir+"%016x", &n); err == nil && metadataName(n) == name {
			steps = append(steps, n)
		}
		return true
	})
	return steps, err
}

// Update adds the versions of the metadata that are new since the last call. After an error, the catalog may lack topics.
func (c *Catalog) Update(h bucket.Home) error {
	steps, err := listMetadata(h)
	if err != nil {
		return err
	}
	if c.Exists = len(steps) > 0; c.topics == nil || !c.Exists {
		c.read, c.topics = 0, map[kafka.TopicID]cataloged{}
	}
	maps.DeleteFunc(c.topics, func(_ kafka.TopicID, t cataloged) bool { return t.last < steps[0] })
	steps = slices.DeleteFunc(steps, func(n Number) bool { return n <= c.read })
	if len(steps) == 0 {
		return nil
	}
	first, err := c.addVersion(h, steps[0])
	if err != nil {
		return err
	}
	last := first
	if len(steps) > 1 {
		if last, err = c.addVersion(h, steps[len(steps)-1]); err != nil {
			return err
		}
	}
	if err := c.addBetween(h, steps, first, last); err != nil {
		return err
	}
	c.read = steps[len(steps)-1]
	return nil
}

// version is what a catalog compares of a version of the metadata.
type version struct {
	lastDeleted kafka.TopicID
	epoch       metadata.BucketEpoch
	topics      map[kafka.TopicID]bool
}

// covers reports whether v has the topics of all versions since an earlier one. Either may be nil.
func (v *version) covers(earlier *version) bool {
	if v == nil || earlier == nil || v.lastDeleted != earlier.lastDeleted || v.epoch.Term != earlier.epoch.Term {
		return false
	}
	for id := range earlier.topics { // any order
		if !v.topics[id] {
			return false
		}
	}
	return true
}

// addVersion adds the topics of one version. It returns nil if that has expired, so that no restore can use it.
func (c *Catalog) addVersion(h bucket.Home, n Number) (*version, error) {
	image, _, err := readMetadata(h, State{Metadata: n})
	if errors.Is(err, bucket.ErrMissing) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	v := &version{lastDeleted: image.LastDeleted(), epoch: image.BucketEpoch(), topics: map[kafka.TopicID]bool{}}
	for t := range image.Topics {
		v.topics[t.ID] = true
		if n >= c.topics[t.ID].last {
			c.topics[t.ID] = cataloged{t.Name, n}
		}
	}
	return v, nil
}

// addBetween adds the topics of some versions, of which it has read the first and the last.
func (c *Catalog) addBetween(h bucket.Home, steps []Number, first, last *version) error {
	if len(steps) <= 2 || last.covers(first) {
		return nil
	}
	half := len(steps) / 2
	middle, err := c.addVersion(h, steps[half])
	if err != nil {
		return err
	}
	if err := c.addBetween(h, steps[:half+1], first, middle); err != nil {
		return err
	}
	return c.addBetween(h, steps[half:], middle, last)
}

// HasTopic reports whether any topic matches.
func (c *Catalog) HasTopic(matches func(id kafka.TopicID, name string) bool) bool {
	for id, t := range c.topics { // any order
		if matches(id, t.name) {
			return true
		}
	}
	return false
}

// IsRestored reports whether a backup is that of a restored cluster. It returns false for one with another key.
func IsRestored(h bucket.Home) (bool, error) {
	steps, err := listMetadata(h)
	if err != nil || len(steps) == 0 || wrongKey(h) != nil {
		return false, err
	}
	image, _, err := readMetadata(h, State{Metadata: steps[len(steps)-1]})
	return err == nil && image.Archive().Restores > 0, err
}
