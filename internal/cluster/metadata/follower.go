package metadata

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Follower maintains a node's image from the committed batches of the metadata log, and notifies subscribers of
// changes.
//
// Only one goroutine at a time may call Subscribe, Reset, Apply and Publish. Any goroutine may call Image.
type Follower struct {
	image atomic.Pointer[Image]
	delta *Delta // applied but not published; may be nil

	mu          sync.Mutex
	subscribers []func(*Delta)
}

// NewFollower returns a follower with the empty image.
func NewFollower() *Follower {
	f := &Follower{}
	f.image.Store(Empty())
	return f
}

// Image returns the latest published image.
func (f *Follower) Image() *Image { return f.image.Load() }

// Subscribe registers a function that Publish calls with each delta, in order. When the function is called, Image
// already returns the new image. If the follower already has metadata, Subscribe itself calls the function immediately,
// with a delta that reports everything as new.
func (f *Follower) Subscribe(changed func(*Delta)) {
	f.mu.Lock()
	f.subscribers = append(f.subscribers, changed)
	f.mu.Unlock()
	if now := f.Image(); now.offset >= 0 {
		d := Empty().Delta()
		d.next = now
		d.markAll(now)
		d.Image()
		changed(d)
	}
}

// Reset starts again from an empty image. The caller must then apply the batches of a snapshot. Image returns the old
// image until Publish is called.
func (f *Follower) Reset() {
	base := f.Image()
	d := Empty().Delta()
	d.base = base
	d.markAll(base)
	f.delta = d
}

// Apply replays a committed batch. It skips the batch if the controller computed it from stale metadata (see
// Codec).
func (f *Follower) Apply(offset int64, batch []byte) error {
	if f.delta == nil {
		f.delta = f.Image().Delta()
	}
	codec := Codec{Base: func() int64 { return f.delta.next.offset }}
	if err := codec.Decode(offset, batch, f.delta.Replay); err != nil {
		return fmt.Errorf("metadata at offset %d: %w", offset, err)
	}
	return nil
}

// Publish makes the applied batches visible in Image and notifies the subscribers.
func (f *Follower) Publish() {
	d := f.delta
	if d == nil {
		return
	}
	f.delta = nil
	f.image.Store(d.Image())
	f.mu.Lock()
	subscribers := f.subscribers
	f.mu.Unlock()
	for _, changed := range subscribers {
		changed(d)
	}
}

// Snapshot returns a function that passes the current image to visit, as batches. The function may be called later,
// from any goroutine.
func (f *Follower) Snapshot(now time.Time) func(visit func(batch []byte) error) error {
	image := f.Image()
	return func(visit func(batch []byte) error) error { return image.Snapshot(now.UnixMilli(), visit) }
}

// markAll marks everything in an image as changed. The delta that follows the loading of a snapshot may therefore
// report things that have not actually changed. Subscribers ignore such entries.
func (d *Delta) markAll(i *Image) {
	d.users = true
	i.Topics(func(t *Topic) bool {
		d.topics[t.ID] = true
		for _, p := range t.Partitions {
			d.partitions[PartitionID{t.ID, p.Number}] = true
		}
		return true
	})
	i.Brokers(func(b *Broker) bool {
		d.brokers[b.ID] = true
		return true
	})
	scan(&i.configs, func(key string, _ *Configs) bool {
		d.configs[resourceOfKey(key)] = true
		return true
	})
}
