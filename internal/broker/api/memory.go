package api

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// A small frame can become a large request or response: a one-byte topic name takes 40 bytes once decoded, and the
// response needs hundreds of bytes to describe the topic. Frame sizes are therefore limited. Large requests are decoded
// one at a time, and large responses are built one at a time. This bounds their memory use and leaves CPU time for
// other clients.
const (
	// decodedRatio is the size of a typical decoded request, relative to its frame. A frame full of empty strings grows
	// 25-fold when decoded, and a frame full of tags 100-fold (maxDecodedRatio).
	decodedRatio    = 8
	maxDecodedRatio = 100
	// largeRequest is the frame size above which a request may need a lot of memory.
	largeRequest = 32 << 10
	// Requests whose frames are larger than singleRequest are decoded one at a time. A request of
	// this size can name a hundred topics, so decoding many of them in parallel would starve small requests of CPU.
	singleRequest = 1 << 10
	// The frame size limit ranges from minMaxFrame on a small machine to maxFrame on a large one. It does not apply to
	// Produce or to requests from other nodes.
	maxFrame    = 16 << 20
	minMaxFrame = 1 << 20
	// Responses whose estimated size is at least largeResponse are built one at a time.
	largeResponse = 64 << 10
)

// decodedSize estimates how many bytes a request uses while it waits for its response. It treats a large request like a
// frame full of empty strings.
func decodedSize(frame []byte) int64 {
	if len(frame) > largeRequest {
		return int64(len(frame)) * maxDecodedRatio / 4
	}
	return int64(len(frame)) * decodedRatio
}

// frameLimit returns the size of the largest frame that this node accepts from a client, except for Produce.
func (a *API) frameLimit() int {
	if a.Memory == nil {
		return maxFrame
	}
	return int(min(max(2*a.Memory.Limit()/maxDecodedRatio, minMaxFrame), maxFrame))
}

// bounded reports whether the limits on large requests also apply to other nodes. They do for the share coordinator's
// APIs, which any client can call on an open listener. A node's own requests to them are smaller than minMaxFrame.
func (r *row) bounded() bool { return r.nodesFrom == allVersions }

// waitsForNothing reports whether the handler only checks a request and passes it to a loop. Large requests for such APIs are
// also handled one at a time, which leaves a core to other clients.
func (r *row) waitsForNothing() bool {
	switch r.key {
	case kmsg.ShareFetch, kmsg.ShareAcknowledge, kmsg.ShareGroupHeartbeat, kmsg.CreateTopics:
		return true
	}
	return r.bounded()
}

// CheckSize returns an error if a client's request exceeds frameLimit. It needs only the start of the frame, so the
// server can reject such a request without reading it.
func (s *session) CheckSize(start []byte, size int) error {
	limit := s.api.frameLimit()
	if size <= limit || len(start) < 4 || s.follower != nil {
		return nil
	}
	h := wire.Header{Key: int16(binary.BigEndian.Uint16(start)), Version: int16(binary.BigEndian.Uint16(start[2:]))}
	row := s.api.rows[h.Key]
	if h.Key == wire.KeyProduce || row != nil && !s.fromClient(row, h) && s.mayActAsNode() && !row.bounded() {
		return nil
	}
	return fmt.Errorf("%w: a %s request of %d bytes; the limit on this node is %d", wire.ErrMalformed, wire.Name(h.Key), size, limit)
}

// reserve accounts for the memory needed by a response of about size bytes, unless the response is small. It blocks
// while memory is low. If that takes too long, it closes the connection and returns false.
func (r *request) reserve(size int64) bool {
	if size >= largeResponse && !r.slot.Reserve(size) {
		r.receipt.answered(0, kafka.NetworkException, 0)
		r.slot.Abort()
		return false
	}
	return true
}

// shrink returns all but size bytes of the request's reservation. It must precede the response.
func (r *request) shrink(size int64) {
	if slot, ok := r.slot.(server.Shrinker); ok {
		slot.Shrink(size)
	}
}

// build runs f, which builds and sends a response of about size bytes. If the response is large, f runs later, once all
// earlier large responses have been built.
func (a *API) build(size int64, f func()) {
	if size < largeResponse {
		f()
	} else {
		a.large.Do(f)
	}
}

// distinct removes elements with duplicate keys in place, keeping the first of each, and returns the shortened slice.
func distinct[T any, K comparable](all []T, key func(*T) K) []T {
	if len(all) < 2 {
		return all
	}
	seen := make(map[K]struct{}, len(all))
	kept := all[:0]
	for i := range all {
		k := key(&all[i])
		if _, known := seen[k]; !known {
			seen[k] = struct{}{}
			kept = append(kept, all[i])
		}
	}
	clear(all[len(kept):])
	return kept
}
