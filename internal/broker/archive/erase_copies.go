package archive

// The metadata does not know all copies of a topic that Gregor has made in the bucket. It forgets a backup when the bucket seems
// empty for a moment. A restore gives a cluster a new id, and neither the old nor the new one hears of the other again. And
// the backup may hold a deleted topic of the same name. So an erasure looks at the bucket itself before it is finished.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/tier"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// maxCopies limits the phrases for a topic, which the metadata stores with each erasure.
const maxCopies = 10

// Copies is what the bucket holds of some topics, besides what the metadata lists.
type Copies struct {
	// UnlistedBackup means that the cluster's directory has a backup that its metadata does not know.
	UnlistedBackup bool
	// Unreached has a phrase for each copy that an erasure cannot change, and for each check that has failed.
	Unreached map[kafka.TopicID][]string
}

// catalogs remembers the topics in the backups, by cluster id.
type catalogs struct {
	sync.Mutex
	of map[string]*backup.Catalog
}

// copySearch is one call of FindCopies.
type copySearch struct {
	Copies
	own      bucket.Home
	image    *metadata.Image
	topics   []kafka.TopicID
	catalogs map[string]*backup.Catalog
}

// FindCopies looks for copies of some topics in the bucket, and writes nothing.
func (s *Service) FindCopies(topics []kafka.TopicID, done func(Copies)) {
	if s.Remote == nil {
		done(Copies{})
		return
	}
	c := &copySearch{Copies: Copies{Unreached: map[kafka.TopicID][]string{}}, image: s.env.Image()}
	for _, id := range topics {
		if !slices.Contains(c.topics, id) {
			c.topics = append(c.topics, id)
		}
	}
	s.steps.use(func(h bucket.Home) error {
		s.catalogs.Lock()
		defer s.catalogs.Unlock()
		c.own, c.catalogs = h, map[string]*backup.Catalog{}
		maps.Copy(c.catalogs, s.catalogs.of)
		s.catalogs.of = c.catalogs
		return c.run()
	}, func(err error) {
		if err != nil {
			c.addToAll(fmt.Sprintf(wire.UncheckedCopy+"the bucket, which could not be checked (%v): repeat the erasure when it works", err))
		}
		done(c.Copies)
	})
}

func (c *copySearch) add(topic kafka.TopicID, phrase string) {
	switch all := c.Unreached[topic]; {
	case len(all) < maxCopies:
		c.Unreached[topic] = append(all, phrase)
	case len(all) == maxCopies:
		c.Unreached[topic] = append(all, "more copies in the bucket: repeat the erasure when those above are gone")
	}
}

func (c *copySearch) addToAll(phrase string) {
	for _, id := range c.topics {
		c.add(id, phrase)
	}
}

func (c *copySearch) catalog(h bucket.Home) (*backup.Catalog, error) {
	catalog := cmp.Or(c.catalogs[h.Cluster], new(backup.Catalog))
	c.catalogs[h.Cluster] = catalog
	return catalog, catalog.Update(h)
}

func (c *copySearch) run() error {
	a := c.image.Archive()
	if a.Claim != "" { // a directory that is not mounted looks empty
		if _, err := backup.ReadMarker(c.own, a.Claim); err != nil {
			return err
		}
	}
	own, unread := c.catalog(c.own)
	if c.UnlistedBackup = own.Exists && !a.Running && a.Newest == 0; c.UnlistedBackup {
		c.addToAll(fmt.Sprintf("an earlier backup, in %s/backup/; a restore leaves the records out", c.own.Cluster))
	}
	c.findVersions(own.Exists)
	for _, id := range c.topics {
		if c.hasNamesake(own, id) {
			c.add(id, "an earlier topic with this name in the backup, until it expires; a restore of that topic serves its records")
		}
	}
	clusters, err := backup.Clusters(c.own.Store)
	for _, cluster := range clusters {
		if cluster == c.own.Cluster {
			continue
		}
		if err := c.findIn(bucket.Home{Store: c.own.Store, Cluster: cluster, Key: c.own.Key}); err != nil {
			c.addToAll(fmt.Sprintf(wire.UncheckedCopy+"%s/ of the bucket, which could not be checked (%v)", cluster, err))
		}
	}
	maps.DeleteFunc(c.catalogs, func(cluster string, _ *backup.Catalog) bool { return !slices.Contains(clusters, cluster) })
	return cmp.Or(unread, err)
}

// findVersions names the store's own copies, for the topics that have been in the bucket.
func (c *copySearch) findVersions(backedUp bool) {
	stored := slices.DeleteFunc(slices.Clone(c.topics), func(id kafka.TopicID) bool { return !backedUp && !c.wasTiered(id) })
	if len(stored) == 0 {
		return
	}
	setting, err := c.own.Store.Keeps()
	for _, id := range stored {
		if err != nil {
			c.add(id, fmt.Sprintf("any deleted objects that the store keeps, which could not be checked (%v)", err))
		} else if setting != "" {
			c.add(id, fmt.Sprintf("deleted objects in %s/, which the store keeps because of %s: expire them there", c.own.Cluster, setting))
		}
	}
}

func (c *copySearch) wasTiered(id kafka.TopicID) bool {
	t := c.image.TopicByID(id)
	return t == nil || slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool {
		list := c.image.Tier(metadata.PartitionID{Topic: id, Partition: p.Number})
		return list.Version > 0 || list.Objects > 0
	})
}

func (c *copySearch) hasNamesake(catalog *backup.Catalog, id kafka.TopicID) bool {
	t := c.image.TopicByID(id)
	return t != nil && catalog.HasTopic(func(other kafka.TopicID, name string) bool { return name == t.Name && other != id })
}

// findIn names the copies in another cluster's directory. Clusters that only share the bucket have no topic id in common.
func (c *copySearch) findIn(h bucket.Home) error {
	catalog, unread := new(backup.Catalog), error(nil)
	restored, err := c.image.Archive().Restores > 0, error(nil)
	if !restored {
		restored, unread = backup.IsRestored(h)
	}
	if restored {
		catalog, unread = c.catalog(h)
	}
	related := catalog.HasTopic(func(id kafka.TopicID, _ string) bool { return c.image.TopicByID(id) != nil || c.image.WasDeleted(id) })
	for _, id := range c.topics {
		has := catalog.HasTopic(func(other kafka.TopicID, _ string) bool { return other == id }) || related && c.hasNamesake(catalog, id)
		if !has {
			err = cmp.Or(err, h.Walk(tier.TopicDirectory(id), func(string) bool {
				has = true
				return false
			}))
		}
		if has {
			c.add(id, fmt.Sprintf("the copy of the cluster %s, from before or after a restore, which serves the records: "+
				"erase the key there too, or if that cluster is gone, delete %[1]s/ and clusters/%[1]s/ in the bucket", h.Cluster))
		}
	}
	return cmp.Or(unread, err)
}
