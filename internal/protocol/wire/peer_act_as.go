package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// ActAsRequest makes the receiver treat all later requests on the connection as coming from a given client, with that
// client's permissions. The sender is serving the client directly, for example over HTTP, and has determined the
// client's principal.
type ActAsRequest struct {
	peerMessage
	Principal  string // with the client's groups, if it has any; see auth.Identity
	RemoteHost string
}

// Key implements kmsg.Request.
func (*ActAsRequest) Key() int16 { return KeyActAs }

// ResponseKind implements kmsg.Request.
func (*ActAsRequest) ResponseKind() kmsg.Response { return new(ActAsResponse) }

// AppendTo implements kmsg.Request.
func (r *ActAsRequest) AppendTo(b []byte) []byte {
	return appendCompact(appendCompact(b, r.Principal), r.RemoteHost)
}

// ReadFrom implements kmsg.Request.
func (r *ActAsRequest) ReadFrom(b []byte) error {
	in := reader{b: b}
	r.Principal, r.RemoteHost = in.string(), in.string()
	return in.finish("ActAs request")
}

// ActAsResponse acknowledges an ActAsRequest. If a node refuses the request, it closes the connection instead.
type ActAsResponse struct{ peerMessage }

// Key implements kmsg.Response.
func (*ActAsResponse) Key() int16 { return KeyActAs }

// RequestKind implements kmsg.Response.
func (*ActAsResponse) RequestKind() kmsg.Request { return new(ActAsRequest) }

// AppendTo implements kmsg.Response.
func (*ActAsResponse) AppendTo(b []byte) []byte { return b }

// ReadFrom implements kmsg.Response.
func (*ActAsResponse) ReadFrom([]byte) error { return nil }
