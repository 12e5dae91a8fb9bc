package backup

import (
	"errors"
	"fmt"
	"maps"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// maxCatalogReads limits the versions of the metadata that one Update reads.
const maxCatalogReads = 500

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

// Update reads the versions of the metadata that are new since the last call. After an error, the catalog may lack topics.
func (c *Catalog) Update(h bucket.Home) error {
	steps, err := listMetadata(h)
	if err != nil {
		return err
	}
	if c.Exists = len(steps) > 0; c.topics == nil || !c.Exists {
		c.read, c.topics = 0, map[kafka.TopicID]cataloged{}
	}
	maps.DeleteFunc(c.topics, func(_ kafka.TopicID, t cataloged) bool { return t.last < steps[0] })
	reads := 0
	for _, n := range steps {
		if n <= c.read {
			continue
		}
		if reads++; reads > maxCatalogReads {
			return fmt.Errorf("its backup has more than %d unread versions of the metadata", maxCatalogReads)
		}
		image, _, err := readMetadata(h, State{Metadata: n})
		if errors.Is(err, bucket.ErrMissing) { // it has expired, and no restore can use it
			continue
		} else if err != nil {
			return err
		}
		image.Topics(func(t *metadata.Topic) bool {
			c.topics[t.ID] = cataloged{t.Name, n}
			return true
		})
		c.read = n
	}
	return nil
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
