package kit

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Coordinator sends requests to the coordinator of a group. It exists because franz-go does not route streams group
// requests to the coordinator. It is not safe for concurrent use.
type Coordinator struct {
	Node int32 // -1 while the coordinator is unknown

	client *kgo.Client
	group  string
}

// NewCoordinator returns a Coordinator for a group. The first request looks up which node coordinates the group.
func NewCoordinator(client *kgo.Client, group string) *Coordinator {
	return &Coordinator{Node: -1, client: client, group: group}
}

// Request sends a request once. After an error, the next call looks up the coordinator again.
func (c *Coordinator) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	if c.Node < 0 {
		found, ok := kadm.NewClient(c.client).FindGroupCoordinators(ctx, c.group)[c.group]
		if !ok || found.Err != nil {
			return nil, cmp.Or(found.Err, error(kerr.CoordinatorNotAvailable))
		}
		c.Node = found.NodeID
	}
	resp, err := c.client.Broker(int(c.Node)).Request(ctx, req)
	if err != nil {
		c.Node = -1
	}
	return resp, err
}

// Check returns the error in a response. If the coordinator has moved, the next request looks it up again.
func (c *Coordinator) Check(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if errors.Is(err, kerr.NotCoordinator) || errors.Is(err, kerr.CoordinatorNotAvailable) {
		c.Node = -1
	}
	if err != nil && message != nil {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}
