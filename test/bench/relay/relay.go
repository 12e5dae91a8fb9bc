// Package relay puts a distance between servers on one machine. A relay forwards the connections of one loopback port to
// another, and delays their bytes in both directions. It needs neither root nor netem, which many kernels lack.
package relay

import (
	"net"
	"sync"
	"time"
)

const (
	chunkSize = 256 << 10
	// maxChunks limits the chunks on their way in one direction. Beyond it, the relay stops reading.
	maxChunks = 64
)

// chunk is the result of one read.
type chunk struct {
	buffer *[chunkSize]byte
	size   int
	due    time.Time
}

var buffers = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// Serve forwards each connection of the listener to target, until the listener is closed. A connection lasts until one
// of its ends closes it.
func Serve(listener net.Listener, target string, roundTrip time.Duration) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			server, err := net.Dial("tcp", target)
			if err != nil {
				_ = client.Close()
				return
			}
			go forward(client, server, roundTrip/2)
			forward(server, client, roundTrip/2)
		}()
	}
}

// forward copies one direction, and then closes both connections.
func forward(from, to net.Conn, delay time.Duration) {
	chunks := make(chan chunk, maxChunks)
	go receive(from, delay, chunks)
	_ = deliver(chunks, to) // both ends learn of a failure when their connections close
	_, _ = from.Close(), to.Close()
	for c := range chunks {
		buffers.Put(c.buffer)
	}
}

// receive keeps reading while earlier chunks wait, so that the delay does not limit the bandwidth.
func receive(from net.Conn, delay time.Duration, chunks chan<- chunk) {
	defer close(chunks)
	for {
		buffer := buffers.Get().(*[chunkSize]byte)
		size, err := from.Read(buffer[:])
		if err != nil {
			return
		}
		chunks <- chunk{buffer, size, time.Now().Add(delay)}
	}
}

func deliver(chunks <-chan chunk, to net.Conn) error {
	alarm, err := newAlarm()
	if err != nil {
		return err
	}
	defer alarm.close()
	for c := range chunks {
		if err := alarm.sleep(time.Until(c.due)); err != nil {
			return err
		}
		if _, err := to.Write(c.buffer[:c.size]); err != nil {
			return err
		}
		buffers.Put(c.buffer)
	}
	return nil
}
