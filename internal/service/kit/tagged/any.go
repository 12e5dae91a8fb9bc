package tagged

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AnyNode describes a command that any node accepts. It must be safe to repeat, because a node whose response is lost
// may have carried it out.
type AnyNode[C, A any] OneNode[C, A]

// Nodes are the candidates for a command and its repetitions. They are not safe for concurrent use.
type Nodes struct {
	// List returns the nodes in the order in which to try them. It is called again after all have failed.
	List func(context.Context) ([]kmsg.Requestor, error)

	order []kmsg.Requestor // starts with the node that has answered last
}

// ErrPartlyUnknown means that some nodes have ignored a command, and the others have failed. It does not match
// ErrUnknown, because those others may know the command.
var ErrPartlyUnknown = errors.New("another node does not know the command, or has denied it")

// SendAny returns the answer of the first node that has one. During an upgrade, only some nodes know a command. The error
// matches ErrUnknown only if all nodes have ignored it.
func SendAny[C, A any](ctx context.Context, nodes *Nodes, kind AnyNode[C, A], command C) (answer A, err error) {
	err = nodes.try(ctx, func(node kmsg.Requestor) (err error) {
		answer, err = Send(ctx, node, OneNode[C, A](kind), command)
		return err
	})
	return answer, err
}

// Ignored reports whether at least one node has ignored the command that has failed with err.
func Ignored(err error) bool { return errors.Is(err, ErrUnknown) || errors.Is(err, ErrPartlyUnknown) }

func (n *Nodes) try(ctx context.Context, send func(kmsg.Requestor) error) error {
	if len(n.order) == 0 {
		listed, err := n.List(ctx)
		if err != nil {
			return err
		}
		n.order = listed
	}
	var unknown, failure error
	for range len(n.order) {
		switch err := send(n.order[0]); {
		case err == nil:
			return nil
		case errors.Is(err, ErrUnknown):
			unknown = err
		default:
			failure = err
		}
		n.order = append(n.order[1:], n.order[0])
	}
	n.order = nil
	switch {
	case failure != nil && unknown != nil:
		return fmt.Errorf("%w; %w", failure, ErrPartlyUnknown)
	case failure != nil:
		return failure
	case unknown != nil:
		return unknown
	}
	return errors.New("no node is running")
}
