package tier

import (
	"github.com/gregorhq/gregor/internal/broker/storage"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/record"
)

// maxTimes limits the chunks whose largest timestamp a Cache remembers.
const maxTimes = 100_000

// mayReach reports whether a part of an object may have a timestamp of at least ms. In an object of format 3, the batches of
// some producers state no time. Their records can be as late as the upload.
func mayReach(o metadata.Object, stated, ms int64) bool {
	return stated >= ms || stated < 0 && o.Uploaded >= ms
}

// largestTime returns the largest timestamp of a chunk, which it reads if the index has none. The cache remembers the result,
// because a lookup starts again after each download, and may pass more chunks than the cache can hold.
func (v View) largestTime(log *storage.Log, p piece) (int64, error) {
	if p.MaxTime >= 0 {
		return p.MaxTime, nil
	}
	c, key := v.Cache, partKey{p.object.ID, p.Position}
	c.mu.Lock()
	largest, known := c.times[key]
	c.mu.Unlock()
	if known {
		return largest, nil
	}
	data, err := v.load(p, v.Reader)
	if err != nil {
		return 0, err
	}
	largest = record.NoTimestamp
	err = record.Split(data[:p.Batches], func(b record.Batch) error {
		largest = max(largest, log.Timestamps().LargestTime(b, record.NoTimestamp))
		return nil
	})
	if err != nil {
		return 0, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.times == nil || len(c.times) == maxTimes {
		c.times = map[partKey]int64{}
	}
	c.times[key] = largest
	return largest, nil
}
