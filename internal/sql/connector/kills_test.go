package connector_test

import (
	"context"
	"encoding/binary"
	"net"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const commitsPerKill, maxKills = 7, 20

// killer ends tasks without a commit. It fences a producer just before that commits its offsets, when its tasks have changed their
// stores and sent all their records.
type killer struct {
	client         *kgo.Client
	commits, kills atomic.Int64
}

func (k *killer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	return watchedConn{conn, k}, nil
}

type watchedConn struct {
	net.Conn
	*killer
}

// Write takes one whole request.
func (c watchedConn) Write(request []byte) (int, error) {
	const keyAt, versionAt, clientAt = 4, 6, 12
	number := func(at int) int16 { return int16(binary.BigEndian.Uint16(request[at:])) }
	isCommit := number(keyAt) == kmsg.TxnOffsetCommit.Int16()
	if isCommit && c.commits.Add(1)%commitsPerKill == 0 && c.kills.Load() < maxKills {
		commit := kmsg.TxnOffsetCommitRequest{Version: number(versionAt)}
		bodyAt := clientAt + 2 + int(number(clientAt)) + 1 // after the client's id, and no tags
		if commit.ReadFrom(request[bodyAt:]) == nil {
			c.fence(commit.TransactionalID)
		}
	}
	return c.Conn.Write(request)
}

func (k *killer) fence(id string) {
	request := kmsg.NewPtrInitProducerIDRequest()
	request.TransactionalID, request.TransactionTimeoutMillis = &id, 10000
	response, err := request.RequestWith(context.Background(), k.client)
	if err == nil && (response.ErrorCode == 0 || response.ErrorCode == kerr.ConcurrentTransactions.Code) { // the latter while it aborts
		k.kills.Add(1)
	}
}
