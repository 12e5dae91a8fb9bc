package archive_test

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/archive"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/record"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

// distant makes each read and deletion of a tiered object take a round trip, in the virtual time of countTrips.
type distant struct{ bucket.Store }

const roundTrip = 100 * time.Millisecond

func travel(name string) {
	if strings.Contains(name, "/tiered/") {
		time.Sleep(roundTrip)
	}
}

func (s distant) Get(name string, offset, length int64) (io.ReadCloser, error) {
	travel(name)
	return s.Store.Get(name, offset, length)
}

func (s distant) Delete(name string) error {
	travel(name)
	return s.Store.Delete(name)
}

// Put begins the body twice, as a real store does.
func (s distant) Put(name string, size int64, body io.Reader) error {
	if _, err := io.CopyN(io.Discard, body, size/2); err != nil {
		return err
	}
	if err := bucket.Rewind(body); err != nil {
		return err
	}
	return s.Store.Put(name, size, body)
}

// farCluster is a node whose bulk jobs have a budget.
type farCluster struct {
	*cluster
	budget *bucket.Budget
	trips  int // in a row
	// Work at one moment of the cluster overlaps, so it counts from the trips before that moment.
	moment time.Time
	before int
}

func (c *farCluster) countTrips(work func()) {
	if now := c.World.Now(); now.Sub(c.moment) >= c.latency || c.trips == 0 {
		c.moment, c.before = now, c.trips
	}
	bubble.Test(c.T, func(*testing.T) {
		began := time.Now()
		work()
		c.trips = max(c.trips, c.before+int(time.Since(began)/roundTrip))
	})
}

func newFarCluster(t *testing.T) *farCluster {
	c := &farCluster{cluster: newCluster(t, bucket.NewMemory(), nil, 0), budget: bucket.NewBudget(128 << 20)}
	attach := c.Bucket
	c.Bucket = func(p *nodetest.Process) *archive.Bucket {
		b := attach(p)
		run := b.Run
		b.Budget = c.budget
		b.Run = func(work func(bucket.Store), done func()) {
			run(func(s bucket.Store) { c.countTrips(func() { work(distant{s}) }) }, done)
		}
		return b
	}
	c.Create()
	c.settle()
	return c
}

// produceChunks writes records of which each takes a chunk.
func (c *cluster) produceChunks(count int) {
	for range count {
		value := fmt.Sprint(len(c.values[0]), strings.Repeat(" ", 600_000))
		c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli(), []byte("k"), []byte(value))
		c.values[0] = append(c.values[0], value)
	}
}

func (c *farCluster) restoreTopic() {
	c.backUp()
	s, cuts := c.source()
	s.Store = distant{s.Store}
	s.Budget = c.budget
	snapshot, err := s.Open(cuts[len(cuts)-1])
	equal(c.T, "Open", err, nil)
	var mu sync.Mutex
	var imports []wire.Import
	c.countTrips(func() {
		err = snapshot.ReadTopic(&backup.TopicState{Name: "t"}, func(some wire.Import) error {
			mu.Lock()
			defer mu.Unlock()
			imports = append(imports, some)
			return nil
		})
	})
	equal(c.T, "ReadTopic", err, nil)
	c.deleteTopic()
	c.CreateTopic(c.Hosts[0], "t", -1, "restore.in.progress=true")
	for _, some := range imports {
		equal(c.T, "the import", c.importBatches(some), nil)
	}
}

func TestGrowthOfRoundTripsInBulkJobs(t *testing.T) {
	jobs := map[string]func(*farCluster){
		"restore": (*farCluster).restoreTopic,
		"erasure": func(c *farCluster) {
			equal(c.T, "done", c.Erase("alice", 1).Done, true)
			c.values[0] = append(c.values[0][1:], "")
		},
		"trash": func(c *farCluster) {
			c.deleteTopic()
			equal(c.T, "error", c.restoreFromTrash().Error, "")
		},
		"sweep": func(c *farCluster) {
			c.deleteTopic()
			c.World.Run(15 * time.Second)
			equal(c.T, "objects", c.objects("tiered/"), nil)
			c.create()
			c.values[0] = nil
		},
	}
	layouts := map[string]func(*farCluster, int){
		"chunks": (*farCluster).produceChunks,
		"objects": func(c *farCluster, count int) {
			for range count {
				c.produce(0, 1)
				c.World.Run(time.Second)
			}
		},
	}
	for name, job := range jobs {
		for layout, fill := range layouts {
			t.Run(name+" of "+layout, func(t *testing.T) {
				trips := func(count int) int {
					c := newFarCluster(t)
					c.CreateTopic(c.Hosts[0], "t", -1, "remote.storage.enable=true", "local.retention.ms=200", "trash.retention.ms=10000")
					c.writeAlice()
					c.values[0] = []string{"private"}
					fill(c, count)
					c.settle()
					c.trips = 0
					job(c)
					trips := c.trips
					equal(t, "records", c.consume(0, 1<<20), c.values[0])
					equal(t, "the budget in use", c.budget.Used(), 0)
					return trips
				}
				if few, many := trips(4), trips(24); many > few+5 {
					t.Fatalf("%d round trips in a row for 4, and %d for 24", few, many)
				}
			})
		}
	}
}

func TestGrowthOfRoundTripsInDatingAnObject(t *testing.T) {
	trips := func(chunks int) int {
		c := newFarCluster(t)
		c.CreateTopic(c.Hosts[0], "t", -1, "retention.ms=-1")
		for range chunks {
			c.send(0, record.DefaultBatchOptions(), c.World.Now().UnixMilli()-7_200_000, nil, make([]byte, 600_000))
		}
		c.set("remote.storage.enable=true", "local.retention.ms=1")
		c.settle()
		c.trips = 0
		c.set("retention.ms=3600000")
		c.settle()
		equal(t, "start", c.offset(0, -2), int64(chunks))
		return c.trips
	}
	if few, many := trips(4), trips(24); many > few+5 {
		t.Fatalf("%d round trips in a row for 4 chunks, and %d for 24", few, many)
	}
}

// watchedPacks reports each pack.
type watchedPacks struct {
	bucket.Store
	stored func()
}

func (s watchedPacks) Put(name string, size int64, body io.Reader) error {
	if strings.Contains(name, "/packs/") {
		s.stored()
	}
	return s.Store.Put(name, size, body)
}

func TestBackupSendsMorePacksToADistantBucket(t *testing.T) {
	c := newFarCluster(t)
	c.CreateTopic(c.Hosts[0], "t", -1)
	c.produceChunks(100)
	packs, waves, last := 0, 0, time.Time{}
	stored := func() {
		if packs++; c.World.Now().Sub(last) > roundTrip/2 {
			waves, last = waves+1, c.World.Now()
		}
	}
	c.latency, c.wrap = roundTrip, func(s bucket.Store) bucket.Store { return watchedPacks{s, stored} }
	c.backUp()
	equal(t, "packs, and round trips in a row", []int{packs, waves}, []int{8, 2})
	equal(t, "the budget in use", c.budget.Used(), 0)
}
