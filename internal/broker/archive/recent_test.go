package archive_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// crowded lists so many further packs that the next sweep is far off.
type crowded struct{ bucket.Store }

func (s crowded) List(dir, page string) ([]string, string, error) {
	names, next, err := s.Store.List(dir, page)
	if strings.HasSuffix(dir, "/packs/") && next == "" {
		names = append(names, slices.Repeat([]string{dir + "z"}, 50_000)...)
	}
	return names, next, err
}

func TestLargeBackupNoticesALostPackBetweenItsSweeps(t *testing.T) {
	for name, notice := range map[string]func(*cluster){
		"by itself":  func(c *cluster) { c.World.Run(8 * time.Second) },
		"when asked": func(c *cluster) { c.command(wire.BackupCommand{Action: wire.BackUpNow}) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t, bucket.NewMemory(), nil, 1)
			c.create()
			c.produce(0, 5)
			c.backUp()
			pack := c.objects("backup/packs/")[0]
			c.wrap = func(s bucket.Store) bucket.Store { return crowded{s} }
			c.World.Run(2 * time.Second)
			checkedAt := c.Controller().Node().Archive.Backup().CheckedAt
			equal(t, "has been checked", checkedAt > 0, true)
			equal(t, "deletion", c.store.Delete(pack), nil)
			notice(c)
			equal(t, "the last whole check", c.Controller().Node().Archive.Backup().CheckedAt, checkedAt)
			source, cuts := c.source()
			equal(t, "records", c.restore(source, cuts[len(cuts)-1]).consume(0, 9000), c.values[0])
		})
	}
}

func TestBackupStatusKnowsOfALostTieredObject(t *testing.T) {
	c := newTiered(t, 1)
	c.tier(35)
	c.backUp()
	equal(t, "deletion", c.store.Delete(c.objects("tiered/")[0]), nil)
	c.World.Run(5 * time.Second)
	equal(t, "lacks an object", c.Controller().Node().Archive.Backup().LacksTiered, true)
}
