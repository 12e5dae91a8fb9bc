//go:build !linux

package server

import "github.com/gregorhq/gregor/internal/protocol/wire"

// transfer is empty on systems where responses are sent with net.Conn.Write.
type transfer struct{}

func (t *transfer) init(func()) {}

func (s *sender) send(p []byte, more bool) { s.plainSend(p) }

func (s *sender) sendRange(r wire.Range) { s.copyThrough(r) }

func (s *sender) tryFlush() bool { return false }
