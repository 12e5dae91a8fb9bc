//go:build integration

package lifecycle

import (
	"sync"

	"github.com/gregorhq/gregor/test/harness"
)

// outage stops the last node of a cluster once, for all cells that need it stopped.
type outage struct {
	cluster *harness.Cluster
	// The cells finish prepared and changed, and the outage finishes down and up.
	prepared, down, changed, up sync.WaitGroup
	cells                       int
}

// participant is one cell's part in an outage.
type participant struct {
	*outage
	hasPrepared, hasChanged func()
}

func (o *outage) node() *harness.Node { return o.cluster.Nodes[len(o.cluster.Nodes)-1] }

// join adds a cell. All cells must join before the first one runs.
func (o *outage) join() *participant {
	o.cells++
	for _, step := range []*sync.WaitGroup{&o.prepared, &o.down, &o.changed, &o.up} {
		step.Add(1)
	}
	return &participant{o, sync.OnceFunc(o.prepared.Done), sync.OnceFunc(o.changed.Done)}
}

// run stops and starts the node. It releases the cells even if that fails.
func (o *outage) run() {
	isDown := sync.OnceFunc(func() { o.down.Add(-o.cells) })
	defer isDown()
	defer o.up.Add(-o.cells)
	o.prepared.Wait()
	o.node().Stop()
	isDown()
	o.changed.Wait()
	o.node().Start()
}

// during calls change while the node is down, and returns when the node is back.
func (p *participant) during(change func()) {
	p.hasPrepared()
	p.down.Wait()
	change()
	p.hasChanged()
	p.up.Wait()
}

// leave lets the other cells go on without one that has failed or was not selected.
func (p *participant) leave() {
	p.hasPrepared()
	p.hasChanged()
}
