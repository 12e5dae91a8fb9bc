package sqlwatch

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/test/harness/bubble"
)

func TestWriteEndsOnlyWhenPeerTakesNoMore(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		const parts = 10
		client, server := net.Pipe()
		s := New(host.Host{}, time.Minute).newSocket(client, "the peer")
		go func() {
			for range parts {
				time.Sleep(40 * time.Second)
				_, _ = server.Read(make([]byte, writePart))
			}
		}()
		n, err := s.Write(make([]byte, 2*parts*writePart))
		if n != parts*writePart || err == nil || !strings.Contains(err.Error(), "the peer has not answered") {
			t.Errorf("wrote %d bytes, with the error %v", n, err)
		}
	})
}
