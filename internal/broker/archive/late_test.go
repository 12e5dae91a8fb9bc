package archive_test

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/broker/backup"
	"github.com/gregorhq/gregor/internal/broker/node/nodetest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func (c *cluster) auditStates() {
	c.T.Helper()
	for _, name := range c.objects("backup/states/") {
		_, state, _ := strings.Cut(name, "/")
		cut, _ := backup.ParseCut(state)
		_, err := backup.Audit(bucket.Home{Store: c.store, Cluster: strings.TrimSuffix(name, "/"+state)}, cut)
		equal(c.T, "the audit of "+state, err, nil)
	}
}

// stateCatcher hands over the write of a state instead of making it.
type stateCatcher struct {
	bucket.Store
	caught func(arrive func())
}

func (s stateCatcher) Put(name string, size int64, body io.Reader) error {
	if !strings.Contains(name, "/backup/states/") {
		return s.Store.Put(name, size, body)
	}
	content, err := io.ReadAll(body)
	s.caught(func() { _ = s.Store.Put(name, size, bytes.NewReader(content)) })
	return err
}

// stopBehindController halts the controller's node while its state is on the way, and stops the backup on the next one.
func stopBehindController(t *testing.T, halt func(*nodetest.Host)) (c *cluster, former *nodetest.Host, arrive func()) {
	c = newCluster(t, bucket.NewMemory(), nil, 3)
	c.create()
	c.command(wire.BackupCommand{Action: wire.StartBackup, IntervalMs: 500, RetentionMs: 1000})
	c.produce(0, 1)
	c.settle()
	former = c.Controller()
	c.produce(0, 1)
	c.wrap = func(s bucket.Store) bucket.Store {
		return stateCatcher{s, func(write func()) {
			c.wrap, arrive = nil, write
			halt(former)
		}}
	}
	c.Await("a state is on the way", func() bool { return arrive != nil })
	former.Isolate(true)
	c.Await("another controller", func() bool { return c.Controller() != nil })
	c.command(wire.BackupCommand{Action: wire.StopBackup})
	return c, former, arrive
}

func TestSweepWaitsForTheStateOfADeadController(t *testing.T) {
	c, _, arrive := stopBehindController(t, (*nodetest.Host).Kill)
	c.World.Run(3 * time.Second)
	arrive()
	for range 100 {
		c.auditStates()
		c.World.Run(100 * time.Millisecond)
	}
	equal(t, "objects", c.objects("backup/"), nil)
}

func TestFrozenControllerTakesBackAStateThatCameTooLate(t *testing.T) {
	c, former, arrive := stopBehindController(t, (*nodetest.Host).Freeze)
	c.Await("the backup expires", func() bool { return len(c.store.Names(former.Node().ClusterID()+"/backup/")) == 0 })
	c.wrap = func(s bucket.Store) bucket.Store { return statesUnlisted{s} } // so that no sweep removes it
	arrive()
	former.Isolate(false)
	former.Thaw()
	c.settle()
	equal(t, "states", c.objects("backup/states/"), nil)
}

type statesUnlisted struct{ bucket.Store }

func (s statesUnlisted) List(prefix, after string) ([]string, string, error) {
	if strings.HasSuffix(prefix, "/backup/states/") {
		return nil, "", errDown
	}
	return s.Store.List(prefix, after)
}
