package raft

// A snapshot can be larger than any request that a node accepts, so it travels in parts, one after the other. The receiver
// keeps them in memory, where it needs the whole snapshot anyway, and raft sees only the complete message. A transfer that
// either side interrupts therefore leaves nothing behind, and raft starts another.

import (
	"errors"
	"hash/crc32"
	"slices"
	"sync"
	"time"

	"github.com/gregorhq/gregor/internal/base/backoff"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/peer"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// MaxMetadata is how large the metadata may become. A node that pulls it accepts no larger response.
	MaxMetadata = 1 << 30
	partSize    = 512 << 10
	// partTimeout is how long a receiver waits for the next part.
	partTimeout = time.Minute
	// The pause after a failed transfer doubles from minSnapshotPause to maxSnapshotPause, because each attempt reads the file.
	minSnapshotPause = 500 * time.Millisecond
	maxSnapshotPause = 16 * time.Second
)

// transfer is a snapshot on its way to a member. It has a connection of its own, so that heartbeats do not wait behind it.
type transfer struct {
	*messenger
	to       uint64
	message  []byte
	checksum uint32
}

func (m *messenger) sendSnapshot(to uint64, message []byte) {
	t := &transfer{m, to, message, crc32.Checksum(message, castagnoli)}
	if len(message) <= partSize {
		t.sendWhole()
		return
	}
	m.log.Info("sending a metadata snapshot", "node", m.peers.nodeIDs(to)[0], "bytes", len(message))
	t.sendFrom(0)
}

func (t *transfer) sendWhole() {
	t.call(peer.Metadata, t.peers.request(t.to, [][]byte{t.message}), func(_ *wire.RaftResponse, err error) { t.end(err) })
}

func (t *transfer) sendFrom(offset int) {
	end := min(offset+partSize, len(t.message))
	request := t.peers.request(t.to, nil)
	request.Part = &wire.RaftPart{Checksum: t.checksum, Size: int64(len(t.message)), Offset: int64(offset), Bytes: t.message[offset:end]}
	t.call(peer.Metadata, request, func(_ *wire.RaftResponse, err error) {
		switch {
		case err != nil:
			t.end(err)
		case end == len(t.message):
			t.end(nil)
		case t.core.state().leads: // otherwise, raft has forgotten the snapshot
			t.sendFrom(end)
		}
	})
}

// end tells raft the outcome. Raft retries as soon as it hears of a failure, so that of a large snapshot is held back.
func (t *transfer) end(err error) {
	t.mu.Lock()
	queue, pause := t.queue(t.to), time.Duration(0)
	if err != nil && len(t.message) > partSize {
		pause = backoff.Double(queue.snapshotPause, minSnapshotPause, maxSnapshotPause)
	}
	queue.snapshotPause = pause
	t.mu.Unlock()
	if pause == 0 {
		t.core.reportSnapshot(t.to, err == nil)
		return
	}
	t.log.Warn("cannot send a metadata snapshot, retrying", "node", t.peers.nodeIDs(t.to)[0], "bytes", len(t.message), "error", err)
	t.raftLoop.After(pause, func() { t.core.reportSnapshot(t.to, false) })
}

var errWrongPart = errors.New("the part does not continue the message")

// assembly collects the parts of one message. The first part of another message replaces them.
type assembly struct {
	mu       sync.Mutex
	checksum uint32
	parts    [][]byte
	size     int64
	extended time.Time
}

// add keeps a part's bytes, and returns the message if that is complete.
func (a *assembly) add(p *wire.RaftPart, now time.Time) (message []byte, _ error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.Offset == 0 {
		a.checksum, a.parts, a.size = p.Checksum, nil, 0
	}
	continues := p.Checksum == a.checksum && p.Offset == a.size && len(p.Bytes) > 0
	if !continues || p.Size > 2*MaxMetadata {
		return nil, errWrongPart
	}
	a.parts = append(a.parts, p.Bytes)
	a.size += int64(len(p.Bytes))
	a.extended = now
	if a.size < p.Size {
		return nil, nil
	}
	message = slices.Concat(a.parts...)
	a.parts, a.size = nil, 0
	if crc32.Checksum(message, castagnoli) != p.Checksum {
		return nil, errWrongPart
	}
	return message, nil
}

// expire drops the parts of a transfer that has ended halfway.
func (a *assembly) expire(now time.Time) {
	if !a.mu.TryLock() { // a part is being added, which the raft loop must not wait for
		return
	}
	defer a.mu.Unlock()
	if now.Sub(a.extended) > partTimeout {
		a.parts, a.size = nil, 0
	}
}

func (n *Node) receivePart(p *wire.RaftPart) *wire.RaftResponse {
	message, err := n.arriving.add(p, n.runtime.Now())
	if message != nil {
		err = n.step(message)
	}
	if err != nil {
		return &wire.RaftResponse{ErrorCode: kafka.InvalidRequest.Code()}
	}
	response := n.peers.introduce(kafka.None)
	response.Received = p.Offset + int64(len(p.Bytes))
	return response
}
