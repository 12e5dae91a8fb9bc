// Package saturated runs a node on an emulated network volume that is at its limit, where the journal compresses. It needs
// Linux and root.
package saturated

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/broker/storage/journal/journaltest"
	"github.com/gregorhq/gregor/test/harness"
	"github.com/gregorhq/gregor/test/harness/volume"
)

// Node is a node with its volume.
type Node struct {
	*harness.Node
	Disk *volume.Volume
}

// Start adds a node on a volume of its own to a cluster, and starts it.
func Start(c *harness.Cluster) Node {
	n := c.Add()
	disk, err := volume.New(volume.Cloud, n.Dir, 2<<30)
	c.Check(err)
	c.Cleanup(func() { c.Check(disk.Close()) })
	n.Dir = filepath.Join(n.Dir, "data")
	return Node{n.Start(), disk}
}

// ProduceUntilCompressed writes records with a key, whose values repeat a text, until the journal has compressed some of them.
func (n Node) ProduceUntilCompressed(topic, key, text string) {
	const producers = 8
	c := n.Cluster
	var acked sync.Mutex
	produce := func(records int) {
		client := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
		defer client.Close()
		for range records {
			r := &kgo.Record{Topic: topic, Key: []byte(key), Value: fmt.Append(nil, harness.Unique(), strings.Repeat(text, 6000/len(text)))}
			if err := client.ProduceSync(c.Context(), r).FirstErr(); err != nil {
				c.Error(err)
				return
			}
			acked.Lock()
			c.Acked[harness.PositionOf(r)] = string(r.Value)
			acked.Unlock()
		}
	}
	c.Eventually("the journal compresses", func() bool {
		for began := time.Now(); time.Since(began) < 2*time.Second; {
			produce(100) // the node learns what is usual for the disk, a second at a time
		}
		n.Disk.Set(volume.Faults{FlushDelay: 30 * time.Millisecond})
		defer n.Disk.Set(volume.Faults{})
		var all sync.WaitGroup
		for range producers {
			all.Go(func() { produce(20) })
		}
		all.Wait()
		return strings.Contains(n.Compressed(), text)
	})
}

// Compressed returns the records that the journal's files have in compressed form.
func (n Node) Compressed() string {
	names, err := filepath.Glob(filepath.Join(n.Dir, "logs", "*.journal"))
	n.Cluster.Check(err)
	var records []byte
	for _, name := range names {
		data, err := os.ReadFile(name)
		if !os.IsNotExist(err) {
			n.Cluster.Check(err)
		}
		records = append(records, journaltest.Decompress(data)...)
	}
	return string(records)
}
