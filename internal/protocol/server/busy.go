package server

// A client takes some memory merely by sending a large request, and making it wait returns none of that. Go's TLS connection
// keeps a buffer for the largest record that it has seen, and the kernel holds the input that the server does not read yet. The
// amounts are small, but the number of clients is not. So they have a pool of their own, Config.BusyClients. When it is full, the
// server closes the connection that asks for more. The client connects again, and the others make progress meanwhile.
const (
	// busyTLSBytes is what a TLS connection keeps after a record of the largest size, with its keys and its goroutine.
	busyTLSBytes = 40 << 10
	// waiterBytes is what a request takes while it waits for a buffer.
	waiterBytes = minReceiveBuffer + smallBufferSize
)

// holdBusy charges the pool for busy clients. If it reports false, the connection must end.
func (c *conn) holdBusy(bytes int64) bool {
	pool := c.server.config.BusyClients
	if c.isExempt() {
		pool.Add(bytes)
	} else if !pool.TryAdd(bytes, 100) {
		c.blameMemory("memory is short: closed connection because too many clients send large requests; give the node more memory", bytes)
		return false
	}
	c.held.busy += bytes
	return true
}

func (c *conn) releaseBusy(bytes int64) {
	c.server.config.BusyClients.Add(-bytes)
	c.held.busy -= bytes
}

// noteLargeInput is called when more input has arrived than a small buffer takes. If it reports false, the connection must end.
func (c *conn) noteLargeInput() bool {
	if c.readsMuch {
		return true
	}
	c.readsMuch = true
	return !c.peer.TLS || c.holdBusy(busyTLSBytes)
}
