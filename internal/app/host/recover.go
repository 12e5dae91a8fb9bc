package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/base/loop"
	"github.com/gregorhq/gregor/internal/base/vfs"
	"github.com/gregorhq/gregor/internal/broker/node"
	"github.com/gregorhq/gregor/internal/protocol/peer"
)

// OpenStopped opens the data directories of a node that is not running.
func OpenStopped(dir string, moreDirs []string) (*node.Stopped, error) {
	s, err := node.OpenStopped(node.Options{Runtime: loop.Real(), FS: vfs.OS(false), Dir: dir, MoreDirs: moreDirs})
	if errors.Is(err, vfs.ErrLocked) {
		return nil, fmt.Errorf("a gregor process is using the data directory %s: stop it first", dir)
	}
	return s, err
}

// answerTime is how long Running waits for a node.
const answerTime = time.Second

// Running returns the nodes at whose addresses a server answers. A node that is waiting to join does not answer.
func Running(ctx context.Context, nodes []node.Member) []node.Member {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	answered := make([]bool, len(nodes))
	var probes sync.WaitGroup
	for i, n := range nodes {
		probes.Go(func() { answered[i] = answers(ctx, n.Address) })
	}
	probes.Wait()
	var running []node.Member
	for i, n := range nodes {
		if answered[i] {
			running = append(running, n)
		}
	}
	return running
}

// answers reports whether a server reacts to an ApiVersions request in any way. Closing the connection counts too,
// because that is how a TLS listener reacts.
func answers(ctx context.Context, address peer.Address) bool {
	err := withConnection(ctx, address, func(conn net.Conn) error {
		_, _ = peer.Exchange(conn, kmsg.NewPtrApiVersionsRequest())
		return ctx.Err()
	})
	return err == nil
}
