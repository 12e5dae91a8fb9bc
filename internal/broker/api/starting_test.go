package api_test

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/broker/api"
	"github.com/gregorhq/gregor/internal/broker/replica"
	"github.com/gregorhq/gregor/internal/cluster/metadata"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/server"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/test/simulation/sim"
)

// response is a server.Slot that records the response.
type response struct{ frame []byte }

func (*response) Buffer() []byte                       { return nil }
func (*response) Reserve(int64) bool                   { return true }
func (*response) Exempt()                              {}
func (*response) Skip()                                {}
func (*response) Abort()                               {}
func (r *response) Send(frame []byte, _ []wire.Splice) { r.frame = frame }

// While a node is starting, the only client request it answers is ApiVersions. All other requests fail with
// ErrNotReady: the server retries them for a while, and then closes the connection. ApiVersions is the exception
// because it is a client's first request. If the server closed the connection without answering it, clients would
// conclude that the listener expects TLS or SASL.
func TestStartingNodeAnswersOnlyApiVersions(t *testing.T) {
	world, serving := sim.New(1), false
	a := api.New(api.Options{Runtime: world, Node: 1, Image: metadata.Empty, Replicas: replica.New(replica.Options{Runtime: world, Node: 1}),
		Serving: func() bool { return serving }})
	s := a.Open(server.Peer{Listener: "PLAINTEXT"})
	versions := kmsg.NewPtrApiVersionsRequest()
	versions.Version, versions.ClientSoftwareName, versions.ClientSoftwareVersion = 3, "test", "1"
	slot := &response{}
	if err := s.Request(kmsg.NewRequestFormatter().AppendRequest(nil, versions, 7)[4:], slot); err != nil {
		t.Fatal(err)
	}
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = 3
	if err := resp.ReadFrom(slot.frame[8:]); err != nil || resp.ErrorCode != kafka.None.Code() || len(resp.ApiKeys) < 30 {
		t.Fatalf("%v, %+v", err, resp)
	}
	for _, r := range []kmsg.Request{kmsg.NewPtrMetadataRequest(), kmsg.NewPtrFindCoordinatorRequest()} {
		r.SetVersion(3)
		if err := s.Request(kmsg.NewRequestFormatter().AppendRequest(nil, r, 8)[4:], &response{}); !errors.Is(err, server.ErrNotReady) {
			t.Errorf("%T: %v", r, err)
		}
	}
}
