package kit_test

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// unanswered is a connection to a broker that stops before its first response.
type unanswered struct{ net.Conn }

func (unanswered) Read([]byte) (int, error) { return 0, io.EOF }

func TestClientsRetryIfABrokerStopsBeforeItsFirstResponse(t *testing.T) {
	t.Parallel()
	var dials atomic.Int32
	connect := kit.Clients(gregortest.Start(t).Addr(), func(ctx context.Context, network, host string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, host)
		if err == nil && dials.Add(1) <= 3 {
			return unanswered{conn}, nil
		}
		return conn, err
	})
	client, err := connect()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if _, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), client); err != nil {
		t.Fatal(err)
	}
}
