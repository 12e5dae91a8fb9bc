package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/wire"
)

// target is the node as seen by an attack's clients.
type target struct {
	address, http, settings string

	tls    *tls.Config // for connect; nil for a node without TLS
	dialer dialFunc    // for connect; nil for the default
}

// dial opens a connection. It retries until ctx is done, because the node may refuse connections.
func (t *target) dial(ctx context.Context) (net.Conn, error) {
	for {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", t.address)
		if err == nil {
			return c, nil
		}
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// each opens n connections and calls f on each of them concurrently. Whenever f returns, it is called again with a new
// connection, until ctx is done.
func (t *target) each(ctx context.Context, n int, f func(c net.Conn) error) error {
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			for ctx.Err() == nil {
				c, err := t.dial(ctx)
				if err != nil {
					return
				}
				stop := context.AfterFunc(ctx, func() { c.Close() })
				_ = f(c) // the node may close the connection
				stop()
				c.Close()
				time.Sleep(time.Millisecond)
			}
		})
	}
	all.Wait()
	return nil
}

// once is like each, but calls f only once for each of the n connections, and keeps the connections open until ctx is
// done.
func (t *target) once(ctx context.Context, n int, f func(c net.Conn) error) error {
	return t.each(ctx, n, func(c net.Conn) error {
		err := f(c)
		<-ctx.Done()
		return err
	})
}

const correlation = 1

// frame encodes a request with its size prefix.
func frame(request kmsg.Request) []byte {
	return wire.AppendRequest(nil, correlation, "abuse", request)
}

// call sends a request and reads its response. If the response is larger than 1 MB, call discards it and returns nil.
func call(c net.Conn, request kmsg.Request) (kmsg.Response, error) {
	if _, err := c.Write(frame(request)); err != nil {
		return nil, err
	}
	return receive(c, request)
}

func receive(c net.Conn, request kmsg.Request) (kmsg.Response, error) {
	var size [4]byte
	if _, err := io.ReadFull(c, size[:]); err != nil {
		return nil, err
	}
	n := int64(binary.BigEndian.Uint32(size[:]))
	if n > 1<<20 {
		_, err := io.CopyN(io.Discard, c, n)
		return nil, err
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(c, body); err != nil {
		return nil, err
	}
	response := request.ResponseKind()
	response.SetVersion(request.GetVersion())
	return response, wire.ReadResponse(body, correlation, response)
}

// createTopic creates a topic. The variadic arguments are alternating config names and values.
func (t *target) createTopic(ctx context.Context, name string, partitions int32, configs ...string) error {
	c, err := t.dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return createTopic(c, name, partitions, configs...)
}

func createTopic(c net.Conn, name string, partitions int32, configs ...string) error {
	return requestTopic(c, newTopic(name, partitions, configs...))
}

func newTopic(name string, partitions int32, configs ...string) kmsg.CreateTopicsRequestTopic {
	wanted := kmsg.NewCreateTopicsRequestTopic()
	wanted.Topic, wanted.NumPartitions, wanted.ReplicationFactor = name, partitions, 1
	for i := 0; i < len(configs); i += 2 {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = configs[i], &configs[i+1]
		wanted.Configs = append(wanted.Configs, config)
	}
	return wanted
}

func requestTopic(c net.Conn, wanted kmsg.CreateTopicsRequestTopic) error {
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Version, create.TimeoutMillis = 5, 30_000
	create.Topics = append(create.Topics, wanted)
	response, err := call(c, create)
	if err != nil {
		return err
	}
	if r := response.(*kmsg.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		return fmt.Errorf("create topic %s: error %d", wanted.Topic, r.ErrorCode)
	}
	return nil
}
