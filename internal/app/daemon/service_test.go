package daemon

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

func TestKafkaVariablesAreReadOnRequest(t *testing.T) {
	o := Options{NodeID: -1, Environ: []string{"KAFKA_NUM_PARTITIONS=3", "GREGOR_NUM_PARTITIONS=2",
		"KAFKA_HEAP_OPTS=-Xmx1g", "KAFKA_PORT=tcp://10.0.0.1:9092", "KAFKA_INTER_BROKER_LISTENER_NAME=A"}}
	if static, notices, err := o.Resolve(); static["num.partitions"] != "2" || len(notices) > 0 {
		t.Errorf("without KafkaEnv: got %v, %v, %v", static, notices, err)
	}
	o.KafkaEnv = true
	static, notices, err := o.Resolve()
	if static["num.partitions"] != "3" || static["inter.broker.listener.name"] != "A" ||
		!slices.Equal(notices, []string{"ignoring unknown variable KAFKA_HEAP_OPTS"}) {
		t.Errorf("got %v, %v, %v", static, notices, err)
	}
}

func TestAdminPasswordFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	for text, want := range map[string]string{"a b\n": "a b", "\n": "", "a\nb": ""} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := newAdminPassword(file); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v", text, got, err)
		}
	}
}

func TestOnlyFirstNodeCreatesClusterAndOnlyIfNoneAnswers(t *testing.T) {
	t.Parallel()
	joining, err := net.Listen("tcp", "127.0.0.1:0") // like a node that waits to join, it does not accept connections
	if err != nil {
		t.Fatal(err)
	}
	defer joining.Close()
	silent, err1 := node.ParseAddress(joining.Addr().String())
	running, err2 := node.ParseAddress(startConsole(t).d.Addresses()[0].String())
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	creates := func(ctx context.Context, host string, others ...peer.Address) bool {
		l := config.Layers{Static: config.Static{"join": "a:1,b:1"}.Layer()}
		return createsCluster(ctx, l, []metadata.Endpoint{{Host: host, Port: 1}}, others)
	}
	stopped, stop := context.WithCancel(t.Context())
	stop()
	if creates(t.Context(), "b") || creates(t.Context(), "a", silent, running) || creates(stopped, "a", silent) {
		t.Error("a node would create a second cluster")
	}
	if !creates(t.Context(), "a", silent) {
		t.Error("the first node did not create the cluster")
	}
}
