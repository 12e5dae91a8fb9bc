package mqtt

import (
	"sync"
	"sync/atomic"
)

const (
	// inboxSize is the number of bytes at which an inbox is full.
	inboxSize = 4 << 20
	// messageSize is roughly how much memory a message needs in addition to its payload.
	messageSize = 1 << 10
)

// inbox holds the messages that a task has received, until they have been written to Kafka. While the inbox is full,
// the task does not read from its connections.
type inbox struct {
	arrived chan struct{} // a signal that there are messages

	mu       sync.Mutex
	changed  sync.Cond // signals that there is more space, or that a connection was closed
	messages []message // the messages that take has not returned yet
	size     int       // the size of all messages that have not been written to Kafka yet
}

func newInbox() *inbox {
	i := &inbox{arrived: make(chan struct{}, 1)}
	i.changed.L = &i.mu
	return i
}

func (m message) size() int { return len(m.Payload) + messageSize }

func (i *inbox) add(m message) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.messages = append(i.messages, m)
	i.size += m.size()
	select {
	case i.arrived <- struct{}{}:
	default:
	}
}

// take returns the messages that have arrived. The caller must call release once they have been written to Kafka.
func (i *inbox) take() []message {
	i.mu.Lock()
	defer i.mu.Unlock()
	taken := i.messages
	i.messages = nil
	return taken
}

func (i *inbox) release(taken []message) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, m := range taken {
		i.size -= m.size()
	}
	i.changed.Broadcast()
}

// awaitSpace waits until the inbox is not full, or until the caller's connection is closed.
func (i *inbox) awaitSpace(closed *atomic.Bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for i.size >= inboxSize && !closed.Load() {
		i.changed.Wait()
	}
}

// wake makes awaitSpace check whether its connection is closed.
func (i *inbox) wake() {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.changed.Broadcast()
}
