package wire

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// JoinClusterRequest asks a cluster, through any of its nodes, to accept a new node. It does not change the metadata:
// the new node creates its data directory and then registers as a broker.
type JoinClusterRequest struct {
	peerMessage
	Cluster string // id of the cluster to join, or "" for any
	Node    int32  // the requested node id, or -1 for any free one
	RaftID  uint64 // id in the metadata quorum, chosen by the node; it does not change between attempts
	Relayed bool   // set if another node has forwarded the request to the active controller
	// Directory is the id of the node's log directory, if the node still has that directory but has lost its metadata.
	// Otherwise, it is zero.
	Directory [16]byte
	// CertificateRequest is the PKCS #10 certificate signing request, if the node joins with an invitation (see
	// docs/secure/start.md).
	CertificateRequest []byte
	Revoke             bool // revoke the invitation instead of joining
}

// Key implements kmsg.Request.
func (*JoinClusterRequest) Key() int16 { return KeyJoinCluster }

// ResponseKind implements kmsg.Request.
func (*JoinClusterRequest) ResponseKind() kmsg.Response { return new(JoinClusterResponse) }

// AppendTo implements kmsg.Request.
func (r *JoinClusterRequest) AppendTo(b []byte) []byte {
	b = appendCompact(b, r.Cluster)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	b = binary.BigEndian.AppendUint64(b, r.RaftID)
	b = appendBool(b, r.Relayed)
	b = append(b, r.Directory[:]...)
	b = appendCompact(b, r.CertificateRequest)
	return appendBool(b, r.Revoke)
}

// ReadFrom implements kmsg.Request.
func (r *JoinClusterRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Cluster, r.Node, r.RaftID, r.Relayed = in.string(), in.int32(), uint64(in.int64()), in.bool()
	copy(r.Directory[:], in.take(16))
	if len(in.b) > 0 {
		r.CertificateRequest = in.compactBytes()
	}
	if len(in.b) > 0 {
		r.Revoke = in.bool()
	}
	return in.finish("JoinCluster request")
}

// NodeAddress is the address at which other nodes reach a node.
type NodeAddress struct {
	Node int32
	Host string
	Port uint16
}

// JoinClusterResponse accepts a node or contains an error message for its operator.
type JoinClusterResponse struct {
	peerMessage
	ErrorCode int16
	Message   string
	Cluster   string
	Node      int32 // the node id to use
	Nodes     []NodeAddress
	// Secrets contains PEM text for a node that joins with an invitation: its certificate, the cluster CA's certificate
	// and private key, and the admin user's password.
	Secrets []byte
}

// Key implements kmsg.Response.
func (*JoinClusterResponse) Key() int16 { return KeyJoinCluster }

// RequestKind implements kmsg.Response.
func (*JoinClusterResponse) RequestKind() kmsg.Request { return new(JoinClusterRequest) }

// AppendTo implements kmsg.Response.
func (r *JoinClusterResponse) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode))
	b = appendCompact(b, r.Message)
	b = appendCompact(b, r.Cluster)
	b = binary.BigEndian.AppendUint32(b, uint32(r.Node))
	b = binary.BigEndian.AppendUint32(b, uint32(len(r.Nodes)))
	for _, n := range r.Nodes {
		b = binary.BigEndian.AppendUint32(b, uint32(n.Node))
		b = appendCompact(b, n.Host)
		b = binary.BigEndian.AppendUint16(b, n.Port)
	}
	return appendCompact(b, r.Secrets)
}

// ReadFrom implements kmsg.Response.
func (r *JoinClusterResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Message, r.Cluster, r.Node = in.int16(), in.string(), in.string(), in.int32()
	for n := in.arrayLength(false, 7); n > 0; n-- {
		r.Nodes = append(r.Nodes, NodeAddress{in.int32(), in.string(), uint16(in.int16())})
	}
	if len(in.b) > 0 {
		r.Secrets = in.compactBytes()
	}
	return in.finish("JoinCluster response")
}

// ForwardRequest forwards a client's request to the active controller.
type ForwardRequest struct {
	peerMessage
	Listener      string // the listener that the client is connected to
	RemoteHost    string // the client's address
	TimeoutMillis int32
	Frame         []byte // the client's request without its size prefix
	// Token identifies the request. It is the same for all attempts, so that the controller does not apply a change
	// twice. Zero means no token.
	Token [16]byte
	// Principal identifies the client whose permissions the active controller checks, such as "User:alice". It is empty
	// if the request comes from the forwarding node itself, or if that node runs an older version, which does not check
	// permissions. It includes the client's groups, if it has any; see auth.Identity.
	Principal string
}

// Key implements kmsg.Request.
func (*ForwardRequest) Key() int16 { return KeyForward }

// ResponseKind implements kmsg.Request.
func (*ForwardRequest) ResponseKind() kmsg.Response { return new(ForwardResponse) }

// MaxWait returns how long the client's request may take.
func (r *ForwardRequest) MaxWait() time.Duration {
	return time.Duration(r.TimeoutMillis) * time.Millisecond
}

// AppendTo implements kmsg.Request.
func (r *ForwardRequest) AppendTo(b []byte) []byte {
	b = appendCompact(b, r.Listener)
	b = appendCompact(b, r.RemoteHost)
	b = binary.BigEndian.AppendUint32(b, uint32(r.TimeoutMillis))
	b = appendCompact(b, r.Frame)
	b = append(b, r.Token[:]...)
	return appendCompact(b, r.Principal)
}

// ReadFrom implements kmsg.Request.
func (r *ForwardRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Listener, r.RemoteHost, r.TimeoutMillis = in.string(), in.string(), in.int32()
	r.Frame = in.compactBytes()
	copy(r.Token[:], in.take(len(r.Token)))
	if len(in.b) > 0 {
		r.Principal = in.string()
	}
	return in.finish("Forward request")
}

// ForwardResponse contains the response for the client, or an error if the receiver is not the active controller.
type ForwardResponse struct {
	peerMessage
	ErrorCode int16
	// Offset is the metadata offset that the response is based on. The node that the client is connected to holds the
	// response until its own metadata has reached this offset.
	Offset int64
	Frame  []byte // the response including its size prefix
}

// Key implements kmsg.Response.
func (*ForwardResponse) Key() int16 { return KeyForward }

// RequestKind implements kmsg.Response.
func (*ForwardResponse) RequestKind() kmsg.Request { return new(ForwardRequest) }

// AppendTo implements kmsg.Response.
func (r *ForwardResponse) AppendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(r.ErrorCode))
	b = binary.BigEndian.AppendUint64(b, uint64(r.Offset))
	return appendCompact(b, r.Frame)
}

// ReadFrom implements kmsg.Response.
func (r *ForwardResponse) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.ErrorCode, r.Offset = in.int16(), in.int64()
	r.Frame = in.compactBytes()
	return in.finish("Forward response")
}
