package wire

import (
	"bytes"
	"io"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// peerMessages has one request and response of each kind.
var peerMessages = []struct {
	request  kmsg.Request
	response kmsg.Response
}{
	{&ProgressRequest{Broker: 3, BrokerEpoch: 70, Partitions: []Progress{{Topic: [16]byte{1, 2}, Partition: 4, LeaderEpoch: 5, Durable: 1 << 40}}}, &ProgressResponse{}},
	{&RaftRequest{Cluster: "c", From: 1 << 62, To: 7, Host: "::1", Port: 65535, Messages: [][]byte{[]byte("one"), []byte("two")}, Generation: 1 << 40, Node: 2,
		Part: &RaftPart{Checksum: 1 << 31, Size: 9, Offset: 5, Bytes: []byte("part")}},
		&RaftResponse{ErrorCode: 3, Generation: 1, Node: 4, Members: []MemberAddress{{9, "a", 1}, {1 << 62, "b", 2}}, Received: 9}},
	{&FetchMetadataRequest{Cluster: "c", Node: 2, RaftID: 9, Offset: 1 << 33, MaxBytes: 1 << 20, MaxWaitMillis: 500},
		&FetchMetadataResponse{ErrorCode: 1, Leader: 3, Host: "h", Port: 9092, Epoch: 4, Committed: 99, Snapshot: true, Batches: []MetadataBatch{{98, []byte("batch")}}}},
	{&JoinClusterRequest{Cluster: "c", Node: -1, RaftID: 5, Relayed: true, Directory: [16]byte{7}, CertificateRequest: []byte("request")},
		&JoinClusterResponse{ErrorCode: 42, Message: "no", Cluster: "c", Node: 8, Nodes: []NodeAddress{{1, "a", 1}, {2, "b", 2}}, Secrets: []byte("secrets")}},
	{&ForwardRequest{Listener: "PLAINTEXT", RemoteHost: "10.0.0.1", TimeoutMillis: 30_000, Frame: []byte("frame"), Token: [16]byte{3, 4}, Principal: "User:alice"},
		&ForwardResponse{ErrorCode: 41, Offset: 12, Frame: []byte("answer")}},
	{&RegistryRequest{Method: "POST", Path: "/subjects/s/versions?normalize=true", Body: []byte("{}"), Header: []string{"Accept", "text/html"}},
		&RegistryResponse{ErrorCode: 6, Status: 409, Body: []byte("answer"), Header: []string{"Content-Type", "text/html"}}},
	{&ActAsRequest{Principal: "User:alice", RemoteHost: "10.0.0.1"}, &ActAsResponse{}},
	{NewServiceRequest(ChangeTier, 1), &ServiceResponse{ErrorCode: 41, Body: []byte("2")}},
}

func TestPeerMessagesRoundTrip(t *testing.T) {
	if len(peerMessages) != endOfPeerKeys-KeyProgress {
		t.Fatalf("testing %d message pairs, want %d", len(peerMessages), endOfPeerKeys-KeyProgress)
	}
	for _, pair := range peerMessages {
		frame := AppendRequest([]byte("before"), 77, "gregor", pair.request)[len("before"):]
		h, err := ParseHeader(frame[4:])
		if err != nil || h.Key != pair.request.Key() || h.Correlation != 77 || string(h.ClientID) != "gregor" {
			t.Fatalf("%T has header %+v: %v", pair.request, h, err)
		}
		got, err := Decode(h.Key, h.Version, h.Body)
		if err != nil || !reflect.DeepEqual(got, pair.request) {
			t.Errorf("%T decodes to %+v: %v", pair.request, got, err)
		}
		// A later release may append fields. The response arrives one byte at a time.
		answer := append(AppendResponse(nil, 77, pair.response), "more"...)
		answer = EndFrame(answer, 0)
		read, err := NewFrameReader(iotest.OneByteReader(bytes.NewReader(answer))).Next()
		if err != nil {
			t.Fatal(err)
		}
		response := pair.request.ResponseKind()
		if err := ReadResponse(read, 77, response); err != nil || !reflect.DeepEqual(response, pair.response) {
			t.Errorf("%T decodes to %+v: %v", pair.response, response, err)
		}
		if err := ReadResponse(read, 78, pair.request.ResponseKind()); err == nil {
			t.Errorf("%T: accepted a wrong correlation id", pair.response)
		}
	}
}

func TestTruncatedPeerMessagesAreRejected(t *testing.T) {
	// Older releases omit the last fields of some requests, so those requests remain valid if exactly this many bytes
	// are cut off.
	const part = 4 + 8 + 8 + len("part") + 1
	appended := map[int16][]int{KeyRaft: {part, part + 8 + 4}, KeyForward: {len("User:alice") + 1}, KeyJoinCluster: {1, 1 + len("request") + 1}, KeyRegistry: {4 + len("Accept") + 1 + len("text/html") + 1}}
	for _, pair := range peerMessages {
		whole := pair.request.AppendTo(nil)
		for n := range whole {
			if _, err := Decode(pair.request.Key(), 0, whole[:n]); (err == nil) != slices.Contains(appended[pair.request.Key()], len(whole)-n) {
				t.Errorf("%T: %d of %d bytes: %v", pair.request, n, len(whole), err)
			}
		}
	}
}

// Even if the sender announces a large frame, the reader allocates memory only for the bytes that arrive.
func TestFrameReaderBoundsAllocation(t *testing.T) {
	in := NewFrameReader(io.MultiReader(strings.NewReader("\x3f\xff\xff\xff"), strings.NewReader("short")))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	frame, err := in.Next()
	runtime.ReadMemStats(&after)
	if err == nil {
		t.Errorf("read a frame of %d bytes", len(frame))
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4<<20 {
		t.Errorf("allocated %d bytes", allocated)
	}
}

func FuzzPeerMessages(f *testing.F) {
	for _, pair := range peerMessages {
		f.Add(pair.request.Key(), pair.request.AppendTo(nil), pair.response.AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, key int16, request, response []byte) {
		if !isPeerKey(key) {
			return
		}
		r, err := Decode(key, 0, request)
		if err == nil {
			again, err := Decode(key, 0, r.AppendTo(nil))
			if err != nil || !bytes.Equal(r.AppendTo(nil), again.AppendTo(nil)) {
				t.Errorf("%+v becomes %+v: %v", r, again, err)
			}
		}
		_ = newPeerRequest(key).ResponseKind().ReadFrom(response) // must not panic
	})
}
