package server

// A producer with acks=0 closes its connection as soon as it has written its last request, which may be long before the server reads
// it. Kafka still processes such requests (KAFKA-3703). So a client's hang-up ends only the responses: the server reads on until
// the input ends, and dispatches every complete request in order. Only a read that waits for memory is given up.
//
// Writes are still lost if the client breaks off in the middle of one, or if the server closes the connection. Those are counted.

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"strings"
)

// Kind is the kind of a request, as far as it matters to backpressure.
type Kind uint8

const (
	// Write may change something, so it is processed even if its client has hung up.
	Write Kind = iota
	// Read is useless without its response.
	Read
	// Produce is a write of records.
	Produce
	// UnacknowledgedProduce has no response, so its client cannot notice a loss.
	UnacknowledgedProduce
)

func (k Kind) isProduce() bool { return k == Produce || k == UnacknowledgedProduce }

// Inspector lets a Session describe a request. Without it, all requests count as Produce.
type Inspector interface {
	// Inspect is called with a frame or its start. clientID may point into it.
	Inspect(start []byte) (kind Kind, clientID []byte)
}

var errHungUp = errors.New("the client has hung up")

// maxClientID is how much of a client id appears in logs and reports.
const maxClientID = 64

func (c *conn) kindOf(start []byte) Kind {
	if c.inspector == nil {
		return Produce
	}
	kind, _ := c.inspector.Inspect(start)
	return kind
}

// noteClient remembers the client id in a frame or its start, unless the connection has one.
func (c *conn) noteClient(start []byte) {
	if c.clientID.Load() != nil {
		return
	}
	var id []byte
	if c.inspector != nil {
		_, id = c.inspector.Inspect(start)
	}
	name := strings.ToValidUTF8(string(id[:min(len(id), maxClientID)]), "?")
	c.clientID.Store(&name)
}

func (c *conn) client() string {
	if id := c.clientID.Load(); id != nil {
		return *id
	}
	return ""
}

// stopResponding is called by the sending goroutine after an error, or for Slot.Abort. It closes the connection, unless the client has
// hung up already: then its remaining requests are processed without responses.
func (c *conn) stopResponding(err error) {
	c.blame(&c.server.Stats.Aborted) // an error has been counted already
	if !isReset(err) && !c.socket.hasHungUp() {
		c.close()
	} else if c.out.err == nil {
		c.out.err = errHungUp
	}
}

// countDropped counts and logs the writes that have arrived, whole or in part, on a connection that has ended.
func (c *conn) countDropped(reason error) {
	c.mu.Lock()
	unread := c.unreadAtClose
	c.mu.Unlock()
	writes, isSilent := 0, c.sendsNoAcks.Load()
	for rest := c.buffer[c.from:c.to]; len(rest) > 4; {
		end := 4 + int(min(uint64(binary.BigEndian.Uint32(rest)), uint64(len(rest)-4)))
		kind := c.kindOf(rest[4:end])
		if kind != Read {
			writes++
		}
		isSilent = isSilent || kind == UnacknowledgedProduce
		rest = rest[end:]
	}
	if writes == 0 && isSilent && unread > maxClosingBytes {
		writes = 1 // at least
	}
	if writes == 0 || c.held.exempt.Load() { // nodes repeat what gets lost
		return
	}
	s := c.server
	s.Stats.Dropped.Add(int64(writes))
	level, message := slog.LevelInfo, "dropped requests of a closed connection; its client got no acknowledgement"
	if isSilent {
		level, message = slog.LevelWarn, "dropped requests of a closed connection; records with acks=0 are lost"
	}
	if s.dropLogLimit.allow() {
		s.config.Logger.Log(context.Background(), level, message, "listener", c.peer.Listener, "remote", c.peer.remote(),
			"client_id", c.client(), "requests", writes, "bytes", c.to-c.from+unread, "error", reason)
	}
}

// maxClosingBytes is the size of the alert with which a TLS client ends its input. Any produce request is larger.
const maxClosingBytes = 40
