package console

import (
	"sync"
	"time"
)

// limit bounds the number of requests of one kind that run at the same time, in total and per user. Further
// requests wait. The HTTP server's limit on connections bounds how many can wait.
type limit struct {
	most, each int

	mu    sync.Mutex
	total int
	users map[Client]int
	freed chan struct{} // closed when a request releases its slot
}

func newLimit(most, each int) *limit {
	return &limit{most: most, each: each, users: map[Client]int{}, freed: make(chan struct{})}
}

// try returns nil if the request may run, and otherwise a channel that is closed when it should try again.
func (l *limit) try(c Client) <-chan struct{} {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= l.most || l.users[c] >= l.each {
		return l.freed
	}
	l.total++
	l.users[c]++
	return nil
}

func (l *limit) leave(c Client) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.users[c]--; l.users[c] == 0 {
		delete(l.users, c)
	}
	close(l.freed)
	l.freed = make(chan struct{})
}

func (l *limit) used() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

func (l *limit) has(c Client) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.users[c] > 0
}

// enter waits until the request may run, and takes one of l's slots, which is released when the request ends. If
// waiting is nil, enter gives up shortly before the request would time out. Otherwise, it calls waiting at least once a
// second, and gives up if waiting returns an error.
func (c *call) enter(l *limit, waiting func() error) error {
	for began := time.Now(); ; {
		freed := l.try(c.Client)
		if freed == nil {
			c.cleanUp = append(c.cleanUp, func() { l.leave(c.Client) })
			return nil
		}
		if waiting != nil {
			if err := waiting(); err != nil {
				return err
			}
		} else if time.Since(began) > timeout-2*time.Second {
			return errBusy
		}
		select {
		case <-c.ctx.Done():
			return c.ctx.Err()
		case <-freed:
		case <-time.After(time.Second):
		}
	}
}

// sleep waits for d. It returns an error if the request ends first.
func (c *call) sleep(d time.Duration) error {
	select {
	case <-c.ctx.Done():
		return c.ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Activity returns the number of running searches, downloads and replays, and the bytes of keys and values that
// searches have read.
func (c *Console) Activity() (searches int, readBytes int64) {
	return c.searches.used(), c.readBytes.Load()
}
