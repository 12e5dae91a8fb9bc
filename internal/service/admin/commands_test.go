package admin_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/gregorhq/gregor/gregortest"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/service/kit/tagged"
)

// commandConn is a connection on which the commands of the trash and whoami do not arrive.
type commandConn struct {
	net.Conn
	breaks bool // otherwise the node gets a tag that it does not know, as an older node would
}

func (c commandConn) Write(request []byte) (int, error) {
	for _, tag := range []uint64{wire.TrashTag, wire.ListTrashTag, wire.WhoAmITag} {
		encoded := binary.AppendUvarint(nil, tag)
		if c.breaks && bytes.Contains(request, encoded) {
			return 0, net.ErrClosed
		}
		request = bytes.Replace(request, encoded, binary.AppendUvarint(nil, 9_999), 1)
	}
	return c.Conn.Write(request)
}

func TestCommandsTreatOlderNodesAlike(t *testing.T) {
	t.Parallel()
	nodes := gregortest.StartCluster(t, 2).Seeds()
	for name, c := range map[string]struct {
		older, broken         []string
		list, restore, whoAmI error
	}{
		"the first is older":  {older: nodes[:1], restore: admin.ErrNotFound},
		"the second is older": {older: nodes[1:], restore: admin.ErrNotFound},
		"the first fails":     {broken: nodes[:1], restore: admin.ErrNotFound},
		"all are older":       {older: nodes, list: admin.ErrNoTrash, restore: admin.ErrNoTrash, whoAmI: admin.ErrNoWhoAmI},
		"the newer one fails": {older: nodes[:1], broken: nodes[1:],
			list: tagged.ErrPartlyUnknown, restore: tagged.ErrPartlyUnknown, whoAmI: tagged.ErrPartlyUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			kafka, err := kit.Clients(nodes[1], func(ctx context.Context, network, host string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, host)
				breaks := slices.Contains(c.broken, host)
				if err == nil && (breaks || slices.Contains(c.older, host)) {
					conn = commandConn{conn, breaks}
				}
				return conn, err
			})()
			if err != nil {
				t.Fatal(err)
			}
			defer kafka.Close()
			client := admin.New(kafka, time.Minute)
			if _, err := client.Trash.List(t.Context(), wire.TrashQuery{}); !errors.Is(err, c.list) {
				t.Errorf("list: got %v, want %v", err, c.list)
			}
			if _, err := client.Trash.StartRestore(t.Context(), wire.TrashCommand{ID: "missing"}, time.Minute); !errors.Is(err, c.restore) {
				t.Errorf("restore: got %v, want %v", err, c.restore)
			}
			if _, err := client.Access.WhoAmI(t.Context()); !errors.Is(err, c.whoAmI) {
				t.Errorf("whoami: got %v, want %v", err, c.whoAmI)
			}
		})
	}
}
