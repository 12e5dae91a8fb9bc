package tier

import (
	"container/list"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/bucket"
	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
)

// ErrPending means that records are not in the cache yet. The reader is woken when it should try again.
var ErrPending = errors.New("the records are being read from the bucket")

const (
	maxDownloads = 32
	// retryDelay is how long a failed download keeps another one of the same part from starting.
	retryDelay = 500 * time.Millisecond
	// unreadTime is how long a new part stays for its first reader. Without it, many readers could evict each other's parts
	// for ever.
	unreadTime = 2 * time.Second
	// idleTime is how long the cache keeps its memory without being used.
	idleTime = time.Minute
	// roomDelay is how often readers that found no room are woken.
	roomDelay = 20 * time.Millisecond
	// partOverhead estimates the memory of a part without its bytes.
	partOverhead = 400
)

// Waker is a reader that waits. It must be comparable.
type Waker interface{ Wake() }

// CacheOptions configures a Cache.
type CacheOptions struct {
	Runtime loop.Runtime
	Run     bucket.Runner
	Home    func(bucket.Store) bucket.Home
	Bytes   int64
	// Surely runs a download, and returns a permanent error only if the bucket and the key are right. It blocks.
	Surely func(h bucket.Home, read func() error) error
	// Confirm finds out whether the newest metadata lists an object. A node that lags may ask for one that has expired.
	Confirm func(id metadata.PartitionID, o metadata.Object, done func(listed bool))
	// Downloaded is called after each download, from any goroutine.
	Downloaded func(name string, position, bytes int64, err error)
}

// Cache holds the chunks and indexes that were downloaded most recently. No call waits for the bucket. A response may
// keep a chunk after the cache has dropped it, and counts it as its own memory.
type Cache struct {
	o    CacheOptions
	loop loop.Loop

	mu        sync.Mutex
	parts     map[partKey]*part
	times     map[partKey]int64 // see largestTime
	order     list.List         // of the parts that are not being downloaded; the front is evicted first
	bytes     int64
	unread    int64 // the bytes of parts that nobody has read yet
	downloads int
	crowded   []Waker // readers that found no room
	usedAt    time.Time
	expiring  bool
}

type partKey struct {
	object   uint64
	position int64
}

type part struct {
	key     partKey
	size    int64
	element *list.Element // nil during the download
	waiting []Waker
	data    []byte
	err     error
	at      time.Time // when the download ended
	read    bool
}

// NewCache returns an empty cache.
func NewCache(o CacheOptions) *Cache {
	return &Cache{o: o, loop: o.Runtime.Loop("bucket cache"), parts: map[partKey]*part{}}
}

// Bytes returns how much memory the cache uses.
func (c *Cache) Bytes() int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bytes
}

// errNoRoom ends the reading ahead.
var errNoRoom = errors.New("no room in the cache")

// get returns a part of an object, or starts its download. The reader is nil for reading ahead.
func (c *Cache) get(id metadata.PartitionID, o metadata.Object, position, size int64, reader Waker) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := partKey{o.ID, position}
	p := c.parts[key]
	if c.usedAt = c.o.Runtime.Now(); p == nil {
		// Chunks that wait for their readers must not keep out the small index that leads to them.
		urgent := reader != nil && position+size == o.Size && c.downloads < maxDownloads && c.bytes < 2*c.o.Bytes
		if p = (&part{key: key, size: size + partOverhead}); !c.makeRoom(p.size, reader == nil) && !urgent {
			return nil, c.awaitRoom(reader)
		}
		c.download(p, id, o)
	}
	switch {
	case bucket.IsPermanent(p.err):
		return nil, p.err
	case p.element == nil:
		if reader != nil && !slices.Contains(p.waiting, reader) {
			p.waiting = append(p.waiting, reader)
		}
		return nil, ErrPending
	case reader != nil:
		c.markRead(p)
		c.order.MoveToBack(p.element)
	}
	return p.data, nil
}

func (c *Cache) markRead(p *part) {
	if !p.read {
		p.read, c.unread = true, c.unread-p.size
	}
}

// makeRoom evicts parts. Reading ahead gets only half of the memory and of the downloads.
func (c *Cache) makeRoom(size int64, ahead bool) bool {
	if c.downloads >= maxDownloads || ahead && c.downloads >= maxDownloads/2 {
		return false
	}
	for e := c.order.Front(); e != nil && c.bytes+size > c.o.Bytes; {
		p := e.Value.(*part)
		if e = e.Next(); p.read || c.usedAt.Sub(p.at).Abs() > unreadTime {
			c.remove(p)
		}
	}
	if ahead {
		return c.bytes+size <= c.o.Bytes && c.unread+size <= c.o.Bytes/2
	}
	// A reader needs an index and a chunk at the same time, and the chunk may be larger than the cache.
	return c.bytes+size <= c.o.Bytes || len(c.parts) < 2
}

func (c *Cache) remove(p *part) {
	if c.markRead(p); p.element != nil {
		c.order.Remove(p.element)
	}
	delete(c.parts, p.key)
	c.bytes -= p.size
}

func (c *Cache) awaitRoom(reader Waker) error {
	if reader == nil {
		return errNoRoom
	}
	if len(c.crowded) == 0 {
		c.loop.After(roomDelay, func() { c.wake(&c.crowded, func() {}) })
	}
	if !slices.Contains(c.crowded, reader) {
		c.crowded = append(c.crowded, reader)
	}
	return ErrPending
}

// wake makes a change under the lock, and then wakes and forgets some readers.
func (c *Cache) wake(readers *[]Waker, change func()) {
	c.mu.Lock()
	change()
	woken := *readers
	*readers = nil
	c.mu.Unlock()
	for _, r := range woken {
		r.Wake()
	}
}

func (c *Cache) download(p *part, id metadata.PartitionID, o metadata.Object) {
	c.parts[p.key], c.bytes, c.unread, c.downloads = p, c.bytes+p.size, c.unread+p.size, c.downloads+1
	if !c.expiring {
		c.expiring = true
		c.loop.After(idleTime, c.expire)
	}
	var data []byte
	var err error
	name := Name(id, o)
	finish := func(counts bool) {
		if counts {
			c.o.Downloaded(name, p.key.position, p.size-partOverhead, err)
		} else {
			err = ErrPending
		}
		c.wake(&p.waiting, func() {
			if c.downloads--; err == nil {
				p.data, p.at, p.element = data, c.o.Runtime.Now(), c.order.PushBack(p)
				return
			}
			p.err = err
			c.loop.After(retryDelay, func() { c.wake(&p.waiting, func() { c.remove(p) }) })
		})
	}
	c.o.Run(func(s bucket.Store) {
		h := c.o.Home(s)
		err = c.o.Surely(h, func() (err error) {
			data, err = h.ReadAt(name, p.key.position, make([]byte, p.size-partOverhead))
			return err
		})
	}, func() {
		if bucket.IsPermanent(err) {
			c.o.Confirm(id, o, finish)
		} else {
			finish(true)
		}
	})
}

// expire empties the cache if it is idle.
func (c *Cache) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.order.Len() > 0 && c.o.Runtime.Now().Sub(c.usedAt) >= idleTime {
		c.remove(c.order.Front().Value.(*part))
	}
	if c.expiring = len(c.parts) > 0; c.expiring {
		c.loop.After(idleTime, c.expire)
	}
}
