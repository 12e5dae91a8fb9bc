package peer

// An address is not an identity. A name may still resolve to the machine that a node has left, and another node, even
// of another cluster, may have moved in. That node answers every request, if only with errors, so a caller that keeps a
// connection for as long as it works would never resolve the name again.
//
// Each connection therefore begins with a greeting. The caller says which address it has dialled. The receiver says who it
// is, and whether it advertises that address. The caller compares that with its metadata, at once and before each
// later call, because the metadata may have been behind. If the node is the wrong one, the caller closes the connection,
// and its next call resolves the name again.
//
// The greeting is an ApiVersions request with a tagged field.

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/protocol/wire"
)

const (
	// greetingTag holds JSON: an Address in the request, and an Introduction in the response.
	greetingTag     = 10_000
	greetingVersion = 5
)

// Introduction is a node's answer to a greeting.
type Introduction struct {
	Cluster     string       `json:"cluster"`
	ClusterName string       `json:"cluster_name,omitempty"` // from --cluster-name
	Node        kafka.NodeID `json:"node"`
	// Empty is set if the node has no data, and is waiting for a cluster.
	Empty bool `json:"empty,omitempty"`
	// HasAddress is set if the node advertises the address that the caller has dialled.
	HasAddress bool `json:"has_address,omitempty"`
}

func (i Introduction) String() string {
	switch {
	case i.Empty:
		return "a node that has not joined a cluster yet"
	case i.Cluster == "":
		return "another node"
	}
	return fmt.Sprintf("node %d of cluster %s", i.Node, i.Cluster)
}

// Expectation is the node that a caller wants to reach at an address.
type Expectation struct {
	Cluster string
	Node    kafka.NodeID // kafka.NoNode if no node is registered with the address
}

func (e Expectation) String() string {
	if e.Node == kafka.NoNode {
		return "a node of cluster " + e.Cluster
	}
	return fmt.Sprintf("node %d of cluster %s", e.Node, e.Cluster)
}

// Verdict is what a caller does with a connection.
type Verdict uint8

const (
	// Keep leaves the connection open.
	Keep Verdict = iota
	// UseOnce closes it after the first response. The quorum's requests name their cluster and member, so a wrong node
	// cannot mistake them, and both sides learn from the exchange: see package raft.
	UseOnce
	// Drop closes it before any request.
	Drop
)

// Judge decides whether a connection of the given class leads to the right node.
func (e Expectation) Judge(class Class, found Introduction) Verdict {
	ours := found.Cluster == e.Cluster
	// These requests are for the controller or for any node, whose new address may not be registered yet.
	followsLeader := class == Quorum || class == Metadata || class == Control || class == Forwarded
	switch {
	case ours && (e.Node == kafka.NoNode || e.Node == found.Node):
		return Keep
	case ours && found.HasAddress && followsLeader:
		return Keep
	case ours && (class == Quorum || class == Metadata):
		return UseOnce
	case class == Quorum && found.HasAddress && !found.Empty: // a member that has lost its disk may have created a cluster
		return UseOnce
	}
	return Drop
}

// WrongNodeError means that another node than the expected one has answered at an address.
type WrongNodeError struct {
	Expected Expectation
	Found    Introduction
}

func (e *WrongNodeError) Error() string {
	return fmt.Sprintf("reached %v instead of %v", e.Found, e.Expected)
}

// ErrRefused is returned, wrapped, when a node has answered, but one side does not accept the other's certificate.
var ErrRefused = errors.New("the nodes do not accept each other")

// ErrTooOld means that the answer to a greeting has no introduction.
var ErrTooOld = errors.New("the other side is not Gregor, or " + wire.TooOld)

// Verifier knows which node belongs at an address. Any goroutine may call its methods, which must not block.
type Verifier interface {
	// Expect is called for every request, so it must not allocate.
	Expect(Address) Expectation
	// Dialled reports the outcome of an attempt to connect: nil if the expected node has answered.
	Dialled(Address, error)
	// Introduce returns this node's own answer to a greeting.
	Introduce(dialled Address) Introduction
}

// Verifiable is a Network that can check who answers.
type Verifiable interface {
	// VerifyWith makes all later connections begin with a greeting. It must be called before the first Call.
	VerifyWith(Verifier)
}

// Greet asks the node at the other end of a new connection who it is. The caller sets the deadline.
func Greet(conn net.Conn, to Address) (Introduction, error) {
	request := kmsg.NewPtrApiVersionsRequest()
	request.Version, request.ClientSoftwareName, request.ClientSoftwareVersion = greetingVersion, "gregor", "node"
	setJSON(&request.UnknownTags, to)
	frame, err := Exchange(conn, request)
	if err != nil {
		return Introduction{}, err
	}
	const codeEnd = 6 // the error code follows the correlation id, in all versions
	if len(frame) >= codeEnd && kafka.ErrorCode(binary.BigEndian.Uint16(frame[4:])) == kafka.UnsupportedVersion {
		return Introduction{}, ErrTooOld
	}
	response := request.ResponseKind().(*kmsg.ApiVersionsResponse)
	if err := wire.ReadResponse(frame, 0, response); err != nil {
		return Introduction{}, err
	}
	if introduced := (Introduction{}); getJSON(&response.UnknownTags, &introduced) {
		return introduced, nil
	}
	return Introduction{}, ErrTooOld
}

// Exchange sends a request with the correlation id 0 on an idle connection, and returns the response frame.
func Exchange(conn net.Conn, request kmsg.Request) ([]byte, error) {
	_, err := conn.Write(wire.AppendRequest(nil, 0, wire.NodeClientID, request))
	var frame []byte
	if err == nil {
		// Discarding the reader loses no buffered data: the node sends nothing more until the next request.
		frame, err = wire.NewFrameReader(conn).Next()
	}
	// In TLS 1.3, the caller learns only with its first read that its certificate was rejected.
	if alert, ok := errors.AsType[*net.OpError](err); ok && alert.Op == "remote error" {
		err = fmt.Errorf("%w: the other node rejects this node's certificate (%w); compare their clocks, and see its log", ErrRefused, err)
	}
	return frame, err
}

// Greeted returns the address that the sender of a request has dialled, if the request is a greeting.
func Greeted(request *kmsg.ApiVersionsRequest) (dialled Address, ok bool) {
	ok = getJSON(&request.UnknownTags, &dialled)
	return dialled, ok
}

// Response returns the response to a greeting.
func (i Introduction) Response() *kmsg.ApiVersionsResponse {
	response := kmsg.NewPtrApiVersionsResponse()
	response.Version = greetingVersion
	setJSON(&response.UnknownTags, i)
	return response
}

func setJSON(tags *kmsg.Tags, value any) {
	text, _ := json.Marshal(value) // no field can fail
	tags.Set(greetingTag, text)
}

func getJSON(tags *kmsg.Tags, value any) (ok bool) {
	tags.Each(func(tag uint32, text []byte) {
		if tag == greetingTag {
			ok = json.Unmarshal(text, value) == nil
		}
	})
	return ok
}
