package peer

import (
	"bytes"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

func TestOnlyRecycledResponsesAreOverwritten(t *testing.T) {
	to := Address{"127.0.0.1", uint16(listen(t, "127.0.0.1:0").listener.Addr().(*net.TCPAddr).Port)}
	s := New("test")
	defer s.Close()
	content := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 5000+i%3*20_000) }
	var responses []*wire.ForwardResponse
	for i := range 60 {
		answered := make(chan kmsg.Response)
		s.Call(to, Records, &wire.ForwardRequest{Frame: content(i)}, func(r kmsg.Response, _ error) { answered <- r })
		r, _ := (<-answered).(*wire.ForwardResponse)
		if r == nil || !bytes.Equal(r.Frame, content(i)) {
			t.Fatalf("response %d is wrong", i)
		}
		if responses = append(responses, r); i%2 == 1 {
			s.Recycle(to, Records, r)
		} else if i > 0 {
			s.Recycle(to, Records, responses[i-1]) // a second time, and no longer the latest
		}
	}
	for i := 0; i < len(responses); i += 2 {
		if !bytes.Equal(responses[i].Frame, content(i)) {
			t.Errorf("response %d was overwritten", i)
		}
	}
}
