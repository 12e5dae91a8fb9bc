package api

import (
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
)

// handleActAs handles a request from a node that acts as a proxy for a client, such as an HTTP client. From then on,
// the session has that client's identity and permissions, so a second ActAs request is accepted only if the client has
// the permissions of a node. ActAs gives nodes no privileges that they lack otherwise: they already act on behalf of
// clients when they forward requests (see forward.go).
func handleActAs(_ *API, r *request) {
	req := r.body.(*wire.ActAsRequest)
	client, err := auth.ParseIdentity(req.Principal)
	p := client.Principal
	if err != nil || p.Name == "" || p.Type == auth.InvitationType {
		r.slot.Abort()
		return
	}
	peer := r.session.peer
	peer.RemoteHost, peer.Type, peer.User = req.RemoteHost, p.Type, p.Name
	peer.Groups, peer.GroupsEnd = string(client.Groups), client.GroupsEnd
	if p == auth.Anonymous {
		peer.Type, peer.User = "", ""
	} else if p.Type == auth.Anonymous.Type {
		peer.Type = ""
	}
	r.session.identify(peer)
	r.session.proxied = true
	r.reply(&wire.ActAsResponse{})
}
