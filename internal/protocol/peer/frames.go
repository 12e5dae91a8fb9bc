package peer

import (
	"math/bits"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Followers receive every record in a response. A new buffer for each response would have to be zeroed, and would keep
// the garbage collector busy. Responses from minFrameBits to maxFrameBits in size therefore use pooled buffers.
const minFrameBits, maxFrameBits = 12, 24

// frames[n] has buffers of 1<<n bytes.
var frames [maxFrameBits + 1]sync.Pool

// takeFrame returns a buffer of at least the given size, or nil if that size is not pooled.
func takeFrame(size int) *[]byte {
	n := bits.Len(uint(size - 1))
	if n < minFrameBits || n > maxFrameBits {
		return nil
	}
	if b, ok := frames[n].Get().(*[]byte); ok {
		return b
	}
	return new(make([]byte, 1<<n))
}

// lentFrame is the pooled buffer that a response refers to.
type lentFrame struct {
	response kmsg.Response
	buffer   *[]byte // nil if the response has a buffer of its own
}

// Recycle implements Recycler. It knows only the latest response, and leaves earlier ones to the garbage collector.
func (s *Sockets) Recycle(from Address, class Class, response kmsg.Response) {
	s.mu.Lock()
	c := s.connections[target{from, class}]
	s.mu.Unlock()
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if b := c.lent.buffer; b != nil && c.lent.response == response {
		frames[bits.Len(uint(len(*b)-1))].Put(b)
		c.lent = lentFrame{}
	}
}
