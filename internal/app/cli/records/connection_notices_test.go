package records

import (
	"context"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestNoticesNameUnreachableBrokersButNotAbandonedAttempts(t *testing.T) {
	var out strings.Builder
	n := newConnectionNotices(&out, 30*time.Second)
	broker := kgo.BrokerMetadata{Host: "127.0.0.1", Port: 9092}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, abandoned := (&net.Dialer{}).DialContext(ctx, "tcp", "127.0.0.1:9092")
	n.OnBrokerConnect(broker, 0, nil, abandoned)
	if out.Len() > 0 {
		t.Errorf("a canceled connection attempt printed %q, want no output", out.String())
	}
	n.OnBrokerConnect(broker, 0, nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED})
	n.OnBrokerConnect(broker, 0, nil, abandoned)
	n.OnBrokerConnect(broker, 0, nil, nil)
	want := "gregor: cannot reach 127.0.0.1:9092 (connection refused); retrying for 30s\ngregor: reconnected to 127.0.0.1:9092\n"
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
