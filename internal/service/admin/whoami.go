package admin

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/security/auth"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// Caller is what a node knows about this client.
type Caller struct {
	User        string     `json:"user"`
	Principal   string     `json:"principal"`
	GroupsState string     `json:"groups_state"` // see auth.Groups.State
	Groups      []string   `json:"groups"`
	GroupsUntil *time.Time `json:"groups_until,omitempty"`
	Roles       []string   `json:"roles"` // of the user and of its groups
}

// ErrNoWhoAmI is the error for a cluster that cannot describe its clients.
var ErrNoWhoAmI = errors.New("this cluster does not tell clients who they are: it is Apache Kafka, or an older version of Gregor")

// WhoAmI asks the first node that knows the question. During an upgrade, only some nodes do.
func (c *AccessClient) WhoAmI(ctx context.Context) (Caller, error) {
	answer, err := tagged.SendAny(ctx, c.nodes.unfenced(), whoAmICommand, wire.WhoAmI{})
	if errors.Is(err, tagged.ErrUnknown) {
		return Caller{}, ErrNoWhoAmI
	}
	if err != nil {
		return Caller{}, Explain(err, "")
	}
	return callerOf(answer)
}

func callerOf(answer wire.Caller) (Caller, error) {
	if answer.Error != "" {
		return Caller{}, RefusedError(answer.Error)
	}
	principal, err := auth.ParsePrincipal(answer.Principal)
	caller := Caller{User: principal.Name, Principal: answer.Principal, GroupsState: answer.GroupsState, Groups: answer.Groups,
		Roles: answer.Roles}
	if answer.GroupsEndMs != 0 {
		caller.GroupsUntil = new(time.UnixMilli(answer.GroupsEndMs).UTC())
	}
	return caller, err
}

// Client returns the caller in the form that an authorizer takes, without an address.
func (c Caller) Client() (client auth.Client, err error) {
	if client.Principal, err = auth.ParsePrincipal(c.Principal); err != nil {
		return client, err
	}
	if c.GroupsState == auth.UnknownGroups.State() {
		client.Groups = auth.UnknownGroups
	} else if len(c.Groups) > 0 {
		client.Groups, err = auth.NewGroups(c.Groups...)
	}
	return client, err
}

// HTTPPortOf asks a node for its HTTP port. The result is nil if the port is off, or if the broker does not say.
func HTTPPortOf(ctx context.Context, node kmsg.Requestor) (*wire.HTTPPort, error) {
	answer, err := tagged.Send(ctx, node, askNodeCommand, wire.WhoAmI{HTTP: true})
	if errors.Is(err, tagged.ErrUnknown) {
		return nil, nil
	}
	return answer.HTTP, err
}

// ownLosses returns a node's warnings about the user's own clients. It is for a node that has denied its health, which therefore
// counts as not checked, whether or not it answers this.
func (c *NodeClient) ownLosses(ctx context.Context, node int32) []wire.Loss {
	answer, _ := tagged.Send(ctx, c.kafka.Broker(int(node)), askNodeCommand, wire.WhoAmI{Losses: true})
	return answer.Losses
}
