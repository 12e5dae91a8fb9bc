package kit_test

import (
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/service/kit"
)

type connectHook chan net.Conn

func (h connectHook) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, conn net.Conn, _ error) {
	select {
	case h <- conn:
	default:
	}
}

func TestHookOfAnApplicationGetsItsDialersConnection(t *testing.T) {
	t.Parallel()
	connections := make(connectHook, 1)
	foreign := struct{ connectHook }{connections} // its type is in no package of this module
	client, err := kit.NewClient(kgo.SeedBrokers(gregortest.Start(t).Addr()), kgo.WithHooks(foreign))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}
	conn := <-connections
	if _, isSocket := conn.(*net.TCPConn); !isSocket {
		t.Errorf("the hook got a %T", conn)
	}
}
